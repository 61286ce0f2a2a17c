// A row for each site, the worst first: its status, the numbers of the last minute, and a small plot. A click opens the large plots.

import { on, send } from "./connection.js";
import { $, el, href, link, matches, redraw, sentence, setChildren, setText, time } from "./dom.js";
import { chosenPeriod } from "./plots.js";

/** The symbol and the tone of each status. Colour is never the only sign. */
const STATUSES = {
  down: ["✕", "failed"],
  failing: ["✕", "failed"],
  errors: ["!", "waiting"],
  stopped: ["■", "stopped"],
  maintenance: ["‖", "starting"],
    unknown: ["?", "waiting"],
  up: ["●", "running"],
};
/** A small plot goes at least this high, so that a single request doesn't look like a peak. */
const LEAST_TOP = 1;

let sites = [];
/** Elements by the name of their site. */
let rows = new Map();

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
  const shown = sites.filter((site) => matches(site.name, site.service_name, site.status));
  rows = new Map(shown.map(({ name }) => [name, rows.get(name) ?? el("li")]));
  $("#sites").hidden = !rows.size;
  setChildren($("#sites ul"), [...rows.values()]);

  for (const site of shown) {
    const row = rows.get(site.name);
    row.className = STATUSES[site.status][1];
    row.onclick = ({ target }) => {
      if (!target.closest("a")) location.hash = href({ site: site.name });
    };
    redraw(row, site, cells);
  }
}

function cells({ name, url, service, service_name, status, answered_ms, rate, errors, p99, history }) {
  // A site for every host name also answers under the one of this page. One for `*.example.org` has no single address.
  const address = url.replace(/\/\/\*(?!\.)/, `//${location.hostname}`);
  const visit = el("a", { href: address, target: "_blank", rel: "noreferrer", "aria-label": `Open ${address}` }, "↗");
  const number = (value, label) => el("span", {}, el("b", {}, value), ` ${label} `);

  return [
    el("p.status", {}, el("span", { "aria-hidden": true }, STATUSES[status][0]), ` ${status} `),
    el("h3", {}, link({ site: name }, name), " ", !address.includes("*") && visit),
    el("p.service", {}, service ? link(service, service_name) : service_name, " ", answered_ms && el("small", {}, `answered ${time(answered_ms)} `)),
    el("p.numbers", { title: "In the last minute" }, number(rate, "requests"), number(errors, "errors"), number(p99, "p99")),
    smallPlot(history),
  ];
}

/** Draws a bar for the requests of each step, and over it one for those that have failed. */
function smallPlot(history) {
  const svg = (tag, attributes) => {
    const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
    return element;
  };
  const top = Math.max(...history.map((load) => load?.rate ?? 0), LEAST_TOP);
  // Even one request gets a tenth of the height.
  const bar = (value, step) => (value ? `M${step} 1h0.8v-${Math.max(value / top, 0.1).toFixed(2)}h-0.8z` : "");
  const bars = (field) => svg("path", { class: `bars-${field}`, d: history.map((load, step) => bar(load?.[field], step)).join("") });

  const plot = svg("svg", { viewBox: `0 0 ${Math.max(history.length, 1)} 1`, preserveAspectRatio: "none", "aria-hidden": true });
  plot.append(bars("rate"), bars("failed"));
  return plot;
}
