// Runs the chosen rows, JOBS at a time, and prints their table. Start it with ../run.
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const os = require('node:os');
const { setTimeout: sleep } = require('node:timers/promises');
const { chromium } = require('playwright-core');
const { Cells } = require('./cells');
const { Deployment, createBridge, judgeAddress } = require('./deployment');
const { Jobs } = require('./jobs');
const { STALL, select, whyAbsent } = require('./matrix');
const { line, missedBars, table } = require('./verdict');

const { ENGINE, JOBS, RESULTS } = process.env;
const results = [];

async function main(words) {
  if (ENGINE && ENGINE !== 'swarm') throw new Error(`ENGINE can only be "swarm", not "${ENGINE}"`);
  // Rows mostly wait. With more of them, the daemons leave the applications no processor time.
  const jobs = Number(JOBS || 2 * os.cpus().length);
  if (!(jobs >= 1)) throw new Error(`JOBS must be a number of rows, not "${JOBS}"`);

  const rows = select(ENGINE, words.filter((word) => word !== '--set-up'));
  const files = new Map(rows.map((row) => [row, setUp(row.application)]));
  if (words.includes('--set-up')) return 0;

  fs.mkdirSync(RESULTS, { recursive: true });
  createBridge(rows);
  // With RenderDocument, each load builds a new frame, which only costs processor time here.
  const args = ['--disable-features=RenderDocument', '--disable-gpu', '--no-proxy-server', '--ignore-certificate-errors'];
  const browser = await chromium.launch({ executablePath: '/usr/bin/chromium-headless-shell', args });
  const runAll = (queue) => Promise.all(Array.from(queue.slice(0, jobs).keys(), async (worker) => {
    // Starting is what takes the processors.
    await sleep(worker * 3000);
    for (let row = queue.shift(); row; row = queue.shift()) await runRow(new Deployment(row, files.get(row)), browser);
  }));
  await runAll(rows.filter((row) => row.application !== STALL));
  // These compare times, so they wait for a quiet machine.
  await runAll(rows.filter((row) => row.application === STALL));
  await browser.close();

  const missed = results.filter((cell) => missedBars(cell).length > 0).length;
  console.log(table(results));
  console.log(`${missed} of ${results.filter((cell) => !cell.absent).length} cells missed a bar. The logs are in ${RESULTS}`);
  return missed > 0 ? 1 : 0;
}

function setUp({ name, sources = name }) {
  return execFileSync(`${__dirname}/../../setup/application`, [sources], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim();
}

async function runRow(deployment, browser) {
  const { row } = deployment;
  const jobs = row.application.hasJobs ? new Jobs() : undefined;
  if (jobs) deployment.webhook = await jobs.listen(judgeAddress(row));
  const cells = new Cells(deployment, browser, jobs);

  let started;
  for (const action of row.actions) {
    const cell = { row, action, absent: whyAbsent(row, action) };
    if (!cell.absent) {
      const file = `${RESULTS}/${row.name}-${action.name}`;
      deployment.log = `${file}.log`;
      fs.writeFileSync(deployment.log, '');
      try {
        started ??= deployment.start();
        await started;
        cell.seen = await cells.run(action);
      } catch (error) {
        cell.error = error.message.split('\n')[0] || 'a command has failed';
      }

      const missed = missedBars(cell);
      fs.writeFileSync(`${file}.json`, JSON.stringify({ ...cell.seen, missed }, null, 2));
      console.error(line(cell));
      if (missed.length > 0) await deployment.run('sh', '-c', 'for verb in ps "logs --tail 20"; do timeout 20 minictl compose -p shop $verb; done');
    }
    results.push(cell);
    fs.writeFileSync(`${RESULTS}/table.md`, table(results));
  }
  await deployment.lab('down');
}

main(process.argv.slice(2)).then(
  (code) => process.stdout.write('', () => process.exit(code)),
  (error) => {
    console.error(`applications: ${error.message}`);
    process.exit(2);
  },
);
