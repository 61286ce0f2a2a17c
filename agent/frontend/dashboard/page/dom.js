// Helpers for building the page. Text only ever becomes text nodes, never markup.

export const $ = (selector) => document.querySelector(selector);

/** Creates an element, such as `el("a.box", {href}, "text")`. Children that are false or empty are left out. */
export function el(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  element.classList.add(...classes);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element[name] = value;
    else element.setAttribute(name, value);
  }
  element.append(...children.filter(Boolean));
  return element;
}

/** The address of a subject, such as `{task: ID}`. */
export function href(subject) {
  const [[kind, id]] = Object.entries(subject);
  return `#${kind}/${encodeURIComponent(id)}`;
}

export const link = (subject, ...children) => el("a", { href: href(subject) }, ...children);

/** Leaves equal text alone, so that screen readers don't repeat it and a selection stays. */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Gives an element these children, and moves as few as possible: a move would take the focus away. */
export function setChildren(parent, children) {
  const wanted = new Set(children);
  for (const child of [...parent.children]) if (!wanted.has(child)) child.remove();
  let next = parent.firstElementChild;
  for (const child of children) {
    if (child === next) next = next.nextElementSibling;
    else parent.insertBefore(child, next);
  }
}

const drawn = new WeakMap();

/** Builds the content of an element again if its data has changed. The focus stays on the same link or button. */
export function redraw(element, data, build) {
  const key = JSON.stringify(data);
  if (drawn.get(element) === key) return;
  drawn.set(element, key);
  const identity = (control) => control.getAttribute("href") ?? control.textContent;
  const focused = element.contains(document.activeElement) && identity(document.activeElement);
  element.replaceChildren(...build(data).filter(Boolean));
  if (focused) [...element.querySelectorAll("a, button")].find((it) => identity(it) === focused)?.focus({ preventScroll: true });
}

export const plural = (count, noun) => `${count.toLocaleString()} ${noun}${count === 1 ? "" : "s"}`;

const timeFormat = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });
const dateFormat = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium", hourCycle: "h23" });

/** A time of day, with its date if that is more than 12 hours ago. */
export const time = (ms) => (Date.now() - ms < 12 * 3600_000 ? timeFormat : dateFormat).format(Math.min(Math.max(ms, 0), 8e15));

export const sentence = (text) => text && `${text[0].toUpperCase()}${text.slice(1)}.`;

/** Whether any of the texts contains what the viewer has typed into the filter. */
export const matches = (...texts) => texts.join(" ").toLowerCase().includes($("#filter").value.trim().toLowerCase());

/** Fills a <table> with a `Table` of the server. */
export function fillTable(element, { columns, rows }) {
  const cell = (text, at) => el("td", {}, columns[at] === "Time" ? time(Number(text)) : text || "–");
  const head = el("thead", {}, el("tr", {}, ...columns.map((name) => el("th", {}, name))));
  const body = el("tbody", {}, ...rows.map((row) => el("tr", {}, ...row.map(cell))));
  element.replaceChildren(...(rows.length ? [head, body] : []));
}
