// The application `orders` with one of its databases, on a lab of its own.
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');
const { lab, succeeded } = require('../lab');

const APPLICATIONS = path.resolve(__dirname, '../..');
const SITE = '10.66.0.11';
const WAIT_TIMEOUT_MS = 180_000;

const ALEMBIC = { FRAMEWORK: 'sqlalchemy', MIGRATE: 'alembic upgrade head' };
const DATABASES = {
  alembic: { files: 'postgres.yaml:migration.yaml', variables: { ...ALEMBIC, DATABASE_URL: 'postgresql+psycopg2://postgres@db' } },
  django: { files: 'postgres.yaml:migration.yaml', variables: { FRAMEWORK: 'django', MIGRATE: 'django migrate --settings settings' } },
  mariadb: { files: 'mariadb.yaml:migration.yaml', variables: { ...ALEMBIC, DATABASE_URL: 'mariadb+pymysql://root@db/shop' } },
  'at-start': {
    files: 'postgres.yaml:at-start.yaml',
    variables: { ...ALEMBIC, DATABASE_URL: 'postgresql+psycopg2://postgres@db' },
    // Only a rollback restarts the service that migrates.
    ways: ['rollback'],
  },
  redis: { files: 'redis.yaml', variables: { FRAMEWORK: 'redis' } },
};

class Shop {
  /** `files` has the directories from tests/setup. `log` gets all commands and their output. */
  constructor(cell, files, log) {
    this.cell = cell;
    this.files = files;
    this.log = log;
    this.release = 1;
    this.fault = 'none';
    fs.writeFileSync(log, '');

    /** A directory that all nodes share, and that outlives the lab. */
    this.storage = fs.mkdtempSync(path.join(os.tmpdir(), 'cell'));
    this.directory = `${this.storage}/shop`;
    fs.cpSync(`${APPLICATIONS}/orders`, this.directory, { recursive: true });

    // The mounts stand in for the layers of the images.
    const cache = path.dirname(files.application);
    const volumes = [`${files.databases}/usr:/usr:ro`, `${cache}:${cache}:ro`];
    const services = { app: { volumes }, db: { volumes } };
    if (DATABASES[cell.database].files.includes('migration.yaml')) services.migrate = { volumes };
    /** What is merged into the compose files. */
    this.additions = { services };
  }

  /** Starts the lab, deploys release 1, and writes 10 orders. */
  async open({ workers = 0 } = {}) {
    succeeded(await this.lab('up', '--managers', '1', '--workers', `${workers}`, ...(workers === 0 ? ['--no-cluster'] : [])));

    for (const release of [1, 2]) {
      for (const name of ['shop', 'database']) {
        const image = `${name}:${release}`;
        const product = `ENV PRODUCT=${this.files.products?.[release - 1] ?? 'none'}`;
        succeeded(await this.run(`${APPLICATIONS}/import-image`, 'minictl', image, `${this.files.application}/${release}`, product));
        await this.mini(`push --cluster ${image}`);
      }
    }

    succeeded(await this.up());
    await this.addOrders(10);
  }

  /** Deploys release 2, and writes 5 more orders. */
  async upgrade() {
    this.release = 2;
    succeeded(await this.up());
    await this.addOrders(5);
    await this.expectPage('release 2, 15 orders');
  }

  up() {
    fs.writeFileSync(`${this.directory}/additions.yaml`, JSON.stringify(this.additions));
    return this.tryMini('up -d --wait');
  }

  async addOrders(count) {
    for (let order = 0; order < count; order++) await this.request('POST');
  }

  /** Asks the application once: mini has said that it works. */
  async expectPage(expected) {
    const page = await this.request('GET');
    if (page !== expected) throw new Error(`the site shows "${page}", and not "${expected}"`);
  }

  async request(method) {
    return succeeded(await this.run('curl', '-fsSk', '-m', '60', '-X', method, `https://${SITE}/`)).output;
  }

  /** Repeats a command of minictl until its output matches, and returns the match. */
  async waitFor(line, pattern) {
    for (const deadline = Date.now() + WAIT_TIMEOUT_MS; Date.now() < deadline; await sleep(1000)) {
      const match = (await this.tryMini(line)).output.match(pattern);
      if (match) return match;
    }
    throw new Error(`\`${line}\` never showed ${pattern}`);
  }

  async mini(line) {
    return succeeded(await this.tryMini(line)).output;
  }

  tryMini(line) {
    return this.run('minictl', ...line.split(' '));
  }

  /** Runs a command on the first node. */
  run(...command) {
    return this.lab('exec', 'node1', '--', ...command);
  }

  lab(verb, ...words) {
    const database = DATABASES[this.cell.database];
    const variables = {
      ...database.variables,
      COMPOSE_FILE: `compose.yaml:${database.files}:additions.yaml`,
      RELEASE: this.release,
      FAULT: this.fault,
      SITE,
    };
    return lab({ name: `cell${this.cell.number}`, directory: this.directory, log: this.log, variables }, verb, ...words);
  }
}

module.exports = { DATABASES, Shop };
