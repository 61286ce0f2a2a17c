// Confirming an action, its outcome, and undoing it.

import { on, send } from "./connection.js";
import { $, setText } from "./dom.js";

/** The plan that the dialog shows. */
let plan;
/** Whether the next plan opens the dialog. A late one must not open it again. */
let isAsking = false;
let isRunning = false;

/** Asks what an action would do, to let the viewer confirm it. */
export function ask(subject, action) {
  isAsking = true;
  request({ type: "plan", subject, action });
}

function request(message) {
  const isSent = send(message);
  if (!isSent) notify("There is no connection. Nothing was done.", "failed");
  return isSent;
}

function notify(text, style, undo) {
  $("#toast").hidden = false;
  $("#toast").className = style;
  setText($("#toast p"), text);
  $("#undo").hidden = !undo;
  $("#undo").onclick = undo;
}

on("plan", (reply) => {
  if (!isAsking && !$("#confirm").open) return;
  plan = reply;
  const replicas = plan.action.scale;
  setText($("#confirm-title"), plan.title);
  setText($("#warning"), plan.warning && `⚠ ${plan.warning}`);
  setText($("#preview"), plan.preview.join("\n"));
  setText($("#command"), plan.command);
  if (isAsking) {
    isAsking = false;
    $("#replicas-label").hidden = $("#replicas").disabled = replicas === undefined;
    $("#replicas").value = replicas ?? "";
    $("#confirm").showModal();
    if (replicas !== undefined) $("#replicas").select();
  }
  // Only what is shown can be run.
  $("#run").disabled = replicas !== undefined && replicas !== $("#replicas").valueAsNumber;
});

$("#replicas").oninput = ({ target }) => {
  $("#run").disabled = true;
  if (target.validity.valid) request({ type: "plan", subject: plan.subject, action: { scale: target.valueAsNumber } });
};
$("#confirm form").onsubmit = (event) => {
  event.preventDefault();
  $("#confirm").close();
  isRunning = request({ type: "run", subject: plan.subject, action: plan.action, command: plan.command });
  if (isRunning) notify(`Running ${plan.command}…`, "starting");
};
$("#cancel").onclick = () => $("#confirm").close();
$("#dismiss").onclick = () => ($("#toast").hidden = true);

on("done", ({ plan: { command, subject, undo }, warnings }) => {
  isRunning = false;
  notify(`✓ Done: ${command}${warnings && `\n⚠ ${warnings}`}`, warnings ? "waiting" : "running", undo && (() => ask(subject, undo)));
});
on("failed", ({ reason }) => {
  isRunning = false;
  for (const dialog of document.querySelectorAll("dialog[open]")) dialog.close();
  notify(`✕ ${reason}`, "failed");
});
on("lost", () => {
  if (isRunning) notify("The connection was lost. The action may or may not have been carried out.", "failed");
  isRunning = false;
});
