const http = require('node:http');
const socketIo = require('socket.io');
const { WebSocketServer } = require('ws');

const routes = {
  'GET /'(request, response) {
    response.setHeader('content-type', 'text/html');
    response.end('<!doctype html><h1>release @RELEASE@</h1><script src="/main-@RELEASE@.js"></script>');
  },
  'GET /main-@RELEASE@.js'(request, response) {
    response.setHeader('content-type', 'text/javascript');
    response.end('document.body.id = "loaded";');
  },
  'GET /health'(request, response) {
    response.end('ok');
  },
  'GET /events'(request, response) {
    response.setHeader('content-type', 'text/event-stream');
    const timer = setInterval(() => response.write('data: tick\n\n'), 500);
    response.on('close', () => clearInterval(timer));
  },
  'POST /order'(request, response) {
    setTimeout(() => response.end('ordered'), 5000);
  },
  'POST /upload'(request, response) {
    let size = 0;
    request.on('data', (chunk) => { size += chunk.length; });
    request.on('end', () => response.end(String(size)));
  },
};

const server = http.createServer((request, response) => {
  const route = routes[`${request.method} ${request.url}`];
  if (route) route(request, response);
  else response.writeHead(404).end();
});

new WebSocketServer({ server }).on('connection', (socket) => {
  const timer = setInterval(() => socket.send('tick'), 500);
  socket.on('close', () => clearInterval(timer));
  socket.on('error', console.error);
});

socketIo(server, { transports: ['polling'], serveClient: false });

server.listen(8000);
