// The first screen: the headline, problems, updates, services, volumes, and a column for each node with a box for each task.
// Only what has changed is drawn again, once for each frame.

import { on } from "./connection.js";
import { $, el, href, link, matches, plural, redraw, setChildren, setText } from "./dom.js";
import { setIsHost } from "./lists.js";
import { FORMATS } from "./plots.js";

/** With more tasks than this, boxes have only their symbol, unless they wait or have failed. */
const MAX_LARGE_BOXES = 200;
/** With many tasks, a frame draws at most this many columns. The others follow in the next frames. */
const MAX_COLUMNS_AT_ONCE = 18;
/** The first frame draws at most this many services, which fill a large screen. */
const MAX_FIRST_SERVICES = 60;
const MAX_UPDATES = 5;
const MAX_UPDATE_BOXES = 40;
/** Colour is never the only sign of a phase. */
const SYMBOLS = { running: "●", starting: "◐", waiting: "‖", draining: "▽", failed: "✕", done: "✓", stopped: "■", unknown: "?" };

const nodes = new Map(), services = new Map(), tasks = new Map(), volumes = new Map(), certificates = new Map();
/** The IDs of the tasks of each node and of each service. Tasks without a node are under "". */
const tasksOf = new Map();
/** Elements by the ID of their object. */
const boxes = new Map(), columns = new Map(), serviceRows = new Map(), updateRows = new Map(), stackRows = new Map();
/** The IDs of the nodes and services to draw again. */
const dirty = new Set();
let headline, frame, clockOffsetMs = 0, isCompact = false, isLoading = true;
/** The usage of the last minute, by the ID of the service. */
let serviceUsage = {};

const compare = new Intl.Collator("en", { numeric: true }).compare;
const byName = (a, b) => compare(a.name, b.name) || b.outdated - a.outdated || (b.phase === "failed") - (a.phase === "failed") || compare(a.id, b.id);
const stackOf = (task) => services.get(task.service)?.stack ?? "";
const tasksIn = (id) => [...(tasksOf.get(id) ?? [])].map((task) => tasks.get(task));
const groups = (task) => (task.service ? [task.node, task.service] : [task.node]);

function cached(elements, id, create) {
  if (!elements.has(id)) elements.set(id, create());
  return elements.get(id);
}

function forgetTask(id) {
  for (const group of tasks.has(id) ? groups(tasks.get(id)) : []) {
    tasksOf.get(group).delete(id);
    if (!tasksOf.get(group).size) tasksOf.delete(group);
    dirty.add(group);
  }
  tasks.delete(id);
}

function remove(id) {
  forgetTask(id);
  for (const table of [nodes, services, volumes, certificates, boxes, columns, serviceRows, updateRows]) table.delete(id);
  // Nothing is drawn in a background tab, so nothing else would empty the set.
  dirty.delete(id);
}

on("board", (reply) => {
  const { overview } = reply;
  clockOffsetMs = overview.now_ms - Date.now();
  if (overview.complete) {
    // The elements stay until everything has arrived.
    for (const table of [nodes, services, tasks, volumes, certificates, tasksOf]) table.clear();
    isLoading = true;
  }
  overview.removed.forEach(remove);
  for (const node of overview.nodes) nodes.set(node.id, node), dirty.add(node.id);
  for (const service of overview.services) services.set(service.id, service), dirty.add(service.id);
  for (const volume of overview.volumes) volumes.set(volume.id, volume);
  for (const it of overview.certificates) certificates.set(it.id, { ...it, name: it.names.join(", ") });
  for (const task of overview.tasks) {
    forgetTask(task.id);
    tasks.set(task.id, task);
    for (const group of groups(task)) cached(tasksOf, group, () => new Set()).add(task.id), dirty.add(group);
  }
  if (!reply.headline) return;
  headline = reply.headline;
  if (isLoading) {
    for (const elements of [boxes, columns, serviceRows, updateRows]) {
      for (const id of elements.keys()) if (!tasks.has(id) && !nodes.has(id) && !services.has(id)) elements.delete(id);
    }
    isLoading = false;
    invalidate();
  }
  frame ??= requestAnimationFrame(draw);
});

on("trends", ({ usage }) => {
  serviceUsage = usage;
  for (const id of services.keys()) dirty.add(id);
  frame ??= requestAnimationFrame(draw);
});

function invalidate() {
  for (const id of ["", ...nodes.keys(), ...services.keys()]) dirty.add(id);
  frame ??= requestAnimationFrame(draw);
}

