// Takes the pictures in docs/pictures, with ten sites of which one is down. `make pictures` runs it in the demo's shell.

process.env.LAB = "pictures";
const { execute, eventually, minictl, on, shows, start, withPage, writeFile } = require("./kit.js");
const { createRepository, deployNow } = require("./repository.js");
const { execSync } = require("node:child_process");

const [blog, pictures] = ["../../demo/blog.yaml", "../../../docs/pictures"].map((path) => require("node:path").join(__dirname, path));
const REGIONS = { node1: "asburn", node2: "singapore", node3: "falkenstein" };
const repository = require("node:fs").mkdtempSync(`${process.env.MINI_DEMO_HOST}/backups`);
const flags = require("node:fs").mkdtempSync(`${process.env.MINI_DEMO_HOST}/flags`);
/** The other sites, each with its largest burst of requests. */
const SITES = { api: 30, docs: 12, files: 4, git: 8, mail: 6, store: 20,  status: 2, wiki: 5, www: 25 };
const site = (name) => `
  ${name}:
    image: 127.0.0.1:5000/redis
    command: [sh, -c, "test ! -e /flags/${name} && exec /probe serve 80 graceful fast"]
    volumes: ["${process.env.MINI_BIN_DIR}/probe:/probe:ro", "${flags}:/flags:ro"]
    x-https: {host: ${name}.example.org, port: 80, tls: internal, wait: 1s}`;
const override = writeFile("pictures.yaml", `
services:
  blog-server:
    ports: !override []
    x-https: {host: blog.example.org, port: 8080, tls: internal}
${Object.keys(SITES).map(site).join("")}
volumes:
  posts:
    x-backup: {repo: ${repository}, schedule: "0 3 * * *", secret: keys}
secrets:
  keys: {file: ${writeFile("keys", "RESTIC_PASSWORD=a long password")}}
`);
/** Keeps sending requests, in bursts of a random size up to `most`. */
const visit = (url, most) =>
  start(["bash", "-c", `while sleep 2; do curl -skZ --connect-to ::127.0.0.1: "https://${url}#[0-$((RANDOM % ${most}))]"; done &>/dev/null`]);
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

/** Gives an application a history of commits, the last of which is still being built. */
function releaseShop() {
  const folder = `${process.env.MINI_DEMO_HOST}/shop`;
  const release = createRepository(folder, "127.0.0.1:5000/redis", `x-https: {host: shop.example.org, port: 80, tls: internal}
    volumes: ["${process.env.MINI_BIN_DIR}/probe:/probe:ro"]`);
  const allow = `--interval 24h --allow host=shop.example.org --allow registry=127.0.0.1:5000 --allow bind-ro=${process.env.MINI_BIN_DIR}/probe`;
  const command = "exec /probe serve 80 graceful fast";

  release({ author: "Ada Lovelace", subject: "Open the shop", command });
  minictl(`follow add ${folder}#main ${allow}`);
  release({ author: "Grace Hopper", subject: "Move the checkout to its own module", command: "exec /checkout" });
  deployNow();
  release({ author: "Grace Hopper", subject: "Fix the path of the checkout", command });
  deployNow();
  release({ author: "Ada Lovelace", subject: "Sell hats", command, branch: "preview/hats" });
  minictl(`follow add ${folder}#preview/* --domain preview.localhost ${allow}`);
  release({ author: "Ada Lovelace", subject: "Show prices with VAT", step: "for part in cart prices vat; do echo Compiling $part; done; sleep 60", command });
  start(["minictl", "follow", "now", "shop"], { stdio: "ignore" });
}

execSync("minictl lab up --name pictures --managers 3 --workers 0 && lab-images --name pictures", { stdio: "inherit" });
for (const [node, region] of Object.entries(REGIONS)) minictl(`node update --label-add region=${region} ${node}`);
minictl("stack up -q -c", blog, "-c", override, "blog");
minictl("volume backup blog_posts");

withPage(
  async (page) => {
    const server = start(["minictl", "ui", "--web"]);
    await page.goto(await new Promise((found) => server.stdout.once("data", (line) => found(String(line).trim()))));
    tmux("new-session", "-d", "-x", "93", "-y", "24", on("node1", ["minictl", "ui"]).join(" "));
    await page.selectOption("#range", "900");
    for (const [name, most] of Object.entries({ blog: 40, ...SITES })) visit(`${name}.example.org/`, most);
    await page.waitForTimeout(90_000);

    require("node:fs").writeFileSync(`${flags}/store`, "");
    for (const node of Object.keys(REGIONS)) execute(on(node, ["sh", "-c", "minictl ps -q -f name=blog_store | xargs -r minictl kill"]));
    await shows(page, "#sites li:first-child", "down");
    await page.waitForTimeout(30_000);
    const terminal = await eventually("the sites are listed", () => [tmux("capture-pane", "-pe")].find((text) => text.includes("✕ down")));
    await page.screenshot({ path: `${pictures}/page.png` });
    tmux("kill-server");

    releaseShop();
    await page.locator("#services").getByRole("link", { name: "shop", exact: true }).click();
    await shows(page, "#history pre", "Compiling");
    await page.screenshot({ path: `${pictures}/deployments.png` });
    await page.setViewportSize({ width: 375, height: 800 });
    await page.screenshot({ path: `${pictures}/phone.png` });

    const other = await page.context().newPage();
    await other.evaluate(showTerminal, terminal);
    await other.locator("pre").screenshot({ path: `${pictures}/terminal.png` });
  },
  { width: 1400, height: 800 },
);
