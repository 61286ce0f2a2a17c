// What the scripts share. They run on the test's host. With a lab, commands and the browser run on its node1.

const assert = require("node:assert/strict");
const { execFileSync, spawn } = require("node:child_process");
const fs = require("node:fs");
const { tmpdir } = require("node:os");
const { chromium } = require("playwright-core");

const { LAB, IMAGE } = process.env;
const TIMEOUT_MS = 40_000;

/** A command line that runs on a node. */
const on = (node, words) => (LAB ? ["minictl", "lab", "exec", "--name", LAB, node, "--", ...words] : words);

const execute = ([program, ...words]) => execFileSync(program, words, { encoding: "utf8", stdio: "pipe" }).trim();

/** Runs minictl with the words of `line` and further arguments, and returns its output. */
const minictl = (line, ...more) => execute(on("node1", ["minictl", ...line.split(" "), ...more]));

const lab = (verb, ...nodes) => execute(["minictl", "lab", verb, "--name", LAB, ...nodes]);

/** The leader, as a node sees it. */
function leaderFor(node) {
  try {
    return execute(on(node, ["minictl", "node", "ls"])).match(/(node\d).*Leader/)?.[1];
  } catch {
    return undefined;
  }
}

/** Starts a program that runs until the script ends. */
function start(words, options = {}) {
  const [program, ...rest] = on("node1", words);
  const child = spawn(program, rest, { stdio: ["pipe", "pipe", "inherit"], ...options });
  process.on("exit", () => child.kill());
  return child;
}

function writeFile(name, content, mode = 0o644) {
  fs.writeFileSync(`${tmpdir()}/${name}`, content, { mode });
  return `${tmpdir()}/${name}`;
}

/** Calls `probe` until it returns something true. */
async function eventually(what, probe) {
  for (const end = Date.now() + TIMEOUT_MS; Date.now() < end; await new Promise((go) => setTimeout(go, 100))) {
    const found = await probe();
    if (found) return found;
  }
  assert.fail(`timed out: ${what}`);
}

/** Waits until an element has a text. */
const shows = (page, selector, text) => page.locator(selector).filter({ hasText: text }).first().waitFor();

const click = (page, role, name) => page.getByRole(role, { name, exact: true }).first().click();

/** Opens a table that is loaded on demand, and waits for a row. */
async function lists(page, name, text) {
  await page.click(`[data-of=${name}] summary`);
  await shows(page, `[data-of=${name}] tr`, text);
}

/** Fails if axe finds a violation in either colour scheme. */
async function checkAccessibility(page) {
  await page.evaluate(require("axe-core").source);
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate("axe.run()");
    assert.deepEqual(violations.map((it) => `${it.id}: ${it.nodes[0].html} ${it.nodes[0].failureSummary}`), [], colorScheme);
  }
}

/** Starts Chromium on the first node. On a busy machine it sometimes crashes before it has opened a page, and is then started once more. */
function launchBrowser() {
  const executablePath = writeFile("chromium", `#!/bin/sh\nexec ${on("node1", ["chromium"]).join(" ")} "$@"\n`, 0o755);
  return chromium.launch({ executablePath }).catch((error) => {
    if (!error.message.includes("signal=SIGSEGV")) throw error;
    console.log("Chromium crashed while it was starting; starting it again");
    return chromium.launch({ executablePath });
  });
}

/** Runs `steps` with a page. It fails on an error in the page, on a violation of its policy, and on a request to another host. */
async function withPage(steps, viewport = { width: 1400, height: 900 }) {
  const browser = await launchBrowser();
  const page = await (await browser.newContext({ viewport })).newPage();
  page.context().setDefaultTimeout(TIMEOUT_MS);
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.stack));
  page.on("console", (message) => /Content Security Policy|Trusted/.test(message.text()) && faults.push(message.text()));
  page.on("request", (request) => new URL(request.url()).hostname === "127.0.0.1" || faults.push(request.url()));
  const step = async (name, run) => {
    const began = Date.now();
    await run();
    assert.deepEqual(faults, []);
    console.log(`ok, ${((Date.now() - began) / 1000).toFixed(1)} s: ${name}`);
  };
  try {
    await steps(page, step);
  } catch (error) {
    console.error(error, faults, `\nThe page shows:\n${(await page.innerText("body")).slice(0, 4000)}`);
    process.exitCode = 1;
  }
  await browser.close();
  process.exit();
}

module.exports = { IMAGE, assert, checkAccessibility, click, eventually, execute, lab, leaderFor, lists, minictl, on, shows, start, withPage, writeFile };
