// The outside world of an application with jobs: it hears of each job that is queued or finished.
const { once } = require('node:events');
const http = require('node:http');
const { within } = require('./visitors');

class Jobs {
  queued = [];
  finished = [];

  /** Returns the URL for the application. */
  async listen(address) {
    const server = http.createServer((request, response) => {
      const [, event, id, release, sender] = request.url.split('/');
      (event === 'queued' ? this.queued : this.finished).push({ id, release: Number(release), sender });
      response.end();
    });
    await once(server.listen(0, address).unref(), 'listening');
    return `http://${address}:${server.address().port}`;
  }

  /** Returns whether this release comes to queue and finish all new jobs. */
  areDoneBy(release, seconds) {
    const first = this.queued.length;
    return within(seconds, () => {
      const done = this.queued.slice(first).filter((job) => this.runsOf(job).length > 0).slice(-3);
      return done.length === 3 && done.every((job) => job.release === release && this.runsOf(job)[0].release === release);
    });
  }

  /** Waits for the jobs that were queued since the last count, and counts those that were lost or doubled. */
  async count() {
    const jobs = this.queued.splice(0);
    const lost = () => jobs.filter((job) => this.runsOf(job).length === 0);
    await within(45, () => lost().length === 0);

    // A scheduler that queues a job after its successor has begun doubles it.
    const schedulers = [];
    const doubled = jobs.filter((job) => {
      if (!schedulers.includes(job.sender)) schedulers.push(job.sender);
      return job.sender !== schedulers.at(-1) || this.runsOf(job).length > 1;
    });
    return {
      lostJobs: { failed: lost().length, total: jobs.length },
      doubledJobs: { failed: doubled.length, total: jobs.length },
    };
  }

  runsOf(job) {
    return this.finished.filter((run) => run.id === job.id);
  }
}

module.exports = { Jobs };
