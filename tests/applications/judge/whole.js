// Releases the application `tiers` while a visitor asks for page after page, and prints the table. Start it with `../run whole`.
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { runCommand, setUp } = require('./command');
const { lab, succeeded } = require('./lab');

const { RESULTS } = process.env;
const APPLICATIONS = path.resolve(__dirname, '..');
const SITE = '10.66.0.11';
const UNDONE = 3;
const GOOD = { WEB_APPLICATION: 'web', WORKER_MODULE: 'tiers' };

// The cells of a row run in this order. `seen` has the releases that the visitor may get, one after the other.
const CELLS = [
  { name: 'update', release: 2, code: 0, seen: /^1 2$/ },
  { name: 'last-service-fails', release: 3, faults: { WORKER_MODULE: 'missing' }, code: UNDONE, seen: /^2( 3 2)?$/ },
  { name: 'rollback', command: 'rollback --to 1', release: 1, code: 0, seen: /^2 1$/ },
  { name: 'bad-rename', site: 'front', release: 2, faults: { WEB_APPLICATION: 'without_routes' }, code: UNDONE, seen: /^1$/ },
  { name: 'rename', site: 'www', release: 2, code: 0, seen: /^1 2$/ },
];

class Tiers {
  constructor(nodes, files) {
    this.nodes = nodes;
    this.files = files;
    this.log = `${RESULTS}/whole-${nodes}.log`;
    this.directory = path.join(fs.mkdtempSync(path.join(os.tmpdir(), 'cell')), 'tiers');
    fs.writeFileSync(this.log, '');
    fs.cpSync(`${APPLICATIONS}/tiers`, this.directory, { recursive: true });
  }

  /** Starts the lab, and deploys release 1. */
  async open() {
    this.describe({ release: 1 });
    succeeded(await this.lab('up', '--managers', '1', '--workers', `${this.nodes - 1}`));
    for (const release of [1, 2, 3]) {
      const image = `tiers:${release}`;
      succeeded(await this.run(`${APPLICATIONS}/import-image`, 'minictl', image, `${this.files.application}/1`, `ENV RELEASE=${release}`));
      succeeded(await this.mini(`push --cluster ${image}`));
    }
    succeeded(await this.mini('up -d --wait'));
    this.deployed = { release: 1 };
  }

  /** Writes the files of a cell. */
  describe({ release, site = 'web', faults = {} }) {
    const file = fs.readFileSync(`${APPLICATIONS}/tiers/compose.yaml`, 'utf8');
    fs.writeFileSync(`${this.directory}/compose.yaml`, file.replace('  web:', `  ${site}:`).replace('[web]', `[${site}]`));
    const mounts = { SYSTEM: `${this.files.databases}/usr`, CACHE: path.dirname(this.files.application) };
    this.variables = { ...GOOD, ...faults, ...mounts, RELEASE: release, SITE };
  }

  /** Returns the result of a cell for the table, or throws an error that says which bar it has missed. */
  async judge(cell) {
    this.describe(cell);
    const { code, pages } = await this.visitDuring(cell.command ?? 'up -d --wait');
    if (code === 0) this.deployed = cell;

    const wrong = pages.filter((page) => !/^web (\d), api \1$/.test(page));
    if (wrong.length > 0) throw new Error(`${wrong.length} of ${pages.length} pages are wrong, such as "${wrong[0]}"`);
    const seen = pages.map((page) => page.at(-1)).filter((release, index, all) => release !== all[index - 1]).join(' ');
    if (!cell.seen.test(seen)) throw new Error(`the visitor has got the releases ${seen}`);
    if (code !== cell.code) throw new Error(`the exit code is ${code}`);

    this.describe(this.deployed);
    if ((await this.mini('plan')).code !== 0) throw new Error('the files that have worked last plan a change');
    return `exit code ${code}; ${pages.length} pages, from the releases ${seen}`;
  }

  /** Runs a command of minictl. Returns its exit code, and the pages from just before it until just after it. */
  async visitDuring(line) {
    const script = `
      page() { curl -fsSk -m 60 https://${SITE}/ 2>&1 | tr -d '\\n'; echo; }
      page >../pages; touch ../visiting
      while [ -e ../visiting ]; do page; sleep 0.05; done >>../pages &
      minictl ${line}; code=$?
      rm ../visiting; wait; page >>../pages; exit $code`;
    const { code } = await this.run('sh', '-c', script);
    return { code, pages: fs.readFileSync(`${this.directory}/../pages`, 'utf8').slice(0, -1).split('\n') };
  }

  mini(line) {
    return this.run('minictl', ...line.split(' '));
  }

  run(...command) {
    return this.lab('exec', 'node1', '--', ...command);
  }

  lab(verb, ...words) {
    return lab({ name: `whole${this.nodes}`, directory: this.directory, log: this.log, variables: this.variables }, verb, ...words);
  }
}

/** Returns the lines of the table for a cluster with this many nodes. */
async function runRow(nodes, files) {
  const tiers = new Tiers(nodes, files);
  const lines = [];
  try {
    await tiers.open();
    for (const cell of CELLS) {
      const result = await tiers.judge(cell).catch((error) => `FAILED: ${error.message}`);
      lines.push(`| ${nodes} | ${cell.name} | ${result} |`);
      console.error(lines.at(-1));
    }
  } finally {
    await tiers.lab('down');
  }
  return lines;
}

async function main(words) {
  const unknown = words.find((word) => word !== '--set-up');
  if (unknown) throw new Error(`the cells of "whole" build on each other, so "${unknown}" can't choose among them`);
  const files = { application: setUp('application', 'orders'), databases: setUp('databases') };
  if (words.includes('--set-up')) return 0;

  fs.mkdirSync(RESULTS, { recursive: true });
  const lines = (await Promise.all([1, 3].map((nodes) => runRow(nodes, files)))).flat();
  const table = ['| nodes | action | result |', '|---|---|---|', ...lines].join('\n');
  fs.writeFileSync(`${RESULTS}/whole.md`, `${table}\n`);

  const failed = lines.filter((line) => line.includes('FAILED')).length;
  console.log(`${table}\n${failed} of ${lines.length} cells failed. The logs are in ${RESULTS}`);
  return failed > 0 ? 1 : 0;
}

runCommand(main);
