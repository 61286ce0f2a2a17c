// The browser's and the terminal's part of the benchmark in tests/cluster-bench/src/hollow/dashboard.rs.

process.env.PATH = `${process.env.MINI_BIN_DIR}:${process.env.PATH}`;
const { minictl, shows, start, withPage } = require("./kit.js");

const ROUNDS = 7;
const SECONDS = 30;
const VIEWERS = 20;

const percentile = (samples, part) => samples.sort((a, b) => a - b)[Math.round(part * (samples.length - 1))];

async function median(measure) {
  const samples = [];
  for (let round = 0; round < ROUNDS; round++) samples.push(await measure());
  return percentile(samples, 0.5);
}

async function terminal() {
  const began = performance.now();
  const child = start(["script", "-qc", "stty rows 50 cols 200; exec minictl ui", "/dev/null"], { env: { ...process.env, TERM: "xterm" } });
  await new Promise((drawn) => child.stdout.on("data", (text) => text.includes("running") && drawn()));
  const took = performance.now() - began;
  child.stdin.write("q");
  await new Promise((done) => child.on("exit", done));
  return took;
}

/** In the page, before its scripts: notes when its first box, and each task that begins to run, has been painted. */
function instrument() {
  Object.assign(window, { changes: 0, delays: [] });
  const afterPaint = (run) => requestAnimationFrame(() => setTimeout(run));
  const Socket = WebSocket;
  window.WebSocket = class extends Socket {
    constructor(url) {
      super(url);
      this.addEventListener("message", ({ data }) => {
        if (!window.firstPicture) {
          if (data.includes('"headline":{')) afterPaint(() => document.querySelector(".box") && (window.firstPicture ??= performance.now()));
          return;
        }
        const { tasks = [], removed = [] } = JSON.parse(data).overview ?? {};
        changes += tasks.length + removed.length;
        afterPaint(() => delays.push(...tasks.filter((task) => task.phase === "running").map((task) => Date.now() - task.since_ms)));
      });
    }
  };
}

withPage(
  async (page) => {
    console.log("terminal", await median(terminal));
    const link = minictl("ui token");
    await page.addInitScript(instrument);
    const load = async () => {
      await page.goto("about:blank");
      await page.goto(link);
      return (await page.waitForFunction(() => window.firstPicture, null, { polling: 200 })).jsonValue();
    };
    console.log("page", await median(load));
    await shows(page, "#headline", "101 nodes");
    console.log("weight", await page.evaluate(() => performance.getEntries().reduce((sum, it) => sum + (it.transferSize ?? 0), 0) / 1000));

    const seen = await page.evaluate(async (seconds) => {
      [changes, delays] = [0, []];
      let frames = 0;
      for (const end = performance.now() + 1000 * seconds; performance.now() < end; frames++) await new Promise(requestAnimationFrame);
      return { frames, changes, delays };
    }, SECONDS);
    console.log("changes", seen.changes / SECONDS);
    console.log("delay", percentile(seen.delays, 0.99));
    console.log("frames", seen.frames / SECONDS);

    // The other viewers only read.
    await page.evaluate(([count, token]) => {
      const Socket = Object.getPrototypeOf(WebSocket);
      const open = () => Object.assign(new Socket(`ws://${location.host}/socket`), { onopen() { this.send(token); }, onmessage() {} });
      window.viewers = Array.from({ length: count - 1 }, open);
    }, [VIEWERS, minictl("ui token -q")]);
    await page.waitForTimeout(15_000);
    console.log("viewers", 1 + (await page.evaluate(() => viewers.filter((it) => it.readyState === WebSocket.OPEN).length)));
    await new Promise((done) => process.stdin.on("end", done).resume());
  },
  { width: 1920, height: 1080 },
);
