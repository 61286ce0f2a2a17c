// A read-only page, with hostile text, strangers, and daemons that are killed.

const { IMAGE, assert, click, eventually, lab, leaderFor, minictl, shows, withPage } = require("./kit.js");

const PAGE = "http://127.0.0.1:8000/";
const MARKUP = "<img src=x onerror=alert(1)>";

/** In a page: opens a socket, sends these messages, and returns the first that isn't the board, or the code of closing. */
const talk = (messages) =>
  new Promise((resolve) => {
    const socket = new WebSocket("ws://127.0.0.1:8000/socket");
    let boards = 0;
    socket.onopen = () => messages.forEach((message) => socket.send(message));
    socket.onmessage = ({ data }) => (JSON.parse(data).type === "board" ? boards++ : resolve(JSON.parse(data)));
    socket.onclose = ({ code }) => resolve({ code, boards });
  });

withPage(async (page, step) => {
  await step("a wrong token is refused, and a pasted one logs in", async () => {
    await page.goto(`${PAGE}#token=1.wrong`);
    await shows(page, "#login-error", "not valid");
    await page.getByLabel("Token").fill(minictl("ui token -q"));
    await page.keyboard.press("Enter");
    await shows(page, "#headline", "3 of 3 managers");
  });

  await step("markup, escape sequences, huge lines and floods are shown as text", async () => {
    minictl("node update --label-add", `x=${MARKUP}`, "node2");
    await click(page, "link", "node2");
    await shows(page, "#facts", MARKUP);
    const script = `printf '\\033[31m${MARKUP}\\033[2J\\n'; head -c 1000000 /dev/zero | tr '\\0' x; echo; until [ -e /tmp/go ]; do sleep 0.1; done; seq 30000; sleep 600`;
    minictl("service create -q --init --name loud --update-monitor 100ms --constraint node.hostname==node1", IMAGE, "sh", "-c", script);
    await click(page, "link", "loud");
    await shows(page, "#lines div", `${MARKUP}␛[2J`);
    await shows(page, "#lines div", /[^x]x{2000}…$/);
    // A pane that shrinks still follows the log.
    await page.setViewportSize({ width: 1000, height: 500 });
    minictl("service exec loud touch /tmp/go");
    await shows(page, "#lines div", / 30000$/);
    assert((await page.locator("#lines div").count()) <= 1000);
    await page.getByLabel("Search the logs").fill("23456");
    await eventually("the search finds a skipped line", async () => /^\S+ \S+ 23456$/.test(await page.innerText("#lines")));
    assert.equal(await page.locator("img").count(), 0);
  });

  await step("a read-only page offers nothing, and its socket does nothing", async () => {
    await shows(page, "#read-only", "Read-only");
    assert.equal(await page.locator("#offers button").count(), 0);
    const service = minictl("service inspect -f {{.ID}} loud");
    const task = minictl("service ps -q loud");
    for (const request of [
      { type: "run", subject: { service }, action: { scale: 0 }, command: "minictl service scale -d loud=0" },
      { type: "shell", subject: { task }, columns: 80, rows: 24 },
    ]) {
      const reply = await page.evaluate(talk, [minictl("ui token -q"), JSON.stringify(request)]);
      assert.deepEqual(reply, { type: "failed", reason: "this dashboard is read-only" });
    }
    assert.deepEqual(await page.evaluate(talk, ['{"type": "select", "subject": null}']), { code: 4001, boards: 0 });
  });

  await step("another site gets no socket, even with a token, and no frame", async () => {
    const other = await page.context().newPage();
    await other.goto("http://127.0.0.1:5000/v2/");
    assert.deepEqual(await other.evaluate(talk, [minictl("ui token -q")]), { code: 1006, boards: 0 });
    await other.evaluate((src) => new Promise((onload) => document.body.append(Object.assign(document.createElement("iframe"), { src, onload }))), PAGE);
    assert.equal(await other.frames()[1].locator("#login").count(), 0);
    await other.close();
  });

  await step("a leader that is cut off says that its page is out of date", async () => {
    lab("partition", "node1");
    await shows(page, "#stale", "out of date");
    await eventually("another leader", () => ["node2", "node3"].includes(leaderFor("node2")));
    lab("heal");
    await shows(page, ".node", /node[23].*leader/);
    await page.locator("#stale").waitFor({ state: "hidden" });
  });

  await step("a lost daemon is reported, and the page comes back by itself", async () => {
    lab("kill", "node1");
    await shows(page, "#stale", "The connection is lost");
    lab("start", "node1");
    await page.locator("#stale").waitFor({ state: "hidden" });
  });

  await step("a lost leader is a problem until it is back", async () => {
    await shows(page, "#headline", "3 of 3 managers");
    // On a busy machine, node1 may have won an election. It serves the page.
    const leader = (await eventually("a leader", () => leaderFor("node1"))).replace("node1", "node2");
    lab("kill", leader);
    await shows(page, "#problems", new RegExp(`${leader}: (is down|does not answer)`));
    await shows(page, "#headline", "2 of 3 managers");
    lab("start", leader);
    await shows(page, "#headline", "3 of 3 managers");
  });

  await step("an open page is logged out when its token is revoked or expires", async () => {
    const stolen = minictl("ui token -q");
    minictl("ui revoke");
    await shows(page, "#login-error", "revoked");
    assert.equal(await page.locator(".node").count(), 0);
    assert.deepEqual(await page.evaluate(talk, [stolen]), { code: 4001, boards: 0 });
    await page.goto(minictl("ui token --expires 2s"));
    await shows(page, "#login-error", "expired");
  });
});
