// Logging in, the state of the connection, the navigation, and the keys of the whole page.

import "./board.js";
import "./sites.js";
import { connect, on } from "./connection.js";
import { $, sentence, setText } from "./dom.js";
import { openFromAddress } from "./panel.js";

function logIn(token) {
  // Unlike a cookie, this is kept apart from the other ports of the host.
  sessionStorage.setItem("token", token);
  $("#login").hidden = true;
  connect(token);
}

/** Loads the page again, so that nothing of the cluster stays in it. */
function logOut(reason) {
  sessionStorage.removeItem("token");
  sessionStorage.setItem("reason", reason);
  location.reload();
}

function showStale(text) {
  setText($("#stale"), text);
  document.body.classList.toggle("stale", Boolean(text));
}

/** A link can have a token in its fragment, which browsers send to no server. */
function followAddress() {
  const token = location.hash.match(/^#token=(.+)/)?.[1];
  if (token) {
    history.replaceState(null, "", location.pathname);
    logIn(token);
  }
  openFromAddress();
  return token;
}

on("refused", logOut);
on("lost", (reason) => showStale(`${sentence(reason) || "The connection is lost."} What you see is out of date. Connecting again…`));
on("board", ({ stale, may_act, key }) => {
  showStale(stale && `${sentence(stale)} What you see is out of date. Trying again…`);
  setText($("#key-name"), key ? `Key ${key}` : "");
  $("#read-only").hidden = may_act;
  $("#log-out").hidden = $("nav").hidden = false;
});

for (const button of document.querySelectorAll("nav button")) {
  const section = $(button.dataset.to);
  const follow = () => (button.hidden = section.hidden);
  new MutationObserver(follow).observe(section, { attributeFilter: ["hidden"] });
  follow();

  button.onclick = () => {
    // On a phone, the details have taken the place of the board.
    if (!$("#board").checkVisibility()) {
      history.pushState(null, "", location.pathname);
      openFromAddress();
    }
    if (section.matches("details")) section.open = true;
    section.tabIndex = -1;
    section.focus({ preventScroll: true });
    section.scrollIntoView();
  };
}

$("#log-out").onclick = () => logOut("");
$("#login").onsubmit = (event) => {
  event.preventDefault();
  logIn($("#token").value.trim().replace(/.*#token=/, ""));
  $("#token").value = "";
};
addEventListener("hashchange", followAddress);
addEventListener("keydown", (event) => {
  if ($("dialog[open]") || event.target.matches("input") && event.target.value) return;
  if (event.key === "Escape" && !$("#panel").hidden) location.hash = "";
  if (event.key === "/" && !event.target.matches("input")) {
    event.preventDefault();
    $($("#panel").hidden || $("#logs").hidden ? "#filter" : "#search").focus();
  }
});

const saved = sessionStorage.getItem("token");
if (!followAddress()) {
  if (saved) {
    logIn(saved);
  } else {
    $("#login").hidden = false;
    setText($("#login-error"), sentence(sessionStorage.getItem("reason") ?? ""));
    sessionStorage.removeItem("reason");
    $("#token").focus();
  }
}
