// Takes the pictures in docs/pictures, in the middle of the demo's update. `make pictures` runs it in the demo's shell.

process.env.LAB = "pictures";
const { execute, eventually, minictl, on, shows, start, withPage, writeFile } = require("./kit.js");
const { execSync } = require("node:child_process");

const [blog, pictures] = ["../../demo/blog.yaml", "../../../docs/pictures"].map((path) => require("node:path").join(__dirname, path));
const REGIONS = { node1: "asburn", node2: "singapore", node3: "falkenstein" };
// Only requests through the HTTP proxy are counted. The pause gives nodes time to report them.
const override = writeFile("pictures.yaml", `
services:
  blog-server:
    ports: !override [{published: 3001, target: 8080, mode: http}]
    deploy: {update_config: {delay: 10s}}
`);
const tmux = (...words) => execute(["tmux", "-u", "-S", `${process.env.MINI_DEMO_HOST}/tmux`, ...words]);

/** In the page: shows the output of `tmux capture-pane -e`. */
function showTerminal(text) {
  const colours = { 1: "#ff7b72", 2: "#56d364", 3: "#e3b341", 5: "#d2a8ff", 6: "#56d4dd" };
  const screen = document.body.appendChild(document.createElement("pre"));
  screen.style = "display: inline-block; margin: 0; padding: 12px; background: #0d1117; color: #e6edf3; font: 14px/18px 'DejaVu Sans Mono'";
  let style = {};
  for (const [index, part] of text.split(/\x1b\[([\d;]*)m/).entries()) {
    if (index % 2 === 0) {
      Object.assign(screen.appendChild(Object.assign(document.createElement("span"), { textContent: part })).style, style);
      continue;
    }
    for (const [code, colour] of part.matchAll(/38;5;(\d+)|\d+/g)) {
      if (code === "0") style = {};
      if (code === "1") style.fontWeight = "bold";
      if (code === "7") style.background = "#3d444d";
      if (/^3/.test(code)) style.color = colours[colour ?? code - 30] ?? "";
    }
  }
}

execSync("minictl lab up --name pictures --managers 3 --workers 0 && lab-images --name pictures", { stdio: "inherit" });
for (const [node, region] of Object.entries(REGIONS)) minictl(`node update --label-add region=${region} ${node}`);
minictl("stack up -q -c", blog, "-c", override, "blog");

withPage(
  async (page) => {
    const server = start(["minictl", "ui", "--web"]);
    await page.goto(await new Promise((found) => server.stdout.once("data", (line) => found(String(line).trim()))));
    tmux("new-session", "-d", "-x", "93", "-y", "17", on("node1", ["minictl", "ui"]).join(" "));
    start(["load", "-c", "3", "--pause", "20", "-d", "600", "http://127.0.0.1:3001/"]);
    await page.locator("#services").getByRole("link", { name: "blog_blog-server" }).click();
    // For the plots.
    await page.waitForTimeout(45_000);

    process.env.TAG = "v2";
    minictl("stack up -d -c", blog, "-c", override, "blog");
    await shows(page, "#updates", /updating 1\/3 · [1-9]/);
    const terminal = await eventually("a new task starts", () => [tmux("capture-pane", "-pe")].find((text) => text.includes("starting")));
    await page.screenshot({ path: `${pictures}/page.png` });
    tmux("kill-server");
    const other = await page.context().newPage();
    await other.evaluate(showTerminal, terminal);
    await other.locator("pre").screenshot({ path: `${pictures}/terminal.png` });
  },
  { width: 1640, height: 760 },
);
