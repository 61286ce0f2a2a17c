// The steps that the commands of all matrices share.
const { execFileSync } = require('node:child_process');

/** Runs a script of tests/setup, and returns the directory that it prints. */
function setUp(script, ...words) {
  const options = { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] };
  return execFileSync(`${__dirname}/../../setup/${script}`, words, options).trim();
}

/** Returns the chosen words of each sort. A sort without a chosen word is not narrowed. */
function choose(sorts, words) {
  const unknown = words.find((word) => !sorts.flat().includes(word));
  if (unknown) throw new Error(`no cell has the word "${unknown}"; use ${sorts.flat().join(', ')}`);

  return sorts.map((known) => {
    const chosen = known.filter((word) => words.includes(word));
    return chosen.length > 0 ? chosen : known;
  });
}

/** Calls `main` with the words of the command line, and exits with the code that it returns. */
function runCommand(main) {
  main(process.argv.slice(2)).then(
    (code) => process.stdout.write('', () => process.exit(code)),
    (error) => {
      console.error(`applications: ${error.message}`);
      process.exit(2);
    },
  );
}

module.exports = { choose, runCommand, setUp };
