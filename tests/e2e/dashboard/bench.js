// The browser's and the terminal's part of the benchmark in tests/bench/cluster/hollow/dashboard.rs.

process.env.PATH = `${process.env.MINI_BIN_DIR}:${process.env.PATH}`;
const { minictl, start, withPage } = require("./kit.js");

const ROUNDS = 7;
const SECONDS = 20;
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

/** Each returns its numbers. */
const measurements = {
  /** One viewer is the page. The others only read, and stay until the page is loaded again. */
  async viewers(page) {
    await load(page);
    await page.evaluate(([count, token]) => {
      const Socket = Object.getPrototypeOf(WebSocket);
      const open = () => Object.assign(new Socket(`ws://${location.host}/socket`), { onopen() { this.send(token); }, onmessage() {} });
      window.viewers = Array.from({ length: count - 1 }, open);
    }, [VIEWERS, minictl("ui token -q")]);
    await page.waitForTimeout(8000);
    return [1 + (await page.evaluate(() => viewers.filter((it) => it.readyState === WebSocket.OPEN).length))];
  },

  terminal: async () => [await median(terminal)],

  page: async (page) => [
    await median(() => load(page)),
    await page.evaluate(() => performance.getEntries().reduce((sum, it) => sum + (it.transferSize ?? 0), 0) / 1000),
  ],

  async changes(page) {
    const seen = await page.evaluate(async (seconds) => {
      [changes, delays] = [0, []];
      let frames = 0;
      for (const end = performance.now() + 1000 * seconds; performance.now() < end; frames++) await new Promise(requestAnimationFrame);
      return { frames, changes, delays };
    }, SECONDS);
    return [seen.changes / SECONDS, percentile(seen.delays, 0.99), seen.frames / SECONDS];
  },
};

async function load(page) {
  await page.goto("about:blank");
  await page.goto(minictl("ui token"));
  return (await page.waitForFunction(() => window.firstPicture, null, { polling: 200 })).jsonValue();
}

withPage(
  async (page) => {
    await page.addInitScript(instrument);
    for await (const name of require("node:readline").createInterface({ input: process.stdin })) {
      console.log((await measurements[name](page)).join(" "));
    }
  },
  { width: 1920, height: 1080 },
);
