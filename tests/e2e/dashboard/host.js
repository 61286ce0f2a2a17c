// `minictl ui --web` on a host without a daemon.

const { IMAGE, assert, checkAccessibility, click, eventually, lists, minictl, shows, start, withPage, writeFile } = require("./kit.js");
const fs = require("node:fs");

const project = writeFile("compose.yaml", `
name: shop
services:
  web: {image: "${IMAGE}", init: true, command: [sh, -c, "echo started $$RANDOM; sleep 600"], deploy: {replicas: 2}}
`);

/** In a page whose frames are held back, as in a background tab: a socket that has many tasks come and go. */
function churn(count) {
  for (let number = 0; number < count; number++) {
    const tasks = [{ id: `task${number}`, name: "web.1", node: "host", service: "", phase: "running" }];
    const overview = { now_ms: Date.now(), nodes: [], services: [], volumes: [], certificates: [], tasks, removed: [`task${number - 1}`] };
    socket.onmessage({ data: JSON.stringify({ type: "board", overview, stale: "" }) });
  }
}

withPage(async (page, step) => {
  const BROWSER = writeFile("browser", '#!/bin/sh\nln -s "$1" "$0.html"\n', 0o755);
  const server = start(["minictl", "ui", "--web"], { env: { ...process.env, BROWSER } });
  const link = await new Promise((found) => server.stdout.once("data", (line) => found(String(line).trim())));

  await step("containers appear by project, with their merged logs", async () => {
    await page.goto(link);
    await shows(page, "#empty", "Nothing runs yet");
    minictl("compose -f", project, "up", "-d");
    await shows(page, "#headline", "2 of 2 containers running");
    await click(page, "link", "shop");
    for (const number of [1, 2]) await shows(page, "#lines div", `shop-web-${number} started`);
    await shows(page, "#plot-notes", "while minid runs");
    await checkAccessibility(page);
  });

  await step("events, volumes and the configuration of a container are listed", async () => {
    minictl("volume create uploads");
    await shows(page, "#volumes", "uploads");
    minictl("volume rm uploads");
    await lists(page, "events", /container\s*start\s*shop-web-1/);
    await page.locator(".box").first().click();
    await lists(page, "configuration", /Env.PATH\s*\(hidden\)/);
    await page.goBack();
  });

  await step("the browser is given a private file that logs in, and a tab in the background doesn't grow", async () => {
    await eventually("the browser is started", () => fs.existsSync(`${BROWSER}.html`));
    assert.equal(fs.statSync(`${BROWSER}.html`).mode & 0o777, 0o600);
    const tab = await page.context().newPage();
    await tab.addInitScript(() => {
      window.requestAnimationFrame = () => 1;
      window.WebSocket = new Proxy(WebSocket, { construct: (Socket, [url]) => (window.socket = new Socket(url)) });
    });
    await tab.goto(`file://${BROWSER}.html`, { waitUntil: "commit" });
    await tab.locator("#log-out").waitFor();
    const devtools = await page.context().newCDPSession(tab);
    const heapAfter = async (count) => {
      await tab.evaluate(churn, count);
      await devtools.send("HeapProfiler.collectGarbage");
      return (await devtools.send("Runtime.getHeapUsage")).usedSize;
    };
    const [before, after] = [await heapAfter(1000), await heapAfter(30_000)];
    assert(after - before < 500_000, `the heap has grown by ${after - before} bytes`);
    await tab.close();
  });

  await step("a container is stopped, and that is undone", async () => {
    await click(page, "link", "Container shop-web-1");
    await click(page, "button", "Stop");
    await click(page, "button", "Run");
    await shows(page, ".box.stopped", "shop-web-1");
    await shows(page, "#verdict", "All is well");
    await click(page, "button", "Undo");
    await shows(page, "#command", "minictl start shop-web-1");
    await click(page, "button", "Run");
    await shows(page, "#lines", /started.*started/);
  });

  await step("a shell runs until it exits", async () => {
    await click(page, "button", "Shell");
    await shows(page, "#screen", "/ #");
    await page.keyboard.type("echo $((6 * 7))x; exit\n");
    await shows(page, "#shell-hint", "has exited");
    await shows(page, "#screen", "42x");
    await click(page, "button", "Close");
  });

  await step("a crash is a problem until the container is removed, unless it is a task of a cluster", async () => {
    minictl("run -d --name crash", IMAGE, "sh", "-c", "exit 7");
    await shows(page, "#problems", "crash: is down after exit code 7");
    minictl("run -d --name task --label mini.task.id=1", IMAGE, "sh", "-c", "exit 8");
    await shows(page, ".box.stopped", "exit code 8");
    minictl("rm crash");
    await shows(page, "#verdict", "All is well");
    minictl("rm task");
  });

  await step("the server ends when it is interrupted", async () => {
    minictl("compose -f", project, "down");
    server.kill("SIGINT");
    assert.equal(await new Promise((done) => server.on("exit", done)), 0);
    await shows(page, "#stale", "The connection is lost");
  });
});