function draw() {
  frame = undefined;
  if (isLoading) return;
  const isHost = nodes.has("host");
  setIsHost(isHost);
  $("#board").hidden = $("#filter").hidden = $("#range").hidden = false;
  drawHeadline();
  for (const title of ["#nodes-title", "[data-to='#machines']"]) setText($(title), isHost ? "Containers" : "Nodes");
  const filtered = $("#filter").value ? [...tasks.values()].filter(isShown).length : tasks.size;
  const example = isHost ? "minictl run -d nginx" : "minictl up -d";
  $("#empty").hidden = filtered > 0;
  setText($("#empty"), tasks.size ? "No task matches the filter." : `Nothing runs yet. Try “${example}”.`);
  $("#nodes").classList.toggle("compact", (isCompact = filtered > MAX_LARGE_BOXES));
  const unplaced = tasksOf.has("") ? [{ id: "", name: "No node yet" }] : [];
  const arrivals = [];
  const inOrder = [...[...nodes.values()].sort(byName), ...unplaced];
  // Below many services, the columns are out of sight at first.
  const isPartial = !serviceRows.size && !$("#filter").value && services.size > MAX_FIRST_SERVICES;
  const postponed = isCompact ? inOrder.filter(({ id }) => dirty.has(id)).slice(isPartial ? 1 : MAX_COLUMNS_AT_ONCE) : [];
  for (const { id } of postponed) dirty.delete(id);
  setChildren($("#nodes"), inOrder.map((node) => column(node, arrivals)));
  arrivals.forEach(animateArrival);

  const all = [...services.values()].sort((a, b) => compare(a.stack, b.stack) || byName(a, b));
  const updating = all.filter((it) => it.update).sort((a, b) => b.update.in_progress - a.update.in_progress);
  fill($("#updates"), updating.slice(0, MAX_UPDATES).map(updateRow));
  const listed = all.filter((it) => matches(it.stack, it.name, it.ports)).slice(0, isPartial ? MAX_FIRST_SERVICES : Infinity);
  for (const name of stackRows.keys()) if (!listed.some((it) => it.stack === name)) stackRows.delete(name);
  const beginsStack = (service, index) => service.stack && service.stack !== listed[index - 1]?.stack;
  fill($("#services"), listed.flatMap((it, index) => (beginsStack(it, index) ? [stackRow(it), serviceRow(it)] : [serviceRow(it)])));
  drawVolumes();
  drawCertificates();
  dirty.clear();
  for (const { id } of postponed) dirty.add(id);
  if (dirty.size || isPartial) frame = requestAnimationFrame(draw);
}

function fill(section, items) {
  section.hidden = !items.length;
  setChildren(section.querySelector("ul"), items);
}

function drawVolumes() {
  const rough = (value, units) => {
    const [size, unit] = units.find(([size]) => value >= 2 * size) ?? units.at(-1);
    return `${Math.max(Math.ceil(value / size), 0)} ${unit}`;
  };
  const since = (ms) => rough(Date.now() + clockOffsetMs - ms, [[864e5, "d"], [36e5, "h"], [6e4, "min"], [1e3, "s"]]);
  const age = (ms) => `${since(ms)} old`;
  const ago = (ms) => `${since(ms)} ago`;
  const copy = (it) => `${it.node} (${[it.taken_ms && age(it.taken_ms), it.note].filter(Boolean).join(", ")})`;
  const listed = [...volumes.values()].filter((it) => matches(it.name, it.node, ...it.users)).sort(byName);
  const rows = listed.map((it) => ({
    tone: it.problems.length ? ".failed" : "",
    subject: { volume: it.id },
    cells: [
      it.name,
      it.node,
      it.bytes && rough(it.bytes, [[1e9, "GB"], [1e6, "MB"], [1e3, "kB"]]),
      it.users.join(", "),
      it.copies.map(copy).join(", "),
      it.backup_ms ? age(it.backup_ms) : it.has_backups ? "none yet" : "not scheduled",
      [it.verified_ms && `read back ${ago(it.verified_ms)}`, it.drilled_ms && `drilled ${ago(it.drilled_ms)}`].filter(Boolean).join(", "),
      it.status,
    ],
  }));
  drawTable("#volumes", ["Name", "Node", "Size", "Used by", "Copies", "Last backup", "Last verified", "Status"], rows);
}

function drawCertificates() {
  const listed = [...certificates.values()].filter((it) => matches(it.name, ...it.services)).sort(byName);
  drawTable("#certificates", ["Names", "Used by", "Issuer", "Expires", "Status"], listed.map((it) => ({
    tone: it.problem ? ".failed" : "",
    cells: [it.name, it.services.join(", "), it.issuer, it.end_ms ? new Date(it.end_ms).toLocaleString() : "", it.problem || (it.is_pending ? "ordering" : "valid")],
  })));
}

