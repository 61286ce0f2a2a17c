'use strict';

// autocannon on several addresses until the input ends, then a line of JSON for each:
//   node -e SCRIPT AUTOCANNON CONNECTIONS URL...
const [, program, connections, ...urls] = process.argv;
const autocannon = require(program);
const share = (index) => Math.floor((Number(connections) + urls.length - 1 - index) / urls.length);
const runs = urls.map((url, index) =>
  autocannon({ url, connections: share(index), duration: 86400 }, (error, result) => {
    if (error) throw error;
    console.log(JSON.stringify(result));
  })
);
process.stdin.on('end', () => runs.forEach((run) => run.stop()));
process.stdin.resume();
