// A site with the fault that its argument names. Every version fails PUT, and has a script of its own.
let fault = process.argv[2];
const isLocked = () => require('fs').existsSync('/shop/locked');

const server = require('http').createServer((request, response) => {
  if (fault === 'hangs' || isLocked()) return;
  const fails = fault === 'errors' || (fault === 'orders' && request.url.startsWith('/orders'));
  response.statusCode = request.method === 'PUT' ? 501 : fails ? 500 : 200;
  const [path] = request.url.split('?');
  if (path.endsWith('.js') && path !== `/${process.env.VERSION}.js`) response.statusCode = 404;
  if (path.endsWith('.js')) response.setHeader('content-type', 'text/javascript');
  response.end(`version ${process.env.VERSION}\n`);
});

setTimeout(() => server.listen(8080), { late: 3000, deaf: 1e9 }[fault] ?? 0);
if (fault === 'crashes') setTimeout(() => process.exit(1), 2000);

function connect() {
  fault = 'errors';
  const database = require('net').connect(5432, 'db', () => {
    fault = 'none';
    database.on('end', () => { fault = 'errors'; });
  });
  database.resume().on('error', () => setTimeout(connect, 100));
}
if (fault === 'connects-once') connect();
