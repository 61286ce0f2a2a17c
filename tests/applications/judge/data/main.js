// Crosses databases with every way back, and prints the table. Start it with `../../run data`.
const fs = require('node:fs');
const os = require('node:os');
const { choose, runCommand, setUp } = require('../command');
const { DATABASES, Shop } = require('./shop');
const { WAYS } = require('./ways');

const { JOBS, RESULTS } = process.env;

async function main(words) {
  const jobs = Number(JOBS || 2 * os.cpus().length);
  if (!(jobs >= 1)) throw new Error(`JOBS must be a number of cells, not "${JOBS}"`);

  const cells = select(words.filter((word) => word !== '--set-up'));
  const files = { application: setUp('application', 'orders'), databases: setUp('databases') };
  if (cells.some((cell) => cell.database === 'redis')) {
    files.products = [`${setUp('conda', 'redis-server', '7.2.11')}/bin/redis`, `${setUp('conda', 'valkey-server', '9.1.0')}/bin/valkey`];
  }
  if (words.includes('--set-up')) return 0;

  fs.mkdirSync(RESULTS, { recursive: true });
  const queue = [...cells];
  await Promise.all(Array.from({ length: jobs }, async () => {
    for (let cell = queue.shift(); cell; cell = queue.shift()) await runCell(cell, files);
  }));

  const table = ['| database | way back | result |', '|---|---|---|', ...cells.map(line)].join('\n');
  fs.writeFileSync(`${RESULTS}/data.md`, `${table}\n`);
  const failed = cells.filter((cell) => cell.error).length;
  console.log(`${table}\n${failed} of ${cells.length} cells failed. The logs are in ${RESULTS}`);
  return failed > 0 ? 1 : 0;
}

/** Returns the chosen cells. Words of one sort are alternatives; a sort without a word is not narrowed. */
function select(words) {
  const [databases, ways] = choose([Object.keys(DATABASES), Object.keys(WAYS)], words);
  const cells = [];
  for (const database of databases) {
    for (const way of ways) {
      const exists = DATABASES[database].ways?.includes(way) ?? true;
      if (exists) cells.push({ database, way, number: cells.length + 1 });
    }
  }
  if (cells.length === 0) throw new Error(`no cell exists for "${words.join(' ')}"`);
  return cells;
}

async function runCell(cell, files) {
  const shop = new Shop(cell, files, `${RESULTS}/data-${cell.database}-${cell.way}.log`);
  try {
    await WAYS[cell.way](shop);
    cell.page = await shop.request('GET');
    await shop.addOrders(1);
  } catch (error) {
    cell.error = error.message.split('\n')[0] || 'a command has failed';
    await shop.run('sh', '-c', 'for verb in "ps -a" history "logs --tail 15"; do timeout 20 minictl compose $verb; done; minictl volume ls');
  }

  console.error(line(cell));
  await shop.lab('down');
}

function line({ database, way, page, error }) {
  return `| ${database} | ${way} | ${error ? `FAILED: ${error}` : page} |`;
}

runCommand(main);
