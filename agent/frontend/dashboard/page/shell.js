// A shell in a task. The server emulates the terminal: this only sends keys and draws rows.

import { on, send } from "./connection.js";
import { $, el, setText } from "./dom.js";

const KEYS = { Enter: "\r", Backspace: "\x7f", Tab: "\t", Escape: "\x1b", Delete: "\x1b[3~", PageUp: "\x1b[5~", PageDown: "\x1b[6~" };
const CURSOR_KEYS = { ArrowUp: "A", ArrowDown: "B", ArrowRight: "C", ArrowLeft: "D", Home: "H", End: "F" };
/** The server limits the size of a request. */
const INPUT_PIECES = /[^]{1,2000}/gu;

let applicationKeys = false, hasEnded = false;

export function openShell({ subject, title, shell }) {
  setText($("#shell-title"), `Shell: ${title}`);
  setText($("#shell-hint"), `minictl ${shell.join(" ")} · Shift+Tab leaves the terminal`);
  hasEnded = false;
  const probe = el("span", {}, "0".repeat(100));
  $("#screen").replaceChildren(probe);
  $("#shell").showModal();
  const columns = Math.floor((100 * $("#screen").clientWidth) / probe.getBoundingClientRect().width);
  const rows = Math.floor($("#screen").clientHeight / parseFloat(getComputedStyle(probe).lineHeight));
  probe.remove();
  $("#keyboard").focus();
  if (!send({ type: "shell", subject, columns, rows })) end("There is no connection.");
}

function end(reason) {
  hasEnded = true;
  setText($("#shell-hint"), reason);
  if ($("#shell").open) $("#close-shell").focus();
}

function type(text) {
  for (const piece of hasEnded ? [] : (text.match(INPUT_PIECES) ?? [])) send({ type: "input", text: piece });
}

on("screen", ({ rows, application_keys, ended }) => {
  applicationKeys = application_keys;
  const span = ({ text, style }) => (style ? el("span", { class: style }, text) : text);
  $("#screen").replaceChildren(...rows.flatMap((row) => [...row.map(span), "\n"]));
  if (ended) end("The shell has exited.");
});
on("lost", () => end("The connection was lost, and the shell with it."));

$("#keyboard").onkeydown = (event) => {
  const { key, ctrlKey, shiftKey, altKey } = event;
  if (event.isComposing || (key === "Tab" && shiftKey)) return;
  // Ctrl+V pastes.
  const control = ctrlKey && !shiftKey && !altKey && /^[a-uw-z[\\\]]$/.test(key) && String.fromCharCode(key.charCodeAt(0) & 31);
  const cursor = CURSOR_KEYS[key] && `\x1b${applicationKeys ? "O" : "["}${CURSOR_KEYS[key]}`;
  const text = control || cursor || KEYS[key];
  if (!text) return;
  event.preventDefault();
  type(text);
};
// Text comes from keys, from the clipboard, and from the keyboards of phones.
$("#keyboard").oninput = ({ target, isComposing }) => {
  if (isComposing) return;
  type(target.value.replaceAll("\n", "\r"));
  target.value = "";
};
$("#keyboard").addEventListener("compositionend", $("#keyboard").oninput);
$("#screen").onclick = () => getSelection().isCollapsed && $("#keyboard").focus();
$("#close-shell").onclick = () => $("#shell").close();
$("#shell").onclose = () => send({ type: "shell", subject: null, columns: 0, rows: 0 });
