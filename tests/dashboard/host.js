// `minictl ui --web` on a host without a daemon.

const { IMAGE, assert, checkAccessibility, click, minictl, shows, start, withPage, writeFile } = require("./kit.js");

const project = writeFile("compose.yaml", `
name: shop
services:
  web: {image: "${IMAGE}", init: true, command: [sh, -c, "echo started $$RANDOM; sleep 600"], deploy: {replicas: 2}}
`);

withPage(async (page, step) => {
  const server = start(["minictl", "ui", "--web"]);
  const link = await new Promise((found) => server.stdout.once("data", (line) => found(String(line).trim())));

  await step("containers appear by project, with their merged logs and their usage", async () => {
    await page.goto(link);
    await shows(page, "#empty", "Nothing runs yet");
    minictl("compose -f", project, "up", "-d");
    await shows(page, "#headline", "2 of 2 containers running");
    await click(page, "link", "shop");
    for (const number of [1, 2]) await shows(page, "#lines div", `shop-web-${number} started`);
    await shows(page, "#plots", "Memory");
    await checkAccessibility(page);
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

  await step("a crash is a problem until the container is removed", async () => {
    minictl("run -d --name crash", IMAGE, "sh", "-c", "exit 7");
    await shows(page, "#problems", "crash: exit code 7");
    minictl("rm crash");
    await shows(page, "#verdict", "All is well");
  });

  await step("the server ends when it is interrupted", async () => {
    minictl("compose -f", project, "down");
    server.kill("SIGINT");
    assert.equal(await new Promise((done) => server.on("exit", done)), 0);
    await shows(page, "#stale", "The connection is lost");
  });
});
