// A site on one server: from a spike to its requests, and the actions of stacks and volumes.

const { IMAGE, assert, checkAccessibility, click, eventually, execute, minictl, on, shows, withPage, writeFile } = require("./kit.js");
const fs = require("node:fs");

const repository = fs.mkdtempSync(`${require("node:os").tmpdir()}/backups`);
const stack = (version) => writeFile("compose.yaml", `
name: shop
services:
  web:
    image: ${IMAGE}
    command: [sh, -c, "while echo tick of ${version}; do sleep 1; done & exec /probe serve 80 abrupt ${version}"]
    volumes: ["${process.env.PROBE}:/probe:ro"]
    ports: [{published: 8080, target: 80, mode: http}]
    deploy: {update_config: {monitor: 100ms}}
  db:
    image: ${IMAGE}
    init: true
    command: [sh, -c, "echo row >>/data/rows; sleep 600"]
    volumes: [data:/data]
volumes:
  data:
    x-backup: {repo: ${repository}, schedule: "0 3 1 1 *", secret: keys, drill: {check: grep row /data/rows}}
secrets:
  keys: {file: ${writeFile("keys", "RESTIC_PASSWORD=a long password")}}
`);
const visit = (path) => execute(on("node1", ["curl", "-sS", `http://127.0.0.1:8080${path}`]));

withPage(async (page, step) => {
  const confirm = async (command) => {
    await shows(page, "#command", command);
    await click(page, "button", "Run");
    await shows(page, "#toast", `Done: ${command}`);
  };
  for (const version of ["v1", "v2"]) minictl("compose -f", stack(version), "up", "-d", "--wait");
  await page.goto(minictl("ui token"));

  await step("a site has its link, its status, its numbers and a small plot", async () => {
    visit("/{fail,a,b,c}#[1-5]");
    await shows(page, "#sites", /! errors.*25% errors .* p99/);
    assert(await page.getAttribute("#sites .bars-failed", "d"), "the plot has the failures");
    assert.equal(await page.getAttribute("#sites [target]", "href"), "http://127.0.0.1:8080");
    await shows(page, "#services", /CPU [\d.]+% · [\d.]+ .iB/);
    await checkAccessibility(page);
  });

  await step("the pointer shows deployments and values, and a click on the spike shows its requests and logs", async () => {
    await page.selectOption("#range", "900");
    await page.click("#sites svg");
    await shows(page, "#history li", /running.*web.*#2/);
    const errors = page.locator("#plots figure", { hasText: "Errors" });
    await errors.scrollIntoViewIfNeeded();
    const pointAt = (text) => eventually(`the pointer finds ${text}`, async () => {
      const { x, y, width } = await errors.locator(".u-over").boundingBox();
      for (let offset = width - 2; offset > 0; offset -= 5) {
        await page.mouse.move(x + offset, y + 20);
        if (text.test(await errors.textContent())) return true;
      }
    });
    await shows(page, "#notices", "25% of the requests");
    await pointAt(/deployment 2/);
    await pointAt(/failed [1-9]\d*%/);
    await page.mouse.down();
    await page.mouse.up();
    await shows(page, "#paths tr:first-child", /\/fail\s*5\s*100%/);
    await shows(page, "#newest", /500.*GET \/fail\s*shop\/web.1\s*deployment 2/);
    await shows(page, "#moment", "Requests and logs from");
    await shows(page, "#lines", "tick of v2");
    await shows(page, "#plots", "Memory");
    await checkAccessibility(page);
  });

  await step("the site is rolled back, on a phone", async () => {
    await page.setViewportSize({ width: 360, height: 700 });
    await click(page, "button", "Roll back");
    await confirm("minictl rollback -d -p shop");
    await eventually("the first version answers", () => visit("/").startsWith("v1 "));
    assert(await page.evaluate(() => panel.scrollWidth <= innerWidth), "the panel fits");
    await click(page, "link", "Close");
    await click(page, "button", "Dismiss");
    assert(await page.evaluate(() => board.scrollWidth <= innerWidth), "the first screen fits");
  });

  await step("maintenance is shown, and the navigation leads to the volumes", async () => {
    minictl("maintenance on -p shop");
    await shows(page, "#sites .status", "maintenance");
    await shows(page, "#notices", "minictl maintenance off -p shop");
    await click(page, "button", "Volumes");
    assert.equal(await page.evaluate(() => document.activeElement.id), "volumes");
  });

  await step("a volume is backed up and drilled", async () => {
    await click(page, "link", "shop_data");
    await click(page, "button", "Back up");
    await confirm("minictl volume backup shop_data");
    await click(page, "button", "Drill");
    await confirm("minictl volume drill shop_data");
    await shows(page, "#facts", /read back .* drilled /);
  });
});
