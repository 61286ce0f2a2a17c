// The visitors of a site. They know nothing about mini, and retry nothing.
const fs = require('node:fs');
const https = require('node:https');
const { setTimeout: sleep } = require('node:timers/promises');

/** Longer than the ingress holds a request, so that a stall shows as a stall. */
const TIMEOUT_MS = 45_000;
/** Longer than the default drain time and grace period together. */
const UPLOAD_SECONDS = 30;
const UPLOAD_CHUNK = Buffer.alloc(16 << 10);

class Visitors {
  constructor(deployment, timeoutMs = TIMEOUT_MS) {
    this.deployment = deployment;
    this.timeoutMs = timeoutMs;
    this.agent = new https.Agent({ keepAlive: true, rejectUnauthorized: false });
    /** For each kind of visit, `failed` and `total`. */
    this.counts = {};
    this.stallMs = 0;
    this.isLeaving = false;
    this.visits = [];
    this.closers = [];
  }

  /** Lets all visits end, and returns what they saw. */
  async leave() {
    this.isLeaving = true;
    await Promise.all(this.visits);
    for (const close of this.closers) await close();
    this.agent.destroy();
    return structuredClone({ ...this.counts, stallMs: this.counts.gets && Math.round(this.stallMs) });
  }

  /** Returns how many requests and page loads have failed so far. */
  failures() {
    return ['pages', 'gets', 'posts', 'uploads'].reduce((sum, kind) => sum + (this.counts[kind]?.failed ?? 0), 0);
  }

  /** Returns the release that serves the first page. */
  async release() {
    const page = await this.request('GET', '/');
    return Number(page.match(/release (\d)/)[1]);
  }

  /** Asks for the first page. A stall lasts from a request until the next good answer to any request. */
  get(intervalMs) {
    let waitingSince;
    this.every(intervalMs, 'gets', async () => {
      waitingSince ??= performance.now();
      try {
        await this.release();
      } finally {
        if (waitingSince) this.stallMs = Math.max(this.stallMs, performance.now() - waitingSince);
      }
      waitingSince = undefined;
    });
  }

  /** Sends a POST of 5 s each second. */
  post() {
    this.every(1000, 'posts', async () => expect(await this.request('POST', '/order'), 'ordered'));
  }

  upload() {
    const size = UPLOAD_SECONDS * UPLOAD_CHUNK.length;
    const send = async (request) => {
      request.setHeader('content-length', size);
      for (let second = 0; second < UPLOAD_SECONDS && !request.destroyed; second++) {
        request.write(UPLOAD_CHUNK);
        await sleep(1000);
      }
      request.end();
    };
    this.visits.push(this.count('uploads', async () => expect(await this.request('POST', '/upload', send), String(size))));
  }

  /** Loads the page as a first visit, again and again. Its scripts must run, and each of its files must come. */
  async browse(browser) {
    const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width: 200, height: 100 } });
    this.closers.push(() => page.close());
    page.setDefaultTimeout(this.timeoutMs);
    const session = await page.context().newCDPSession(page);
    await session.send('Network.enable');
    await session.send('Network.setCacheDisabled', { cacheDisabled: true });

    let problem;
    const isFile = (request) => ['script', 'stylesheet'].includes(request.resourceType());
    page.on('requestfailed', (request) => {
      // The next navigation aborts what a broken page has left.
      const { errorText } = request.failure();
      if (isFile(request) && errorText !== 'net::ERR_ABORTED') problem ??= `${request.url()}: ${errorText}`;
    });
    page.on('response', (response) => {
      const type = response.headers()['content-type'];
      const isWrong = !response.ok() || (isFile(response.request()) && /html/.test(type));
      if (isWrong && !response.url().endsWith('/favicon.ico')) problem ??= `${response.url()}: ${response.status()} ${type}`;
    });

    const load = async () => {
      problem = undefined;
      await page.goto(`https://${this.deployment.site}/`);
      const deadline = performance.now() + this.timeoutMs;
      while (!problem && !(await page.evaluate('!!document.getElementById("loaded")'))) {
        if (performance.now() > deadline) problem = 'its scripts have not run';
        await sleep(200);
      }
      if (problem) throw new Error(problem);
    };
    await this.count('pages', load);
    this.visits.push(this.repeat('pages', load));
  }

  /** Keeps an event stream open. It must end with its last chunk, and open again. */
  followEvents() {
    this.repeat('streams', () => new Promise((resolve, reject) => {
      this.closers.push(resolve);
      this.request('GET', '/events').then(resolve, reject);
    }));
  }

  /** Keeps a WebSocket open. It must end with a close frame, and open again. */
  followSocket() {
    const WebSocket = require(`${this.deployment.files}/1/node_modules/ws`);
    this.repeat('streams', () => new Promise((resolve, reject) => {
      const socket = new WebSocket(`wss://${this.deployment.site}/socket`, { rejectUnauthorized: false });
      this.closers.push(resolve, () => socket.terminate());
      socket.on('error', reject);
      socket.on('close', (code) => (code === 1006 ? reject(new Error('a WebSocket ended with 1006')) : resolve()));
    }));
  }

  every(intervalMs, kind, visit) {
    const timer = setInterval(() => {
      if (this.isLeaving) clearInterval(timer);
      else this.visits.push(this.count(kind, visit));
    }, intervalMs);
  }

  async repeat(kind, visit) {
    while (!this.isLeaving) {
      await this.count(kind, visit);
      await sleep(500);
    }
  }

  async count(kind, visit) {
    this.counts[kind] ??= { failed: 0, total: 0 };
    this.counts[kind].total++;
    try {
      await visit();
    } catch (error) {
      this.counts[kind].failed++;
      fs.appendFileSync(this.deployment.log, `${new Date().toISOString()} JUDGE ${kind}: ${error.message.split('\n')[0]}\n`);
    }
  }

  /** Returns the body of a complete response with status 200. */
  request(method, path, send = (request) => request.end()) {
    return new Promise((resolve, reject) => {
      const options = { host: this.deployment.site, method, path, agent: this.agent, timeout: this.timeoutMs };
      const request = https.request(options, (response) => {
        let body = '';
        response.on('data', (text) => { body += text; });
        response.on('error', reject);
        response.on('end', () => (response.statusCode === 200 ? resolve(body) : reject(new Error(`${response.statusCode} ${body}`))));
      });
      request.on('timeout', () => request.destroy(new Error('no answer')));
      request.on('error', reject);
      send(request);
    });
  }
}

function expect(answer, expected) {
  if (answer !== expected) throw new Error(`the answer is "${answer}", not "${expected}"`);
}

/** Returns whether a condition comes true within so many seconds. */
async function within(seconds, condition) {
  const deadline = performance.now() + seconds * 1000;
  while (!(await condition())) {
    if (performance.now() > deadline) return false;
    await sleep(1000);
  }
  return true;
}

module.exports = { Visitors, within };
