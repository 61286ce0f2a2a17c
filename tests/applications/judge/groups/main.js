// Changes databases that replicate by themselves while a client writes, and prints the table.
// Start it with `../../run groups`.
const fs = require('node:fs');
const os = require('node:os');
const { choose, runCommand, setUp } = require('../command');
const { ACTIONS } = require('./actions');
const { Group, SOFTWARE } = require('./group');

const { JOBS, RESULTS } = process.env;
const COLUMNS = ['software', 'form', 'action', 'exit code', 'whole', 'acknowledged', 'lost', 'longest pause', 'duration', 'result'];

const LOG_STATE = `
  set +e; minictl node ls; minictl stack ps --no-trunc pg; minictl doctor
  timeout 20 minictl compose logs -t --tail 300; tail -n 100 $MINI_LAB_ROOT/*/node?/minid.log`;

async function main(words) {
  const jobs = Number(JOBS || os.cpus().length);
  if (!(jobs >= 1)) throw new Error(`JOBS must be a number of rows, not "${JOBS}"`);

  const rows = select(words.filter((word) => word !== '--set-up'));
  const images = new Set(rows.flatMap((row) => Object.values(SOFTWARE[row.software].images)));
  const systems = Object.fromEntries(images.values().map((image) => [image, setUp('group', image)]));
  if (words.includes('--set-up')) return 0;

  fs.mkdirSync(RESULTS, { recursive: true });
  const queue = [...rows];
  await Promise.all(Array.from({ length: jobs }, async () => {
    for (let row = queue.shift(); row; row = queue.shift()) await runRow(row, systems);
  }));

  const cells = rows.flatMap((row) => row.cells);
  comparePausesOfEtcd(cells);
  const table = [`| ${COLUMNS.join(' | ')} |`, `${'|---'.repeat(COLUMNS.length)}|`, ...cells.map(line)].join('\n');
  fs.writeFileSync(`${RESULTS}/groups.md`, `${table}\n`);
  const failed = cells.filter((cell) => cell.misses.length > 0).length;
  console.log(`${table}\n${failed} of ${cells.length} cells failed. The logs are in ${RESULTS}`);
  return failed > 0 ? 1 : 0;
}

/** Returns the rows with the chosen cells. `by-hand` has a row of its own, whatever the form. */
function select(words) {
  const [products, forms, actions] = choose([Object.keys(SOFTWARE), ['services', 'slots'], Object.keys(ACTIONS)], words);
  const rows = [];
  for (const software of products) {
    for (const form of ['project', ...forms]) {
      const ofRow = actions.filter((action) => (action === 'by-hand') === (form === 'project'));
      const cells = ofRow.map((action) => ({ software, form, action, misses: [] }));
      if (cells.length > 0) rows.push({ software, form, cells });
    }
  }
  return rows;
}

/** Runs the cells of a row on one lab. After a failure, the next cell gets a new lab. */
async function runRow(row, systems) {
  const log = `${RESULTS}/groups-${row.software}-${row.form}.log`;
  fs.writeFileSync(log, '');

  let group;
  let failureOfDeployment;
  for (const cell of row.cells) {
    fs.appendFileSync(log, `# ${cell.action}\n`);
    if (!group && !failureOfDeployment) {
      group = new Group(row, systems, log);
      await group.open().catch((error) => (failureOfDeployment = `the first deployment: ${error.message}`));
    }
    if (failureOfDeployment) cell.misses.push(failureOfDeployment);
    else await judge(cell, group).catch((error) => cell.misses.push(error.message));
    console.error(line(cell));

    if (group && cell.misses.length > 0) {
      await group.shell(LOG_STATE);
      await group.lab('down');
      group = undefined;
    }
  }
  await group?.lab('down');
}

/** Runs the action of a cell, and adds its numbers and the bars that it has missed to the cell. */
async function judge(cell, group) {
  const action = ACTIONS[cell.action];
  const noteMiss = (error) => void cell.misses.push(error.message);
  await action.prepare?.(group);
  await group.leader();
  await group.nextWrite();

  const firstWrite = group.acknowledgedWrites().length - 1;
  const began = Date.now();
  const result = await action.run(group).catch(noteMiss);
  cell.duration = Date.now() - began;
  cell.code = result?.code;
  if (cell.code !== undefined && (cell.code !== 0) !== Boolean(action.mustFail)) cell.misses.push(`the exit code is ${cell.code}`);

  if (group.form !== 'project') await group.eventually(() => checkMembers(group)).catch(noteMiss);
  cell.isWhole = Boolean(await group.leader().catch(noteMiss));
  if (cell.isWhole) await group.nextWrite().catch(noteMiss);

  const writes = group.acknowledgedWrites();
  const times = [...writes.slice(firstWrite).map((write) => write.time), Date.now()];
  cell.acknowledged = writes.length - firstWrite;
  cell.pause = Math.max(...times.slice(1).map((time, index) => time - times[index]));

  // An action can also lose the writes of earlier cells.
  const stored = await group.storedNumbers();
  cell.lost = writes.filter((write) => !stored.has(write.number)).length - group.lostWrites;
  group.lostWrites += cell.lost;
  if (cell.lost > 0 && !group.traits.isAsynchronous) cell.misses.push('acknowledged writes are lost');
}

/** Throws an error unless the members of each set are apart, and have the expected release. */
async function checkMembers(group) {
  const members = await group.members();
  for (const prefix of Object.keys(group.traits.images)) {
    const nodes = members.filter((member) => member.prefix === prefix).map((member) => member.node);
    if (new Set(nodes).size < 3) throw new Error(`the members "${prefix}" are on ${nodes.join(', ')}`);
  }

  const stale = members.find((member) => member.prefix === 'db' && !member.image.includes(`:${group.release}`));
  if (stale) throw new Error(`${stale.name} runs ${stale.image}`);
}

function comparePausesOfEtcd(cells) {
  const ofEtcd = cells.filter((cell) => cell.software === 'etcd');
  const reference = ofEtcd.find((cell) => cell.action === 'by-hand');
  if (!reference) return;

  for (const cell of ofEtcd.filter(({ action }) => action === 'update')) {
    if (cell.pause > 1.5 * reference.pause) cell.misses.push('the pause is more than 1.5 times that by hand');
  }
}

function line(cell) {
  const seconds = (milliseconds) => milliseconds && `${(milliseconds / 1000).toFixed(1)} s`;
  const whole = { true: 'yes', false: 'no' }[cell.isWhole];
  const result = cell.misses.length > 0 ? `FAILED: ${cell.misses.join('; ').slice(0, 200)}` : 'passed';
  const numbers = [cell.code, whole, cell.acknowledged, cell.lost, seconds(cell.pause), seconds(cell.duration)];
  return `| ${[cell.software, cell.form, cell.action, ...numbers.map((number) => number ?? '-'), result].join(' | ')} |`;
}

runCommand(main);
