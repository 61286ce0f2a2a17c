// The rows and cells of the matrix, and how words select them.

const HTTP_CHECK = 'wget -q -O /dev/null http://127.0.0.1:8000/health';

// The service `app` is the one that changes. The stop signals are those of the official images.
const APPLICATIONS = [
  { name: 'django', check: HTTP_CHECK, takesPosts: true, hasVolume: true },
  { name: 'uvicorn', check: HTTP_CHECK, takesPosts: true, isBehindNginx: true },
  { name: 'php', check: 'nc 127.0.0.1 9000 </dev/null', takesPosts: true, isBehindNginx: true, stopSignal: 'SIGQUIT' },
  { name: 'node', check: HTTP_CHECK, takesPosts: true, hasStreams: true },
  { name: 'vite', check: HTTP_CHECK, stopSignal: 'SIGQUIT' },
  { name: 'next', check: HTTP_CHECK, takesPosts: true },
  { name: 'celery', check: 'test -e /tmp/celery.pid', hasJobs: true },
];
const STALL = { name: 'stall', sources: 'uvicorn', hasVolume: true };
const COMPARED_WITH_SWARM = ['django', 'node', 'vite'];

const FAULTS = ['crashes', 'never-listens', 'hangs', 'errors'];
const CHANGES = ['update', 'rollback', 'canary', 'restart', 'scale-down', 'scale-up', 'drain', 'move', 'autoscale'];
const ACTIONS = [
  ...CHANGES.map((name) => ({ name, group: 'good' })),
  ...FAULTS.map((fault) => ({ name: fault, group: 'bad', fault })),
  ...FAULTS.map((fault) => ({ name: `${fault}-unvisited`, group: 'unvisited', fault })),
];

/** Returns why a cell doesn't exist, or nothing if it does. */
function whyAbsent({ application, kind }, { name, fault }) {
  if (kind === 'server' && ['drain', 'move'].includes(name)) return 'no other node';
  if (application.hasVolume && /canary|scale/.test(name)) return 'a volume has one writer';
  if (!application.hasVolume && name === 'move') return 'no volume';
  if (application.hasJobs && fault && name !== 'crashes') return 'takes no requests';
  return undefined;
}

function allRows(engine) {
  const isSwarm = engine === 'swarm';
  const kinds = isSwarm ? ['swarm'] : ['stack', 'server'];
  const rows = [];
  for (const kind of kinds) {
    for (const application of APPLICATIONS) {
      if (isSwarm && !COMPARED_WITH_SWARM.includes(application.name)) continue;
      for (const check of ['no-check', 'check']) {
        rows.push({ application, check, kind, actions: isSwarm ? ACTIONS.slice(0, 1) : ACTIONS });
      }
    }
    if (!isSwarm) rows.push({ application: STALL, check: 'no-check', kind, actions: [{ name: 'stream' }] });
  }
  return rows.map((row, index) => ({ ...row, number: index + 1, name: `${row.application.name}-${row.check}-${row.kind}` }));
}

/** Returns the rows with the chosen actions. Words of one sort are alternatives; a sort without a word is not narrowed. */
function select(engine, words) {
  let rows = allRows(engine);
  const sorts = [
    (row) => [row.application.name],
    (row) => [row.check],
    (row) => [row.kind],
    (row, action) => [action.name, action.group ?? action.name],
  ];
  const known = sorts.map((wordsOf) => rows.flatMap((row) => row.actions.flatMap((action) => wordsOf(row, action))));
  const unknown = words.find((word) => !known.flat().includes(word));
  if (unknown) throw new Error(`no cell has the word "${unknown}"; use ${[...new Set(known.flat())].join(', ')}`);

  for (const [index, wordsOf] of sorts.entries()) {
    if (!words.some((word) => known[index].includes(word))) continue;
    for (const row of rows) {
      row.actions = row.actions.filter((action) => wordsOf(row, action).some((word) => words.includes(word)));
    }
  }
  rows = rows.filter((row) => row.actions.some((action) => !whyAbsent(row, action)));
  if (rows.length === 0) throw new Error(`no cell exists for "${words.join(' ')}"`);
  return rows;
}

module.exports = { STALL, select, whyAbsent };
