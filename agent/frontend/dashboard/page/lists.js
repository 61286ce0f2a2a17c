// The tables that are loaded when the viewer opens them: events, networks, secrets, a configuration.

import { on, send } from "./connection.js";
import { $, el, fillTable, setText, time } from "./dom.js";

/** Requests by their <details> element. The server answers one at a time: the first. */
const waiting = new Map();
let subject = null, isHost = false, hasKey = false;

function sendFirst() {
  const [listing] = waiting.values();
  if (listing) send({ type: "list", listing });
}

function load(details) {
  if (!details.open) return;
  const { of } = details.dataset;
  const options = { events: { hours: Number($("#hours").value), search: $("#event-search").value }, configuration: { subject } };
  waiting.set(details, { of, ...options[of] });
  setText(details.querySelector("p"), "Loading…");
  sendFirst();
}

function showAvailable() {
  $("[data-of=secrets]").hidden = isHost || hasKey;
  $("[data-of=networks]").hidden = hasKey;
  // A project has the settings in its containers, whose IDs are longer than those of tasks.
  const isContainer = subject?.task?.length === 64;
  const isOfCluster = subject?.service && !subject.service.includes("/");
  $("#configuration").hidden = !isContainer && !isOfCluster;
}

/** Offers the configuration of another subject, or of none. */
export function offerConfiguration(next) {
  subject = next;
  waiting.delete($("#configuration"));
  $("#configuration").open = false;
  $("#configuration table").replaceChildren();
  showAvailable();
}

export function setIsHost(value) {
  isHost = value;
  showAvailable();
}

on("board", ({ key }) => (hasKey = Boolean(key)));
on("open", sendFirst);
on("list", ({ listing, table: { columns, rows, note } }) => {
  const details = $(`[data-of=${listing.of}]`);
  if (JSON.stringify(waiting.get(details)) === JSON.stringify(listing)) {
    waiting.delete(details);
    fillTable(details.querySelector("table"), { columns, rows });
    setText(details.querySelector("p"), columns.length ? `${rows.length ? "As" : "None, as"} of ${time(Date.now())}. ${note}` : note);
  }
  sendFirst();
});

for (const details of document.querySelectorAll("[data-of]")) {
  const form = details.querySelector("form") ?? details.appendChild(el("form"));
  form.append(el("button", {}, "Refresh"), el("p", { role: "status" }));
  details.append(el("div.scroll", { tabindex: 0, role: "group", "aria-label": details.querySelector("summary").textContent }, el("table")));
  details.ontoggle = form.onchange = form.onsubmit = (event) => {
    event.preventDefault();
    load(details);
  };
}
