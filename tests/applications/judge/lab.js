// Runs `minictl lab`, and keeps a log of it.
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');

const COMMAND_TIMEOUT_MS = 300_000;

/** Runs a verb for the lab `name`, in `directory` and with further `variables`. Returns its exit code and output. */
async function lab({ name, directory, log, variables }, verb, ...words) {
  const note = (text) => fs.appendFileSync(log, text);
  note(`${new Date().toISOString()} $ lab ${verb} ${words.join(' ')}\n`);
  const env = {
    ...process.env,
    MINI_LAB_ROOT: path.join(os.tmpdir(), 'labs'),
    // With the default, nodes that only wait for a processor are suspected.
    MINID_GOSSIP_INTERVAL: '2s',
    ...variables,
  };
  const options = { env, cwd: directory, stdio: ['ignore', 'pipe', 'pipe'], timeout: COMMAND_TIMEOUT_MS, killSignal: 'SIGKILL' };
  const child = spawn('minictl', ['lab', verb, '--name', name, ...words], options);

  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (text) => {
      output += text;
      note(text);
    });
  }
  const [code] = await once(child, 'close');
  note(`${new Date().toISOString()} exit code ${code}\n`);
  if (code === null) throw new Error(`\`${words.join(' ')}\` did not end`);
  return { code, output };
}

/** Returns the result of a command that must not fail. */
function succeeded(result) {
  if (result.code !== 0) throw new Error(result.output.trim().split('\n').at(-1));
  return result;
}

module.exports = { lab, succeeded };
