// The details and the logs of the subject that the address names, such as #task/ID. After a click on a plot, the address
// also has a moment: #site/NAME?from=SECONDS&to=SECONDS.

import { ask } from "./actions.js";
import { on, send } from "./connection.js";
import { drawBuildLog, drawDeployments } from "./deployments.js";
import { $, el, href, link, redraw, setText, time } from "./dom.js";
import { offerConfiguration } from "./lists.js";
import { showRecorded } from "./recorded.js";
import { openShell } from "./shell.js";

const MAX_LINES = 1000;
const SEARCH_DELAY_MS = 250;
const EMPTY = { title: "Loading…", offers: [], facts: [], links: [], health: [], history: [], last_change: [], log: [] };

let subject = null, moment = null, opener, searchTimer;
/** Lines that have not been drawn yet. */
let pending = [];
/** Whether the viewer has scrolled up in the logs, and where they were scrolled to last. */
let isPaused = false, lastTop = 0;

const isOpen = (other) => subject && href(other) === href(subject);

export function openFromAddress() {
  const [, kind, id, from, to] = location.hash.match(/^#(node|stack|service|task|site|volume|build)\/([^?]+)(?:\?from=([0-3]?\d{9})&to=([0-3]?\d{9}))?/) ?? [];
  const earlier = subject;
  moment = from ? [Number(from), Number(to)] : null;
  if (kind && !subject) opener = document.activeElement;
  try {
    subject = kind ? { [kind]: decodeURIComponent(id) } : null;
  } catch {
    subject = null;
  }
  $("#panel").hidden = !subject || !sessionStorage.getItem("token");
  showRecorded(subject, moment);
  if (earlier && isOpen(earlier)) return subscribeToLogs();
  $("#logs").hidden = ["node", "volume", "build"].includes(kind);
  $("#search").value = "";
  setText($("#panel-error"), "");
  draw(EMPTY);
  offerConfiguration(subject);
  clearLines();
  subscribe();
  (subject ? $("#panel-title") : opener)?.focus();
}

function subscribe() {
  send({ type: "select", subject });
  subscribeToLogs();
}

const subscribeToLogs = () => send({ type: "logs", subject: $("#logs").hidden ? null : subject, search: $("#search").value, period: moment && { between: moment } });

on("open", () => {
  $("#panel").hidden = !subject;
  subscribe();
});
on("panel", (panel) => {
  if (!isOpen(panel.subject)) return;
  setText($("#panel-error"), "");
  draw(panel);
});
on("no_panel", (reply) => {
  if (!isOpen(reply.subject)) return;
  setText($("#panel-error"), `No current details: ${reply.reason}.`);
  if ($("#panel-title").textContent === EMPTY.title) setText($("#panel-title"), "Not available");
  redraw($("#offers"), [], () => []);
});

function draw(panel) {
  setText($("#panel-title"), panel.title);
  drawDeployments(panel);
  drawBuildLog(panel.log);
  redraw($("#offers"), [panel.target, panel.offers, panel.shell], () => [
    ...panel.offers.map(({ label, action }) => el("button", { onclick: () => ask(panel.target, action) }, label)),
    panel.shell && el("button", { onclick: () => openShell(panel) }, "Shell"),
  ]);
  const fact = ({ name, value, at_ms }) => [el("dt", {}, name), el("dd", {}, value, at_ms && ` since ${time(at_ms)}`)];
  redraw($("#facts"), panel.facts, (facts) => facts.flatMap(fact));
  const items = (links) => links.map(({ to, label, at_ms }) => el("li", {}, link(to, label), at_ms && el("small", {}, ` ${time(at_ms)}`)));
  redraw($("#links"), panel.links.filter((it) => !it.to.task), items);
  redraw($("#task-links"), panel.links.filter((it) => it.to.task), items);
  const result = ({ at_ms, exit_code, output }) =>
    el("li", {}, `${time(at_ms)} ${exit_code ? `✕ exit code ${exit_code}` : "✓ passed"} `, el("samp", {}, output));
  redraw($("#health"), panel.health, (all) => (all.length ? [el("h3", {}, "Health checks"), el("ul", {}, ...all.map(result))] : []));
  const change = (line) => el("li", {}, el("samp", {}, line));
  redraw($("#last-change"), panel.last_change, (lines) => (lines.length ? [el("h3", {}, "Last change"), el("ul", {}, ...lines.map(change))] : []));
}

function pause(value) {
  isPaused = value;
  setText($("#logs h3"), isPaused ? "Logs (paused; scroll down to follow)" : "Logs");
}

function clearLines() {
  pending = [];
  $("#lines").replaceChildren();
  pause(false);
}

on("logs", (reply) => {
  if (!isOpen(reply.subject)) return;
  if (reply.reset) clearLines();
  if (!pending.length) requestAnimationFrame(drawLines);
  pending = [...pending, ...reply.lines].slice(-MAX_LINES);
});

/** While the viewer has scrolled up to read, new lines wait. */
function drawLines() {
  const lines = $("#lines");
  if (!pending.length || isPaused) return;
  const line = ({ at_ms, source, text }) =>
    source ? el("div", {}, el("span", {}, `${time(at_ms)} ${subject?.task ? "" : `${source} `}`), text) : el("div.notice", {}, text);
  lines.append(...pending.splice(0).map(line));
  for (let surplus = lines.childElementCount - MAX_LINES; surplus > 0; surplus--) lines.firstChild.remove();
  lines.scrollTop = lines.scrollHeight;
  lastTop = lines.scrollTop;
}

// Not being at the end is not enough for a pause: the pane also shrinks when the details above it grow.
$("#lines").onscroll = ({ target: { scrollTop, scrollHeight, clientHeight } }) => {
  const isAtEnd = scrollHeight - scrollTop - clientHeight < 30;
  pause(!isAtEnd && (isPaused || scrollTop < lastTop));
  lastTop = scrollTop;
  drawLines();
};
$("#search").oninput = () => {
  clearTimeout(searchTimer);
  searchTimer = setTimeout(subscribeToLogs, SEARCH_DELAY_MS);
};
