// A server without a graceful stop: behind an init, SIGTERM ends it at once.
const crypto = require("crypto");
const server = require("http").createServer((request, response) => {
  if (request.url === "/events") {
    response.writeHead(200, { "content-type": "text/event-stream" });
    setInterval(() => {
      response.write("data: one");
      setTimeout(() => response.write(" event\n\n"), 80);
    }, 100);
    return;
  }
  const delay = request.method === "POST" ? 4000 : 0;
  request.resume().on("end", () => setTimeout(() => response.end(`version ${process.env.VERSION}\n`), delay));
});
server.on("upgrade", (request, socket) => {
  const key = request.headers["sec-websocket-key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
  const accept = crypto.createHash("sha1").update(key).digest("base64");
  socket.on("error", () => {}).on("data", () => socket.end());
  socket.write(`HTTP/1.1 101 OK\r\nupgrade: websocket\r\nconnection: upgrade\r\nsec-websocket-accept: ${accept}\r\n\r\n`);
});
server.listen(8080);
