// The history in the panel: the plots of its subject, and its requests.

import { on, send } from "./connection.js";
import { $, fillTable, href, sentence, setText, time } from "./dom.js";
import { chosenPeriod, clearChart, drawChart } from "./plots.js";

let subject = null, moment = null;
/** Whether the requests are yet to be asked for. They follow the plots, which say whether the subject has any. */
let needsRequests = false;

const isShown = (other) => Boolean(subject && other) && href(other) === href(subject);

/** Shows the history of a subject, or of none. `nextMoment` is null, or a start and an end in seconds. */
export function showRecorded(next, nextMoment) {
  if (!isShown(next)) {
    clearChart($("#plots"));
    setText($("#plot-notes"), "");
    $("#requests").hidden = true;
  }
  subject = next?.volume || next?.build ? null : next;
  moment = nextMoment;
  $("#moment").hidden = !moment || !subject || Boolean(subject.node);
  if (!$("#moment").hidden) {
    setText($("#moment b"), `Requests and logs from ${time(1000 * moment[0])} to ${time(1000 * moment[1])}.`);
    $("#moment a").href = href(subject);
  }
  subscribe();
}

function subscribe() {
  needsRequests = true;
  send({ type: "plots", subject, period: chosenPeriod() });
}

function loadRequests() {
  needsRequests = $("#requests").hidden = false;
  setText($("#requests p"), "Loading…");
  for (const table of ["#paths", "#newest"]) $(table).replaceChildren();
  send({ type: "requests", subject, period: moment ? { between: moment } : chosenPeriod(), filter: $("#request-filter").value });
}

on("open", subscribe);
$("#range").addEventListener("change", subscribe);
$("#requests form").onchange = $("#requests form").onsubmit = (event) => {
  event.preventDefault();
  loadRequests();
};

on("plots", (reply) => {
  if (!isShown(reply.subject)) return;
  drawChart($("#plots"), reply.chart, subject, moment);
  setText($("#plot-notes"), reply.notes.map(sentence).join(" "));
  if (needsRequests && (subject.site || reply.chart.plots.some((plot) => plot.title === "Requests"))) loadRequests();
});

on("requests", ({ subject: own, tables: { paths, newest } }) => {
  if (!isShown(own)) return;
  fillTable($("#paths"), paths);
  fillTable($("#newest"), newest);
  setText($("#requests p"), sentence(paths.note || newest.note) || (newest.rows.length ? "" : "No requests match."));
  if (moment) $("#moment").scrollIntoView({ block: "center" });
});
