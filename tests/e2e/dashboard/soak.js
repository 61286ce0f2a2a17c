// Leaves a page open for MINUTES, with the logs of a service, while tasks are replaced and the leader changes twice a minute. After
// each change the page must show the tasks that run, and in the end neither it nor its minid may have grown.
// `make soak-dashboard` runs it in the demo's shell.

process.env.LAB = "soak";
const { assert, click, eventually, execute, lab, leaderFor, minictl, on, shows, withPage, writeFile } = require("./kit.js");
const { execSync } = require("node:child_process");
const fs = require("node:fs");

const MINUTES = Number(process.env.MINUTES);
const ROUND_MS = 30_000;
const REPLICAS = 6;
/** How much each number may grow in the second half. In the first, logs and caches fill up. */
const MAX_GROWTH = { heapMB: 1, elements: 500, listeners: 50, minidMB: 10, descriptors: 30 };

const minid = writeFile("minid", '#!/bin/sh\nexec minid "$@" --ui 127.0.0.1:8000\n', 0o755);
execSync(`minictl lab up --name soak --managers 3 --workers 0 --minid ${minid} && lab-images --name soak`, { stdio: "inherit" });
const script = "while :; do date; sleep 0.5; done";
minictl(`service create -q --init --name clock --replicas ${REPLICAS} --update-parallelism 0 --update-monitor 100ms`, "127.0.0.1:5000/redis", "sh", "-c", script);

/** node1 serves the page. It is only paused, so that whatever it leaks adds up. */
async function changeLeader(round) {
  const old = await eventually("a leader", () => leaderFor("node1"));
  const [stop, resume] = old === "node1" || round % 2 ? ["pause", "unpause"] : ["kill", "start"];
  lab(stop, old);
  await eventually("another leader", () => ![old, undefined].includes(leaderFor(old === "node1" ? "node2" : "node1")));
  lab(resume, old);
  await eventually("node1 knows the leader", () => leaderFor("node1"));
}

async function showsTheCluster(page, since) {
  await eventually("the page shows the tasks that run", async () => {
    const running = minictl("service ps -q --no-trunc --filter desired-state=running clock").split("\n");
    const shown = await page.locator("#nodes .box.running").evaluateAll((all) => all.map((it) => it.hash.replace("#task/", "")));
    return shown.length === REPLICAS && String(shown.sort()) === String(running.sort()) && !shown.some((id) => since.includes(id));
  });
  await shows(page, "#headline", "3 of 3 managers");
  await page.locator("#stale").waitFor({ state: "hidden" });
  const lastLine = () => page.evaluate(() => document.querySelector("#lines").lastChild?.textContent);
  const before = await lastLine();
  await eventually("the log goes on", async () => (await lastLine()) !== before);
}

/** In the page: the DOM nodes of the log, which starts again with each leader. */
function logNodes() {
  let count = 0;
  for (const walker = document.createTreeWalker(document.querySelector("#lines")); walker.nextNode(); ) count++;
  return count;
}

async function measure(page, devtools) {
  await devtools.send("HeapProfiler.collectGarbage");
  const { nodes, jsEventListeners } = await devtools.send("Memory.getDOMCounters");
  const pid = execute(on("node1", ["ss", "-Hltnp", "sport = 8000"])).match(/pid=(\d+)/)[1];
  return {
    heapMB: Math.round((await devtools.send("Runtime.getHeapUsage")).usedSize / 1e4) / 100,
    elements: nodes - (await page.evaluate(logNodes)),
    listeners: jsEventListeners,
    minidMB: Math.round(fs.readFileSync(`/proc/${pid}/status`, "utf8").match(/RssAnon:\s*(\d+)/)[1] / 100) / 10,
    descriptors: fs.readdirSync(`/proc/${pid}/fd`).length,
  };
}

withPage(async (page, step) => {
  await page.goto(minictl(`ui token --expires ${MINUTES + 60}m`));
  await click(page, "link", "clock");
  const [devtools, samples] = [await page.context().newCDPSession(page), []];
  for (const end = Date.now() + MINUTES * 60_000; Date.now() < end; ) {
    const next = Date.now() + ROUND_MS;
    await step(`leader change ${samples.length + 1}`, async () => {
      await changeLeader(samples.length);
      const replaced = minictl("service ps -q --no-trunc clock");
      minictl("service update -d --force clock");
      await showsTheCluster(page, replaced);
    });
    await page.waitForTimeout(Math.max(next - Date.now(), 0));
    samples.push(await measure(page, devtools));
    console.log(JSON.stringify(samples.at(-1)));
  }
  const halves = [samples.slice(0, samples.length / 2), samples.slice(samples.length / 2)];
  for (const [name, limit] of Object.entries(MAX_GROWTH)) {
    const [first, second] = halves.map((half) => Math.max(...half.map((it) => it[name])));
    console.log(`${name}: at most ${first} in the first half, ${second} in the second`);
    assert(second <= first + limit, `${name} has grown by more than ${limit}`);
  }
});
