// A stack is deployed, updated under load, changed and broken, and all that is followed on the page.

const { IMAGE, assert, checkAccessibility, click, eventually, lists, minictl, shows, start, withPage, writeFile } = require("./kit.js");

const stack = (version) => `
services:
  db:
    image: ${IMAGE}
    init: true
    command: sleep 600
    healthcheck: {test: "echo looking; test -e /tmp/ready", interval: 1s, start_period: 10m, start_interval: 300ms}
    deploy: {placement: {constraints: [node.hostname == node1]}}
  web:
    image: ${IMAGE}
    # It takes a second to start and to stop, so that the page can't miss a phase.
    command: [sh, -c, "trap 'sleep 1; exit' TERM; sleep 1; /probe serve 80 graceful ${version} & wait"]
    volumes: ["${process.env.PROBE}:/probe:ro"]
    ports: [{published: 3001, target: 80, mode: http}]
    healthcheck: {test: [CMD, fetch, 127.0.0.1, "80", /], interval: 2s, start_period: 1m, start_interval: 200ms}
    depends_on: {db: {condition: service_healthy}}
    x-drain-timeout: 1s
    x-canary: {replicas: 1}
    deploy: {replicas: 2, update_config: {monitor: 500ms}, rollback_config: {monitor: 500ms}}
`;
const deploy = (version) => minictl("stack up -d -c", writeFile("shop.yaml", stack(version)), "shop");
const replicas = () => minictl("service ls -f name=shop/web --format {{.Replicas}}");

