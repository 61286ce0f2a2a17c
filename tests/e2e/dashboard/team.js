// A developer and a reader log in with their keys, and follow the releases of their application.

const { IMAGE, assert, checkAccessibility, click, eventually, execute, minictl, on, shows, start, withPage } = require("./kit.js");
const { createRepository, deployNow } = require("./repository.js");

const folder = `${require("node:os").tmpdir()}/shop`;
const release = createRepository(folder, IMAGE, "x-https: {host: shop.localhost, port: 80}");
const serve = (text) => `echo ${text} >/tmp/index.html; exec httpd -f -h /tmp`;
const visit = () => execute(on("node1", ["curl", "-sSk", "https://shop.localhost"]));
const ALLOW = "--allow host=shop.localhost --allow registry=127.0.0.1:5000";

/** In the page: returns the visible words that are drawn on more than one line. */
function brokenWords() {
  const broken = [];
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    if (!texts.currentNode.parentElement.checkVisibility()) continue;
    for (const { 0: word, index } of texts.currentNode.data.matchAll(/\w+/g)) {
      const range = new Range();
      range.setStart(texts.currentNode, index);
      range.setEnd(texts.currentNode, index + word.length);
      if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) broken.push(word);
    }
  }
  return broken;
}

withPage(async (page, step) => {
  /** All that the server has sent since the last login. */
  let received = "";
  page.on("websocket", (socket) => socket.on("framereceived", ({ payload }) => (received += payload)));
  const logIn = async (key) => {
    received = "";
    await page.goto("about:blank");
    await page.goto("http://127.0.0.1:8000/");
    await page.getByLabel("Key or token").fill(key);
    await click(page, "button", "Log in");
  };

  minictl(`service create -d --name bank --init ${IMAGE} sleep 9999`);
  minictl("env -p shop TOKEN=swordfish");
  release({ author: "Ada", subject: "Open the shop", command: serve("first") });
  minictl(`follow add ${folder}#main --interval 24h ${ALLOW}`);
  release({ author: "Grace", subject: "Add internationalization to the checkout", command: serve("second") });
  assert(deployNow());
  release({ author: "Ada", subject: "Try a new compiler", step: "echo the compiler says no; false", command: serve("third") });
  assert(!deployNow());
  release({ author: "Ada", subject: "Sell hats", command: serve("hats"), branch: "preview/hats" });
  minictl(`follow add ${folder}#preview/* --interval 24h --domain preview.localhost ${ALLOW}`);

  await step("a key shows its application, with its branch and its previews", async () => {
    await logIn(minictl(`key create dev -p shop -p shop-preview ${ALLOW}`));
    await shows(page, "#key-name", "dev");
    await shows(page, "#services", /follows .*main/);
    await page.locator("#services").getByRole("link", { name: "shop", exact: true }).click();
    await shows(page, "#links", "Preview of preview/hats");
  });

  await step("each deployment has its subject, author, result and build log", async () => {
    await shows(page, "#history li", /failed.*Try a new compiler.*Ada/);
    await shows(page, "#history li", /running.*Add internationalization to the checkout.*Grace/);
    await shows(page, "#requests", "Refresh");
    await page.click("#history summary");
    await checkAccessibility(page);
    for (const width of [320, 700, 1400]) {
      await page.setViewportSize({ width, height: 900 });
      assert.deepEqual(await page.evaluate(brokenWords), [], `${width} pixels`);
      await eventually(`the panel fits ${width} pixels`, () => page.evaluate(() => panel.scrollWidth <= innerWidth));
    }
    await page.getByRole("link", { name: /^Build log/ }).first().click();
    await shows(page, "#build-log", "the compiler says no");
    await page.goBack();
  });

  await step("the developer rolls back, and the history says so", async () => {
    await click(page, "button", "Roll back to deployment 1");
    await click(page, "button", "Run");
    await eventually("the first version answers", () => visit() === "first");
    await shows(page, "#history li", /Rollback to 1.*by key dev/);
  });

  await step("the log of a build grows while it runs", async () => {
    release({ author: "Grace", subject: "Count for ever", step: "for n in $(seq 999); do echo tick $n; sleep 1; done", command: "true" });
    start(["minictl", "follow", "now", "shop"], { stdio: "ignore" });
    await shows(page, "#history li", /building.*Count for ever/);
    await page.getByRole("link", { name: /^Build log/ }).first().click();
    await shows(page, "#build-log", "tick 1");
    const ticks = (await page.textContent("#build-log")).match(/tick \d+/g).length;
    await shows(page, "#build-log", `tick ${ticks + 2}`);
    assert(!received.includes("bank"));
  });

  await step("revoking the key closes the page", async () => {
    minictl("key rm dev");
    await shows(page, "#login-error", "revoked");
  });

  await step("a reader sees the releases, but no variable, build log or action", async () => {
    await logIn(minictl("key create reader -p shop --read-only"));
    await page.locator("#services").getByRole("link", { name: "shop", exact: true }).click();
    await shows(page, "#history li", "Try a new compiler");
    await shows(page, "#read-only", "Read-only");
    assert.equal(await page.locator("#offers button, #history li button").count(), 0);
    await click(page, "link", "Service shop/web");
    await page.click("#configuration summary");
    await shows(page, "#configuration tr", "Image");
    assert.doesNotMatch(received, /swordfish|bank|compiler says no|tick \d/);
  });
});
