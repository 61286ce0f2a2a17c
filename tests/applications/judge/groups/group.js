// A database that replicates by itself, with its client, on a lab of its own.
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');
const { lab, succeeded } = require('../lab');

const REPOSITORY = path.resolve(__dirname, '../../../..');
const NODES = ['node1', 'node2', 'node3'];
const WAIT_TIMEOUT_MS = 120_000;
const CRASHING_RELEASE = 3;

// `images` has the image of each set of three members, by the prefix of their names.
const SOFTWARE = {
  etcd: { images: { db: 'etcd' } },
  galera: { images: { db: 'galera' } },
  'valkey-cluster': { images: { db: 'valkey' }, isAsynchronous: true, needsAllMembers: true },
  sentinel: {
    images: { db: 'valkey', sentinel: 'valkey' },
    files: { services: 'services.yaml:sentinel-services.yaml', slots: 'slots.yaml:sentinel-slots.yaml' },
    isAsynchronous: true,
  },
  patroni: { images: { db: 'patroni', etcd: 'etcd' }, files: { services: 'patroni-services.yaml', slots: 'compose.yaml' } },
};

const CREATE_CERTIFICATES = `
  mkdir tls; cd tls
  create() { openssl req -x509 -newkey ed25519 -noenc -subj /CN=$1 -keyout $1.key -out $1.crt $2; }
  create ca
  for member in db1 db2 db3; do create $member "-CA ca.crt -CAkey ca.key -addext subjectAltName=DNS:$member"; done`;

class Group {
  /** The form `project` has the files of `services`. `systems` has the directory of each image. */
  constructor({ software, form }, systems, log) {
    this.software = software;
    this.traits = SOFTWARE[software];
    this.form = form;
    this.systems = systems;
    this.log = log;
    this.release = 1;
    this.lostWrites = 0;
    /** The node whose client writes. Commands run there too, so no action touches it. */
    this.home = 'node1';

    this.notes = fs.mkdtempSync(path.join(os.tmpdir(), 'cell'));
    this.directory = `${this.notes}/pg`;
    fs.cpSync(`${REPOSITORY}/tests/applications/groups`, this.directory, { recursive: true });
    fs.cpSync(`${REPOSITORY}/examples/postgres-ha`, this.directory, { recursive: true });
    fs.writeFileSync(`${this.notes}/writer`, '');
  }

  /** Starts the lab, deploys release 1, and lets the client write. */
  async open() {
    const size = this.form === 'project' ? ['--managers', '1', '--no-cluster'] : ['--managers', '3'];
    succeeded(await this.lab('up', '--workers', '0', ...size));
    if (this.software === 'etcd') succeeded(await this.shell(CREATE_CERTIFICATES));
    for (const image of new Set(Object.values(this.traits.images))) await this.importImage(image, 1);

    succeeded(await this.deploy(1));
    await this.eventually(() => this.askClient('create'));
    await this.leader();
    this.moveClientTo(this.home);
    await this.nextWrite();
  }

  async importImage(name, release) {
    const image = `${name}:${release}`;
    const fault = release === CRASHING_RELEASE ? 'crashes' : 'none';
    const changes = ['ENTRYPOINT ["/entrypoint"]', `ENV RELEASE=${release} FAULT=${fault}`];
    if (name === 'patroni') changes.push('USER postgres');

    const options = changes.map((change) => `--change '${change}'`).join(' ');
    succeeded(await this.mini(`import ${options} ${this.systems[name]}/image.tar ${image}`));
    if (this.form !== 'project') succeeded(await this.mini(`push --cluster ${image}`));
  }

  /** Deploys a release of the database's image. Patroni's etcd and the client keep release 1. */
  deploy(release) {
    const { images } = this.traits;
    const registry = this.form === 'project' ? '' : 'cluster.local/';
    // The mount stands in for the largest layer of the image.
    const describe = (service, image, tag) =>
      `  ${service}: {build: !reset null, image: "${registry}${image}:${tag}", volumes: ["${this.systems[image]}/usr:/usr:ro"]}`;

    const lines = ['services:', describe('client', images.db, 1)];
    for (const [prefix, image] of Object.entries(images)) {
      const services = this.form === 'slots' ? [prefix] : [1, 2, 3].map((number) => `${prefix}${number}`);
      for (const service of services) lines.push(describe(service, image, image === images.db ? release : 1));
    }
    fs.writeFileSync(`${this.directory}/images.yaml`, lines.join('\n'));
    return this.mini(`up -d --wait ${this.form === 'project' ? '--local' : ''}`);
  }

  /** Returns the name, the node and the image of each member that should run. */
  async members() {
    const { output } = succeeded(await this.mini("stack ps pg -f desired-state=running --format '{{.Name}} {{.Node}} {{.Image}}'"));
    const tasks = output.matchAll(/^pg\/(?<prefix>db|etcd|sentinel)\.?(?<number>\d)\S* (?<node>\S*) (?<image>\S+)$/gm);
    return tasks.map(({ groups: task }) => ({ ...task, name: `${task.prefix}${task.number}` })).toArray();
  }

  /** Waits until the group is whole by its own view, and returns the name of its leader. */
  leader() {
    return this.eventually(() => this.askClient('leader'));
  }

  moveClientTo(node) {
    this.home = node;
    fs.writeFileSync(`${this.notes}/writer`, node);
  }

  /** Returns the number of each write that was acknowledged, and the time of that. */
  acknowledgedWrites() {
    const lines = fs.readFileSync(`${this.notes}/acknowledged`, 'utf8').matchAll(/(\d+) (\d+)\n/g);
    return lines.map(([, number, time]) => ({ number, time: Number(time) })).toArray();
  }

  nextWrite() {
    const now = Date.now();
    return this.eventually(() => {
      if (!(this.acknowledgedWrites().at(-1)?.time > now)) throw new Error("the client can't write");
    });
  }

  async storedNumbers() {
    await this.askClient('read');
    return new Set(fs.readFileSync(`${this.notes}/stored`, 'utf8').split('\n'));
  }

  async askClient(verb) {
    return succeeded(await this.mini(`exec $(minictl ps -q -f name=client) python3 /client/main.py ${verb}`)).output.trim();
  }

  /** Repeats an attempt until it returns. At the timeout, it throws the last error. */
  async eventually(attempt) {
    for (const deadline = Date.now() + WAIT_TIMEOUT_MS; ; await sleep(1000)) {
      try {
        return await attempt();
      } catch (error) {
        if (Date.now() > deadline) throw error;
      }
    }
  }

  mini(line, node) {
    return this.shell(`minictl ${line}`, node);
  }

  shell(script, node = this.home) {
    return this.lab('exec', node, '--', 'sh', '-ec', script);
  }

  lab(verb, ...words) {
    const form = this.form === 'project' ? 'services' : this.form;
    const variables = {
      COMPOSE_FILE: `${this.traits.files?.[form] ?? `${form}.yaml`}:client.yaml:images.yaml`,
      SOFTWARE: this.software,
      NOTES: this.notes,
      CLIENT_HOSTNAME: this.form === 'project' ? 'node1' : '{{.Node.Hostname}}',
      POSTGRES_PASSWORD: 'only-for-this-test',
      REPLICATION_PASSWORD: 'only-for-its-standbys',
    };
    return lab({ name: `${this.software}-${this.form}`, directory: this.directory, log: this.log, variables }, verb, ...words);
  }
}

module.exports = { CRASHING_RELEASE, Group, NODES, SOFTWARE };