/** Columns that are empty in all rows are left out. The first cell of a row leads to its subject. */
function drawTable(section, headings, rows) {
  $(section).hidden = !rows.length;
  const isUsed = (_, column) => rows.some((row) => row.cells[column]);
  const cells = (row) => row.cells.map((text, column) => el("td", {}, row.subject && !column ? link(row.subject, text) : text || "–"));
  redraw($(`${section} table`), rows, () => [
    el("thead", {}, el("tr", {}, ...headings.filter(isUsed).map((text) => el("th", {}, text)))),
    el("tbody", {}, ...rows.map((row) => el(`tr${row.tone}`, {}, ...cells(row).filter(isUsed)))),
  ]);
}

function drawHeadline() {
  const count = headline.problem_count;
  setText($("#verdict"), count ? `✕ ${plural(count, "problem")}` : "✓ All is well");
  $("#verdict").className = count ? "failed" : "running";
  setText($("#headline"), headline.text);
  document.title = count ? `${plural(count, "problem")} · mini` : "mini";
  $("#problems").hidden = !count;
  $("#notices").hidden = !headline.notices.length;
  const withCode = (text) => text.split(/`([^`]+)`/).map((part, index) => (index % 2 ? el("code", {}, part) : part));
  const item = ({ subject, text }) => el("li", {}, subject ? link(subject, ...withCode(text)) : el("span", {}, ...withCode(text)));
  redraw($("#problems ul"), headline.problems, (all) => all.map(item));
  redraw($("#notices ul"), headline.notices, (all) => all.map(item));
}

const isShown = (task) => matches(task.name, stackOf(task), task.phase, nodes.get(task.node)?.name, services.get(task.service)?.ports);

function column(node, arrivals) {
  const element = cached(columns, node.id, () => Object.assign(el("div.node", {}, el("div.head"), el("div.stacks")), { stacks: new Map() }));
  if (!dirty.has(node.id)) return element;
  element.classList.toggle("down", node.reachable === false);
  const { usage, ...rest } = node;
  const percent = (used, total) => (total ? Math.round((100 * used) / total) : 0);
  const meters = usage && { CPU: usage.cpu_percent, Memory: percent(usage.memory_bytes, usage.memory_total_bytes), Disk: percent(usage.disk_bytes, usage.disk_total_bytes) };
  redraw(element.firstChild, { ...rest, meters }, nodeHead);

  const byStack = new Map();
  for (const task of tasksIn(node.id).filter(isShown).sort(byName)) cached(byStack, stackOf(task), () => []).push(task);
  for (const name of element.stacks.keys()) if (!byStack.has(name)) element.stacks.delete(name);
  const stacks = [...byStack.keys()].sort(compare).map((name) => {
    const stack = cached(element.stacks, name, () => el("div.stack", {}, name && el("h4", {}, link({ stack: name }, name)), el("div.boxes")));
    setChildren(stack.lastChild, byStack.get(name).map((task) => box(task, arrivals)));
    return stack;
  });
  setChildren(element.lastChild, stacks);
  return element;
}

function nodeHead({ id, name, role, condition, version, meters }) {
  if (!id) return [el("h3", {}, name)];
  const words = [role, condition, version && `v${version}`];
  const meter = ([label, value]) => el("label", {}, `${label} ${value}%`, el("meter", { max: 100, value }));
  return [
    el("h3", {}, role ? link({ node: id }, name) : name, role === "leader" && el("span", { "aria-hidden": true }, " ★")),
    el("p", {}, words.filter(Boolean).join(" · ")),
    meters && el("div.meters", {}, ...Object.entries(meters).map(meter)),
  ];
}

function box(task, arrivals) {
  const element = cached(boxes, task.id, () => el("a", { href: href({ task: task.id }) }));
  if (element.task === task && element.isCompact === isCompact) return element;
  if (element.task?.node !== task.node && task.node && !isCompact) arrivals.push(task);
  Object.assign(element, { task, isCompact });
  const isSmall = isCompact && !["failed", "waiting"].includes(task.phase);
  element.className = `box ${task.phase}${isSmall ? " small" : ""}`;
  const prefix = `${stackOf(task)}/`;
  const name = task.name.startsWith(prefix) ? task.name.slice(prefix.length) : task.name;
  const label = `${task.name}, ${task.phase}`;
  element.title = label;
  element.ariaLabel = isSmall ? label : null;
  if (isSmall) {
    element.textContent = SYMBOLS[task.phase];
  } else {
    element.replaceChildren(el("b", {}, name), " ", el("span.phase", {}, symbol(task), ` ${task.phase}`), " ", el("small", {}, detail(task)));
  }
  return element;
}

const symbol = (task) => el("span", { "aria-hidden": true }, SYMBOLS[task.phase]);

/** `waits for db healthy 0/1, 0:12 of 5:00` */
function detail(task) {
  if (!task.until_ms) return task.detail;
  const clock = (ms) => `${Math.floor(ms / 60_000)}:${String(Math.floor(ms / 1000) % 60).padStart(2, "0")}`;
  const total = Math.max(task.until_ms - task.since_ms, 0);
  const waited = Math.min(Math.max(Date.now() + clockOffsetMs - task.since_ms, 0), total);
  return `${task.detail}, ${clock(waited)} of ${clock(total)}`;
}

setInterval(() => {
  for (const element of document.querySelectorAll("#nodes .box.waiting")) setText(element.lastChild, detail(element.task));
}, 500);

/** A task that replaces one on another node slides over from there. */
function animateArrival(task) {
  const isPredecessor = (other) => other.name === task.name && other.node !== task.node && other.since_ms < task.since_ms;
  const from = boxes.get(tasksIn(task.service || null).find(isPredecessor)?.id);
  if (!from?.isConnected || matchMedia("(prefers-reduced-motion)").matches) return;
  const [start, end] = [from, boxes.get(task.id)].map((it) => it.getBoundingClientRect());
  const translate = [`${start.x - end.x}px ${start.y - end.y}px`, "0 0"];
  boxes.get(task.id).animate({ translate, zIndex: [1, 1] }, { duration: 800, easing: "ease-in-out" });
}

function updateRow(service) {
  const isNew = !updateRows.has(service.id);
  const row = cached(updateRows, service.id, () => el("li"));
  if (!dirty.has(service.id) && !isNew) return row;
  const { state, updated, requests } = service.update;
  const all = tasksIn(service.id).sort(byName);
  // In a large service, those that are changing come first.
  if (all.length > MAX_UPDATE_BOXES) all.sort((a, b) => (a.phase === "running") - (b.phase === "running"));
  const traffic = requests ? ` · ${plural(requests.total, "request")}, ${requests.failed.toLocaleString()} failed` : "";
  const small = (task) => {
    const age = task.outdated ? "old" : "new";
    const label = `${age}: ${task.name}, ${task.phase}`;
    return el(`a.box.${task.phase}.${age}`, { href: href({ task: task.id }), title: label, "aria-label": label }, symbol(task), ` ${age}`);
  };
  redraw(row, [service, all.slice(0, MAX_UPDATE_BOXES)], ([, shown]) => [
    el("p", {}, link({ service: service.id }, service.name), ` ${state} ${updated}/${service.wanted}${traffic}`),
    el("div.boxes", {}, ...shown.map(small)),
  ]);
  return row;
}

function stackRow({ stack, follows, deployment }) {
  const row = cached(stackRows, stack, () => el("li.stack-name"));
  const notes = [follows && `follows ${follows}`, deployment && `deployment ${deployment}`].filter(Boolean).join(" · ");
  redraw(row, notes, () => [link({ stack }, stack), notes && el("span", {}, notes)]);
  return row;
}

/** Lets a text wrap only at its spaces, and not inside a port such as `443->80/http`. */
const unbroken = (text) => text.split(" ").flatMap((word) => [el("span.word", {}, word), " "]);

function serviceRow(service) {
  const isNew = !serviceRows.has(service.id);
  const row = cached(serviceRows, service.id, () => el("li"));
  if (!dirty.has(service.id) && !isNew) return row;
  const isFailing = Boolean(service.problem) || (!service.is_job && service.wanted > 0 && !service.running);
  row.classList.toggle("failed", isFailing);
  const state = `${isFailing ? "✕ " : ""}${service.running}/${service.wanted} ${service.is_job ? "completed" : "running"}`;
  const usage = serviceUsage[service.id];
  const notes = [usage && `CPU ${FORMATS.share(usage.cpus)} · ${FORMATS.bytes(usage.memory_bytes)}`, service.ports].filter(Boolean).join(" · ");
  redraw(row, [service.name, state, notes], ([name]) => [link({ service: service.id }, name), " ", el("span", {}, state), " ", notes && el("small", {}, ...unbroken(notes))]);
  return row;
}

$("#filter").oninput = invalidate;
$("#skip").onclick = () => $("#board > details:not([hidden]) summary").focus();

// The arrow keys move within a column, and from column to column.
$("#nodes").onkeydown = (event) => {
  const [across, down] = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }[event.key] ?? [];
  const own = event.target.closest(".node");
  if (across === undefined || !own || event.altKey) return;
  event.preventDefault();
  const linksOf = (node) => [...(node?.querySelectorAll("a") ?? [])];
  const links = linksOf([own.previousElementSibling, own, own.nextElementSibling][across + 1]);
  links[Math.min(linksOf(own).indexOf(event.target) + down, links.length - 1)]?.focus();
};
