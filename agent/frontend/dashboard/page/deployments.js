// The deployments of an application, the newest first, and the log of a build.

import { ask } from "./actions.js";
import { $, el, href, redraw, setText, time } from "./dom.js";

/** The phase whose colour a status has, and its symbol. Others are in the past. */
const STATES = {
  running: ["running", "●"],
  building: ["starting", "◐"],
  converging: ["starting", "◐"],
  failed: ["failed", "✕"],
  "rolled back": ["failed", "✕"],
  degraded: ["failed", "✕"],
  incomplete: ["waiting", "‖"],
};
/** How many deployments are shown before the viewer asks for more. */
const FIRST = 5;

/** The lists of changes that the viewer has opened, by the number of their deployment. */
const opened = new Set();
let showsAll = false, shownStack;

export function drawDeployments({ history, target, offers }) {
  if (shownStack !== target?.stack) {
    shownStack = target?.stack;
    showsAll = false;
    opened.clear();
  }
  const mayRollBack = offers.some(({ action }) => action === "roll_back");
  const draw = () => redraw($("#history ol"), [history, mayRollBack, showsAll], () => (showsAll ? history : history.slice(0, FIRST)).map(item));
  const item = (deployment) => entry(deployment, mayRollBack && (() => ask(target, { roll_back_to: deployment.number })));

  $("#history").hidden = !history.length;
  $("#earlier").hidden = showsAll || history.length <= FIRST;
  $("#earlier").onclick = () => {
    showsAll = $("#earlier").hidden = true;
    draw();
  };
  draw();
}

function entry(deployment, rollBack) {
  const { number, status, subject, commit, author, actor, reason, at_ms, error, changes, details, build_id, log_tail } = deployment;
  const [phase, symbol] = STATES[status] ?? ["done", "○"];
  const isRollback = reason.startsWith("rollback");
  const title = [isRollback && `R${reason.slice(1)}`, subject].filter(Boolean).join(": ") || changes.join("; ") || "No service has changed";
  const facts = [number && `#${number}`, commit && el("code", {}, commit), author, actor && `by ${actor}`, time(at_ms)];

  const onToggle = ({ target }) => (target.open ? opened.add(number) : opened.delete(number));
  const lines = details.map((line) => el("li", {}, el("samp", {}, line)));
  const changeList = el("details", { ontoggle: onToggle }, el("summary", {}, "Changes"), el("ul", { tabindex: 0 }, ...lines));
  changeList.open = opened.has(number);

  return el(`li.${phase}`, {},
    el("p.result", {}, el("span", { "aria-hidden": true }, symbol), ` ${status}`),
    el("h4", {}, title),
    el("p.about", {}, ...facts.filter(Boolean).map((fact) => el("span", {}, fact))),
    error && el("p.error", {}, error),
    log_tail && el("pre", {}, log_tail),
    el("div.more", {},
      build_id && el("a", { href: href({ build: build_id }), "aria-label": `Build log of ${commit}` }, "Build log"),
      status === "replaced" && rollBack && el("button", { onclick: rollBack, "aria-label": `Roll back to deployment ${number}` }, "Roll back"),
      lines.length && changeList,
    ),
  );
}

/** Shows the log of a build, and follows its end unless the viewer has scrolled up. */
export function drawBuildLog(lines) {
  const log = $("#build-log");
  const isAtEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 30;
  log.hidden = !lines.length;
  setText(log, lines.join("\n"));
  if (isAtEnd) log.scrollTop = log.scrollHeight;
}
