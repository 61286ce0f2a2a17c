// A program that installs its handler only after SIGTERM has arrived. As process 1, Node.js
// survives that signal, and only loses the handler that it was started with.
const SIGTERM = 1n << 14n;

function hasHandler() {
  const status = require("fs").readFileSync("/proc/self/status", "utf8");
  return (BigInt(`0x${status.match(/SigCgt:\s*(\w+)/)[1]}`) & SIGTERM) !== 0n;
}

const waiting = setInterval(() => {
  if (hasHandler()) return;

  clearInterval(waiting);
  setTimeout(() => process.on("SIGTERM", () => process.exit(0)), 2000);
}, 50);
setInterval(() => {}, 1000);
console.log(`starting ${process.env.VERSION}`);
