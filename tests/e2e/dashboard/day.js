// The browser's part of the row `history-day` in tests/bench/recording.rs.

const { minictl, shows, withPage } = require("./kit.js");

const ROUNDS = 7;

/** In the page: chooses a range, and returns the milliseconds until a reply of this type has been painted. */
function choose([seconds, type]) {
  // A row has 90 steps for a quarter of an hour, and 48 for a day.
  const isShort = (data) => (type === "trends" ? JSON.parse(data).sites[0].history.length > 70 : data.includes('"step":10,'));
  const began = performance.now();
  Object.assign(document.querySelector("#range"), { value: seconds }).dispatchEvent(new Event("change"));
  return new Promise((done) => {
    socket.addEventListener("message", ({ data }) => {
      const isAnswer = data.startsWith(`{"type":"${type}"`) && isShort(data) === (seconds === 900);
      if (isAnswer) requestAnimationFrame(() => setTimeout(() => done(performance.now() - began)));
    });
  });
}

withPage(async (page) => {
  await page.addInitScript(() => (window.WebSocket = new Proxy(WebSocket, { construct: (Socket, [url]) => (window.socket = new Socket(url)) })));
  await page.goto(minictl("ui token"));
  const median = async (type) => {
    const times = [];
    for (let round = 0; round < ROUNDS; round++) {
      await page.evaluate(choose, [900, type]);
      times.push(await page.evaluate(choose, [86400, type]));
    }
    return times.sort((a, b) => a - b)[ROUNDS >> 1];
  };
  await shows(page, "#sites", "site0.test");
  const row = await median("trends");
  await page.click("#sites h3 a");
  await shows(page, "#plots", "Latency");
  console.log(JSON.stringify({ row, panel: await median("plots") }));
});
