// Makes each HTTP server of a Node.js program hang, or answer with errors.
const { Server } = require('node:http');

const emit = Server.prototype.emit;
Server.prototype.emit = function (event, ...details) {
  if (event !== 'request') return emit.call(this, event, ...details);
  if (process.env.FAULT === 'errors') details[1].writeHead(500).end();
  return true;
};
