// One application on a lab of its own, as a stack on one server or two, or in Docker Swarm.
const { execFileSync } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const os = require('node:os');
const path = require('node:path');
const { json } = require('node:stream/consumers');
const { lab, succeeded } = require('./lab');

const APPLICATIONS = path.dirname(__dirname);

const judgeAddress = (row) => `10.66.${row.number}.250`;
const ip = (line) => execFileSync('ip', line.split(' '));

/** Creates the bridge to all labs. Chromium drops its requests when an address appears, so this comes before it. */
function createBridge(rows) {
  const noIpv6 = '/proc/sys/net/ipv6/conf/default/disable_ipv6';
  if (fs.existsSync(noIpv6)) fs.writeFileSync(noIpv6, '1');
  ip('link add visitors address 02:00:00:00:00:01 up type bridge');
  for (const row of rows) ip(`address add ${judgeAddress(row)}/24 dev visitors`);
}

class Deployment {
  /** `files` is the directory from tests/setup/application. */
  constructor(row, files) {
    this.row = row;
    this.files = files;
    this.site = `10.66.${row.number}.11`;
    this.directory = fs.mkdtempSync(path.join(os.tmpdir(), 'row'));
    this.compose = ['minictl', 'compose', '-p', 'shop'];
    this.release = 1;
    this.fault = 'none';
    /** The file that gets all commands and their output. */
    this.log = undefined;
    /** Where the application reports its jobs. */
    this.webhook = '';
    /** The texts of the problems that mini has sent as alerts. */
    this.alarms = [];
  }

  async start() {
    const { application, kind, number } = this.row;
    fs.cpSync(path.join(APPLICATIONS, application.name), this.directory, { recursive: true });
    const hosts = kind === 'stack' ? ['--workers', '1'] : ['--workers', '0', '--no-cluster'];
    succeeded(await this.lab('up', '--subnet', `10.66.${number}.0/24`, '--managers', '1', ...hosts));
    const cable = `ip link add judge master $(ip -br link show type bridge | cut -d" " -f1) up type veth peer name row${number} netns ${process.pid}`;
    succeeded(await this.lab('exec', 'switch', '--', 'sh', '-c', cable));
    ip(`link set row${number} master visitors up`);
    if (kind === 'swarm') succeeded(await this.run(`${APPLICATIONS}/start-swarm`, this.site));

    for (const release of [1, 2]) await this.importImage(`shop:${release}`, release, `STOPSIGNAL ${application.stopSignal ?? 'SIGTERM'}`);
    if (application.isBehindNginx) await this.importImage('nginx', 1, 'CMD ["nginx"]', 'STOPSIGNAL SIGQUIT');
    if (application.hasJobs) await this.importImage('redis', 1, 'CMD ["redis-server", "--protected-mode", "no", "--dir", "/tmp"]');
    if (kind !== 'swarm') await this.receiveAlerts();
  }

  async receiveAlerts() {
    const server = http.createServer(async (request, response) => {
      const { alerts } = await json(request);
      this.alarms.push(...alerts.filter((alert) => alert.status !== 'resolved').map((alert) => alert.text));
      response.end();
    });
    const address = judgeAddress(this.row);
    await once(server.listen(0, address).unref(), 'listening');
    succeeded(await this.run('minictl', 'alert', 'set', '--webhook', `http://${address}:${server.address().port}`));
  }

  async importImage(name, release, ...instructions) {
    const isSwarm = this.row.kind === 'swarm';
    const engine = isSwarm ? 'docker' : 'minictl';
    const localName = isSwarm ? `cluster.local/${name}` : name;
    succeeded(await this.run(`${APPLICATIONS}/import-image`, engine, localName, `${this.files}/${release}`, ...instructions));
    if (!isSwarm) succeeded(await this.run('minictl', 'push', '--cluster', name));
  }

  /** Deploys the current release. `keys` are added to the service `app`. */
  up(keys = {}) {
    const services = this.additions();
    Object.assign(services.app, keys);
    fs.writeFileSync(`${this.directory}/compose.override.yaml`, JSON.stringify({ services }));
    if (this.row.kind !== 'swarm') return this.run(...this.compose, 'up', '-d', '--wait');
    return this.run(...'docker stack deploy --detach=false --resolve-image never -c compose.yaml -c compose.override.yaml shop'.split(' '));
  }

  /** Returns what is merged into the compose file: the mounts that stand in for layers, and the health check. */
  additions() {
    const { application, check, kind } = this.row;
    const cache = path.dirname(this.files);
    const volumes = [`${fs.realpathSync(`${this.files}/usr`)}:/usr:ro`, `${cache}:${cache}:ro`];
    const app = { volumes };
    if (check === 'check') {
      app.healthcheck = { test: application.check, interval: '5s', timeout: '5s', start_period: '20s', start_interval: '2s' };
    }

    const services = { app };
    if (application.isBehindNginx) services.web = { volumes };
    if (application.hasJobs) Object.assign(services, { beat: { ...app }, queue: { volumes } });
    if (kind === 'swarm') {
      // Swarm has no HTTPS, so Caddy stands in front. It finds tasks by DNS, which needs no IPVS in the kernel.
      app.deploy = { endpoint_mode: 'dnsrr', update_config: check === 'check' ? { order: 'start-first' } : {} };
      services.proxy = {
        image: 'cluster.local/shop:1',
        command: [process.env.CADDY, 'run', '--config', '/etc/Caddyfile'],
        environment: ['SITE'],
        volumes: [...volumes, `${APPLICATIONS}/Caddyfile:/etc/Caddyfile:ro`],
        ports: [{ published: 443, target: 443, mode: 'host' }],
        deploy: { endpoint_mode: 'dnsrr' },
      };
    }
    return services;
  }

  /** Returns the node of each running task of `app` in a stack. */
  async nodes() {
    const listed = succeeded(await this.run('minictl', 'service', 'ps', '--format', '{{.Node}} {{.CurrentState}}', 'shop/app'));
    return (listed.output.match(/^node\d(?= Running)/gm) ?? []).sort();
  }

  /** Runs a command on the first node. */
  run(...command) {
    return this.lab('exec', 'node1', '--', ...command);
  }

  lab(verb, ...words) {
    const variables = { RELEASE: this.release, FAULT: this.fault, SITE: this.site, WEBHOOK: this.webhook };
    return lab({ name: `row${this.row.number}`, directory: this.directory, log: this.log, variables }, verb, ...words);
  }
}

module.exports = { Deployment, createBridge, judgeAddress };
