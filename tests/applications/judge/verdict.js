// Holds what was seen in a cell against the bars, and writes the table.

const COUNTS = {
  pages: 'broken page loads',
  gets: 'failed GETs',
  posts: 'lost POSTs',
  uploads: 'cut uploads',
  streams: 'unclean stream ends',
  lostJobs: 'lost jobs',
  doubledJobs: 'doubled jobs',
};
const STALL_FACTOR = 1.5;

/** Returns how the output or the exit code contradicts the judge, or nothing if they agree. */
function disagreement(action, seen) {
  const hasWorked = seen.serves && !action.fault;
  if ((seen.code === 0) !== hasWorked) return `exit code ${seen.code}`;

  const counts = [...seen.output.matchAll(/([\d,]+) of [\d,]+ requests failed/g)];
  const admitted = counts.find((count) => count[1] !== '0');
  if (action.fault) return counts.length > 0 && !admitted && seen.failuresAtExit > 0 ? `"${counts[0][0]}"` : undefined;
  if (admitted && seen.failures === 0 && !seen.streams?.failed) return `"${admitted[0]}"`;

  // Only deployments promise to count requests.
  if (!['update', 'rollback', 'canary', 'stream'].includes(action.name)) return undefined;
  if (!admitted && seen.failuresAtExit > 0) return counts.length > 0 ? `"${counts[0][0]}"` : 'silent';
  return seen.lostJobs?.failed && !/kill/i.test(seen.output) ? 'silent' : undefined;
}

/** Returns the bars that a cell has missed. */
function missedBars({ row, action, seen, error }) {
  if (error) return [`not judged: ${error}`];
  if (!seen || row.kind === 'swarm') return [];

  const missed = [];
  if (!seen.serves) missed.push(action.fault ? 'replaced' : "doesn't serve");
  if (disagreement(action, seen)) missed.push('disagrees');
  if (seen.stallMs > STALL_FACTOR * seen.stallWithoutStreamMs) missed.push('stall');
  // A bad release may fail the requests by which it is found out.
  if (action.fault) return missed;

  if (seen.alarms?.length) missed.push(`false alarm: ${seen.alarms[0]}`);

  for (const [kind, title] of Object.entries(COUNTS)) {
    if (seen[kind]?.failed) missed.push(title);
  }
  return missed;
}

const tableLine = (fields) => `| ${fields.join(' | ')} |`;
const seconds = (ms) => (ms === undefined ? '' : `${(ms / 1000).toFixed(1)} s`);

function line(cell) {
  const { row, action, seen, absent } = cell;
  const counts = Object.keys(COUNTS).map((kind) => (seen?.[kind] ? `${seen[kind].failed} of ${seen[kind].total}` : ''));
  let stall = seconds(seen?.stallMs);
  if (seen?.stallWithoutStreamMs) stall += ` (without: ${seconds(seen.stallWithoutStreamMs)})`;

  let replaced = '';
  let agrees = '';
  if (seen) {
    if (action.fault) replaced = seen.serves ? 'no' : 'yes';
    const contradiction = disagreement(action, seen);
    agrees = contradiction ? `no: ${contradiction}` : 'yes';
  }

  const missed = missedBars(cell);
  let result = row.kind === 'swarm' ? 'no bars' : 'ok';
  if (absent) result = `no such cell: ${absent}`;
  if (missed.length > 0) result = `**MISSED**: ${missed.join(', ')}`;
  return tableLine([row.application.name, row.check, row.kind, action.name, ...counts, stall, replaced, agrees, result]);
}

function table(cells) {
  const titles = ['application', 'check', 'as', 'action', ...Object.values(COUNTS), 'longest stall', 'good one replaced', 'output agrees', 'result'];
  const sorted = [...cells].sort((one, other) => one.row.number - other.row.number);
  return [tableLine(titles), tableLine(titles.map(() => '---')), ...sorted.map(line), ''].join('\n');
}

module.exports = { line, missedBars, table };
