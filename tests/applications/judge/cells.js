// Runs the cells of one row, one after the other, and reports what was seen. verdict.js judges that.
const { setTimeout: sleep } = require('node:timers/promises');
const { succeeded } = require('./lab');
const { Visitors, within } = require('./visitors');

const STALL_ROUNDS = 3;
/** How long an application may take to serve before an action, on a busy machine, and after it. */
const START_SECONDS = 120;
const SETTLE_SECONDS = 45;

/** Each returns the result of its command. */
const CHANGES = {
  update(deployment, keys) {
    switchRelease(deployment);
    return deployment.up(keys);
  },
  rollback(deployment) {
    switchRelease(deployment);
    return deployment.run(...deployment.compose, 'rollback');
  },
  canary: (deployment) => CHANGES.update(deployment, { deploy: { 'x-canary': { replicas: 1, for: '10s' } } }),
  restart: (deployment) => deployment.run(...deployment.compose, 'restart', 'app'),
  'scale-down': (deployment) => deployment.run(...deployment.compose, 'scale', 'app=1'),
  'scale-up': (deployment) => deployment.run(...deployment.compose, 'scale', 'app=2'),
  async drain(deployment) {
    const node = (await deployment.nodes()).at(-1);
    const result = await deployment.run('minictl', 'node', 'drain', node);
    succeeded(await deployment.run('minictl', 'node', 'update', '--availability', 'active', node));
    return result;
  },
  move: (deployment) => deployment.run('minictl', 'volume', 'move', 'shop_data'),
  async autoscale(deployment) {
    const reach = async (replicas, target) => {
      const result = succeeded(await deployment.up({ deploy: { 'x-autoscale': { min: 1, max: 2, cooldown: '5s', ...target } } }));
      const isReached = await within(180, async () => (await deployment.nodes()).length === replicas);
      if (!isReached) throw new Error(`it was not scaled to ${replicas}`);
      return result;
    };
    const down = await reach(1, { cpu: '90%' });
    // Only the requests of a site can call for more tasks without keeping a processor busy.
    const { isBehindNginx, hasJobs } = deployment.row.application;
    return isBehindNginx || hasJobs ? down : reach(2, { 'requests-per-second': 1 });
  },
};

/** The changes that undo another one. */
const FOLLOWS = { rollback: 'update', 'scale-up': 'scale-down' };

function switchRelease(deployment) {
  deployment.release = 3 - deployment.release;
}

class Cells {
  /** `jobs` is only there for an application that has no site. */
  constructor(deployment, browser, jobs) {
    Object.assign(this, { deployment, browser, jobs });
    this.isDeployed = false;
    /** The last action, if the application has worked after it. */
    this.previous = undefined;
  }

  async run(action) {
    await this.prepare(action);
    let seen;
    if (action.name === 'stream') seen = await this.measureStalls();
    else if (action.fault) seen = await this.deployBadRelease(action);
    else seen = await this.change(action);

    if (seen.serves) this.previous = action;
    return { ...seen, alarms: this.deployment.alarms.splice(0) };
  }

  /** Brings the application into the state in which an action begins. */
  async prepare(action) {
    const { deployment, previous } = this;
    const needed = FOLLOWS[action.name];
    this.previous = undefined;
    deployment.fault = 'none';
    if (needed && previous?.name === needed) return;

    // A site without visitors must never have had one, not even the judge.
    const isUnvisited = action.group === 'unvisited';
    if (!previous || isUnvisited) await this.deployAfresh();
    else if (previous.fault || ['canary', 'scale-down', 'autoscale'].includes(previous.name)) succeeded(await deployment.up());

    if (needed) succeeded(await CHANGES[needed](deployment));
    if (!isUnvisited && !(await this.serves(START_SECONDS))) throw new Error(`it doesn't work ${needed ? `after the ${needed}` : 'before the action'}`);
  }

  async deployAfresh() {
    const { deployment } = this;
    if (this.isDeployed) succeeded(await deployment.run(...deployment.compose, 'down'));
    this.isDeployed = true;
    this.jobs?.queued.splice(0);
    succeeded(await deployment.up());
  }

  async change(action) {
    const { takesPosts, hasStreams } = this.deployment.row.application;
    const visitors = new Visitors(this.deployment);
    if (!this.jobs) {
      await visitors.browse(this.browser);
      visitors.get(250);
    }
    if (takesPosts) visitors.post();
    if (takesPosts && action.name !== 'scale-up') {
      // One for each task.
      visitors.upload();
      visitors.upload();
    }
    if (hasStreams) {
      visitors.followEvents();
      visitors.followSocket();
    }
    return this.observe(visitors, () => CHANGES[action.name](this.deployment));
  }

  deployBadRelease(action) {
    const { deployment } = this;
    const visitors = new Visitors(deployment, 10_000);
    if (action.group === 'bad' && !this.jobs) {
      visitors.get(500);
      if (deployment.row.application.takesPosts) visitors.post();
    }
    deployment.fault = action.fault;
    // Afterwards, the good release is the one that must serve.
    return this.observe(visitors, () => CHANGES.update(deployment).finally(() => switchRelease(deployment)));
  }

  /** Returns the update with a stream that has the median stall, and the median stall without a stream. */
  async measureStalls() {
    const without = [];
    const withStream = [];
    for (let round = 0; round < STALL_ROUNDS; round++) {
      for (const results of [without, withStream]) {
        const visitors = new Visitors(this.deployment);
        visitors.get(50);
        if (results === withStream) visitors.followEvents();
        results.push(await this.observe(visitors, async () => succeeded(await CHANGES.update(this.deployment))));
      }
    }
    const median = (results) => results.sort((one, other) => one.stallMs - other.stallMs)[STALL_ROUNDS >> 1];
    return { ...median(withStream), stallWithoutStreamMs: median(without).stallMs };
  }

  /** Runs a command while the visitors are there. */
  async observe(visitors, command) {
    const seen = {};
    try {
      await sleep(2000);
      Object.assign(seen, await command());
      seen.failuresAtExit = visitors.failures();
      seen.serves = await this.serves(SETTLE_SECONDS);
      await sleep(2000);
    } finally {
      Object.assign(seen, await visitors.leave(), await this.jobs?.count());
    }
    return { ...seen, failures: visitors.failures() };
  }

  /** Returns whether the expected release, and no other, comes to serve. */
  async serves(seconds) {
    const { release } = this.deployment;
    if (this.jobs) return this.jobs.areDoneBy(release, seconds);

    const visitor = new Visitors(this.deployment, 5000);
    const serves = await within(seconds, async () => {
      const answers = await Promise.allSettled(Array.from({ length: 8 }, () => visitor.release()));
      return answers.every((answer) => answer.value === release);
    });
    await visitor.leave();
    return serves;
  }
}

module.exports = { Cells };