withPage(async (page, step) => {
  /** Confirms the action whose dialog is open. */
  const confirm = async (command) => {
    await shows(page, "#command", command);
    await click(page, "button", "Run");
    await shows(page, "#toast", `Done: ${command}`);
  };

  await step("a token logs in, and leaves the address", async () => {
    await page.goto(minictl("ui token"));
    await shows(page, "#headline", "1 of 1 manager · 2 nodes · 0 of 0 tasks");
    await shows(page, ".node", /node1.*leader.*CPU \d+%/);
    assert.equal(page.url(), "http://127.0.0.1:8000/");
  });

  await step("a box says what its task waits for, and that is no problem", async () => {
    deploy("v1");
    await shows(page, ".box.waiting", /waits for db healthy 0\/1, 0:\d\d of 5:00/);
    await shows(page, "#verdict", "All is well");
    await page.locator(".box", { hasText: "db.1" }).click();
    await shows(page, "#health", "exit code 1 looking");
    await checkAccessibility(page);
  });

  await step("a command in a shell opens the gate", async () => {
    await click(page, "button", "Shell");
    await shows(page, "#screen", "/ #");
    await page.keyboard.type("touch /tmp/ready; echo $((6 * 7))x\n");
    await shows(page, "#screen", "42x");
    await page.keyboard.type("sleep 777\n");
    const sleeps = () => minictl("service exec shop/db ps").includes("sleep 777");
    await eventually("the command runs", sleeps);
    await click(page, "button", "Close");
    await eventually("closing the shell hangs up", () => !sleeps());
    await page.keyboard.press("Escape");
    await shows(page, "#headline", "3 of 3 tasks");
    // A deployment that is replaced before its site has been watched is no target for a rollback.
    await eventually("the deployment has succeeded", () => minictl("deployments shop --format {{.Status}}").includes("running"));
  });

  await step("an update under load is seen from the first box to the last", async () => {
    const load = start(["load", "-c", "2", "--pause", "20", "http://127.0.0.1:3001/"]);
    load.stdin.write("update\n");
    await page.evaluate(() => {
      window.seen = new Set();
      const note = () => document.querySelectorAll("#updates .box").forEach((box) => seen.add(box.title));
      new MutationObserver(note).observe(document.body, { subtree: true, childList: true });
    });
    deploy("v2");
    await shows(page, "#headline", "shop/web updating 1/2");
    await click(page, "link", "shop/web");
    await click(page, "button", "Approve");
    await confirm("minictl service approve -d shop/web");
    await shows(page, "#updates", /shop\/web updated 2\/2 · [1-9][\d,]* requests, 0 failed/);
    await shows(page, "#headline", "0 failed requests in");
    await shows(page, "#plots", "Requests");
    await page.locator("#updates .old").first().waitFor({ state: "detached" });
    const seen = await page.evaluate(() => [...seen]);
    for (const slot of [1, 2]) {
      for (const box of ["old: shop/web.N, running", "new: shop/web.N, starting", "old: shop/web.N, draining", "new: shop/web.N, running"]) {
        assert(seen.includes(box.replace("N", slot)), `${box} of slot ${slot} in ${seen}`);
      }
    }
    load.stdin.end();
    assert.equal(await new Promise((done) => load.on("exit", done)), 0, "no request has failed");
    start(["curl", "-s", "http://127.0.0.1:3001/fail"]);
  });

  await step("a stack shows what a deployment has changed", async () => {
    await click(page, "link", "Stack shop");
    await shows(page, "#history li", /#2.*shop\/web: command: .*v1.* -> .*v2/);
    await shows(page, "#lines", /shop\/web\.\d@node\d ready/);
  });

  await step("a rollback says what it would change", async () => {
    await click(page, "button", "Roll back");
    await shows(page, "#preview", /command: .*v2.* -> .*v1/);
    await click(page, "button", "Cancel");
  });

  await step("a service is scaled, and that is undone", async () => {
    await click(page, "link", "Service shop/web");
    await click(page, "button", "Scale");
    await page.getByLabel("Number of tasks").fill("1");
    await shows(page, "#warning", "1 task will be stopped");
    await checkAccessibility(page);
    await confirm("minictl service scale -d shop/web=1");
    await eventually("one task", () => replicas() === "1/1");
    await click(page, "button", "Undo");
    await confirm("minictl service scale -d shop/web=2");
    await eventually("two tasks", () => replicas() === "2/2");
  });

  await step("a restart is cancelled", async () => {
    await click(page, "button", "Restart");
    await confirm("minictl service update -d --force shop/web");
    await click(page, "button", "Cancel update");
    await confirm("minictl service cancel -d shop/web");
    await shows(page, "#updates", "rolled back 2/2");
  });

  await step("a node is drained by keyboard, and its task is seen to move", async () => {
    await page.evaluate(() => {
      const animate = Element.prototype.animate;
      Element.prototype.animate = function (...rest) { window.moved = this.title; return animate.apply(this, rest); };
    });
    await page.getByRole("link", { name: "node1", exact: true }).focus();
    for (const key of ["ArrowRight", "Enter"]) await page.keyboard.press(key);
    await shows(page, "#offers", "Drain");
    for (const key of ["Tab", "Tab", "Enter"]) await page.keyboard.press(key);
    await shows(page, "#warning", "will be moved");
    for (const key of ["Tab", "Enter"]) await page.keyboard.press(key);
    await shows(page, ".node", /node2.*drain(ing|ed)/);
    await page.waitForFunction(() => window.moved?.startsWith("shop/web."));
    await shows(page, "#headline", "1 failed request in");
    // The box slides in from a place that a narrower window doesn't have.
    await page.waitForFunction(() => document.getAnimations().length === 0);
  });

  await step("the reason of a failing task is found by clicking, also on a phone", async () => {
    await page.keyboard.press("Escape");
    await page.setViewportSize({ width: 360, height: 700 });
    minictl("service create -d --name broken --restart-condition none -e URL=db://ada:hunter2@db --limit-memory 64m", IMAGE, "sh", "-c", "echo no database configured; exit 3");
    await shows(page, "#verdict", "1 problem");
    assert(await page.evaluate(() => [document.body, board].every((it) => it.scrollWidth <= innerWidth)), "nothing is cut off");
    await checkAccessibility(page);
    await click(page, "button", "Dismiss");
    await page.locator(".box.failed").click();
    await shows(page, "#facts", /Exit code\s*3/);
    await shows(page, "#lines", "no database configured");
    await click(page, "link", "Service broken");
    await shows(page, "#facts", /Variables\s*URL\s*Resources\s*limit memory=64MiB/);
  });

  await step("the rollback of a service shows what it will change, and a service without tasks is no problem", async () => {
    minictl("service update -d --env-add COLOR=red broken");
    await click(page, "button", "Cancel update");
    await shows(page, "#preview", "env: -COLOR");
    await click(page, "button", "Cancel");
    await shows(page, "#facts", "update paused");
    await shows(page, "#verdict", "1 problem");
    minictl("service scale -d broken=0");
    await shows(page, "#verdict", "All is well");
  });

  await step("volumes are listed with their node", async () => {
    await click(page, "link", "Close");
    minictl("volume create uploads");
    await shows(page, "#volumes", /uploads\s*node1.*no service uses it/s);
    assert(await page.evaluate(() => board.scrollWidth <= innerWidth), "the table fits");
  });

  await step("events, networks, secrets and a configuration are listed, without secret values", async () => {
    minictl("secret create api-key", writeFile("key", "swordfish"));
    minictl("service create -d --name quiet --replicas 0 --secret api-key --cap-add NET_ADMIN -e DSN=swordfish", IMAGE);
    await lists(page, "networks", /shop_default\s*overlay/);
    await lists(page, "secrets", "api-key");
    await lists(page, "events", /\d:\d\d\s*service\s*create\s*shop\/web/);
    await page.fill("#event-search", "API-key");
    await page.keyboard.press("Enter");
    await shows(page, "[data-of=events] tr:only-child", /secret\s*create\s*api-key/);
    await click(page, "link", "quiet");
    await lists(page, "configuration", "NET_ADMIN");
    await shows(page, "#configuration tr", /Env.DSN\s*\(hidden\)/);
    assert(!(await page.content()).includes("swordfish"));
    await checkAccessibility(page);
  });
});
