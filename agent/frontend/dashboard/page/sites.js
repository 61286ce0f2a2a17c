// A card for each site: its link, the numbers of the last minute, and three plots.

import { on, send } from "./connection.js";
import { $, el, link, matches, redraw, sentence, setChildren, setText } from "./dom.js";
import { chosenPeriod, clearChart, drawChart } from "./plots.js";

let sites = [];
/** Elements by the name of their site. */
let cards = new Map();

const subscribe = () => send({ type: "trends", period: chosenPeriod() });

on("open", subscribe);
on("trends", (trends) => {
  sites = trends.sites;
  setText($("#trend-warnings"), trends.warnings.map(sentence).join(" "));
  draw();
});
$("#range").addEventListener("change", subscribe);
$("#filter").addEventListener("input", draw);

function draw() {
  const shown = sites.filter((site) => matches(site.name, site.service_name));
  const earlier = cards;
  cards = new Map(shown.map(({ name }) => [name, earlier.get(name) ?? el("li", {}, el("div.title"), el("div.plots"))]));
  for (const [name, card] of earlier) if (!cards.has(name)) clearChart(card.lastChild);
  $("#sites").hidden = !cards.size;
  setChildren($("#sites ul"), [...cards.values()]);
  for (const { chart, ...site } of shown) {
    const card = cards.get(site.name);
    redraw(card.firstChild, site, title);
    drawChart(card.lastChild, chart, { site: site.name });
  }
}

function title({ name, url, service, service_name, summary }) {
  // A site for every host name also answers under the one of this page. One for `*.example.org` has no single address.
  const address = url.replace(/\/\/\*(?!\.)/, `//${location.hostname}`);
  return [
    el("h3", {}, link({ site: name }, name)),
    !address.includes("*") && el("a", { href: address, target: "_blank", rel: "noreferrer", title: address }, "Open ↗"),
    service ? link(service, service_name) : el("span", {}, service_name),
    el("p", { title: "In the last minute" }, summary),
  ];
}
