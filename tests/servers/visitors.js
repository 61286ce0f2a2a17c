// Visits https://shop.internal at one address until SIGTERM, and prints "FAILED TOTAL". Each failure goes to the file LOG.
//
//   node visitors.js ADDRESS LOG
const dns = require('node:dns');
const { Visitors } = require('../applications/judge/visitors');

const [address, log] = process.argv.slice(2);
const visitors = new Visitors({ site: 'shop.internal', log });
visitors.agent.options.lookup = (_, options, done) => dns.lookup(address, options, done);

process.on('SIGTERM', async () => {
  const { gets, posts } = await visitors.leave();
  console.log(visitors.failures(), gets.total + posts.total);
});
visitors.get(100);
visitors.post();
setTimeout(() => console.log('visiting'), 1500);
