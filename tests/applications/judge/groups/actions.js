// The actions on a group. `prepare` is not measured. `run` returns the result of its command.
const { setTimeout: sleep } = require('node:timers/promises');
const { succeeded } = require('../lab');
const { CRASHING_RELEASE, NODES } = require('./group');

// This is longer than any of the databases needs to replace its leader.
const OUTAGE_MS = 60_000;
const REBOOT_MS = 10_000;

// Only the lab's own process survives. All others stop first, so that none sees another one end.
const END_ALL_PROCESSES = `
  holder=$(pgrep -of "lab-host $(dirname $MINI_RUN_ROOT)/")
  pids=$(find /sys/fs/cgroup -path "*/$MINI_CGROUP_PARENT/*" -name cgroup.procs -exec cat {} + | sort -u | grep -vx -e $holder -e $$)
  kill -STOP $pids 2>/dev/null || true
  kill -KILL $pids 2>/dev/null || true`;

const FORGET_LAST_BOOT = `
  nft flush ruleset
  for link in $(ip -brief link | grep -o '^[^ @]*' | grep -vx -e lo -e eth0); do ip link delete $link || true; done
  findmnt -rno TARGET | grep "^$MINI_RUN_ROOT/" | sort -r | xargs -r umount --lazy
  find "$MINI_RUN_ROOT" -xdev -mindepth 1 -delete`;

const ACTIONS = {
  update: { prepare: (group) => group.importImage(group.traits.images.db, 2), run: update },
  rollback: { prepare: prepareRollback, run: rollBack },
  'bad-release': {
    prepare: (group) => group.importImage(group.traits.images.db, CRASHING_RELEASE),
    run: (group) => group.deploy(CRASHING_RELEASE),
    mustFail: true,
  },
  drain: { run: drain },
  'patch-day': { run: rebootEachNode },
  'lost-node': { run: loseNode },
  'by-hand': { run: restartEachMember },
};

function update(group) {
  group.release = 2;
  return group.deploy(2);
}

async function prepareRollback(group) {
  if (group.release === 2) return;
  await ACTIONS.update.prepare(group);
  succeeded(await update(group));
}

function rollBack(group) {
  group.release = 1;
  return group.mini('rollback');
}

async function drain(group) {
  const node = await chooseNodeOfLeader(group);
  const result = await group.mini(`node drain ${node}`);
  const remaining = (await group.members()).find((member) => member.node === node);
  succeeded(await group.mini(`node update --availability active ${node}`));

  if (result.code === 0 && remaining) throw new Error(`the drain has left ${remaining.name} on ${node}`);
  return result;
}

/** A lab has neither ssh nor systemd for `cluster upgrade --reboot`, so this runs the boot unit. */
async function rebootEachNode(group) {
  for (const node of NODES) {
    keepClientOff(group, node);
    const result = await group.mini('system stop-containers', node);
    await powerOff(group, node);
    await sleep(REBOOT_MS);
    await boot(group, node);
    if (result.code !== 0) return result;
  }
  return { code: 0 };
}

async function loseNode(group) {
  const node = await chooseNodeOfLeader(group);
  await powerOff(group, node);
  await sleep(OUTAGE_MS);
  const hasResumed = group.acknowledgedWrites().at(-1).time > Date.now() - OUTAGE_MS / 2 || group.traits.needsAllMembers;
  await boot(group, node);

  if (!hasResumed) throw new Error('the client could not write while the node was away');
  return {};
}

/** The members are plain containers of one host. The operator waits for the group after each. */
async function restartEachMember(group) {
  const prefixes = Object.keys(group.traits.images).filter((prefix) => prefix !== 'etcd');
  for (const prefix of prefixes) {
    for (const number of [1, 2, 3]) {
      succeeded(await group.mini(`restart --timeout 60 pg-${prefix}${number}-1`));
      await group.leader();
      await group.nextWrite();
    }
  }
  return { code: 0 };
}

async function chooseNodeOfLeader(group) {
  const leader = await group.leader();
  const { node } = (await group.members()).find((member) => member.name === leader);
  keepClientOff(group, node);
  await group.nextWrite();
  return node;
}

function keepClientOff(group, node) {
  if (group.home === node) group.moveClientTo(NODES.find((other) => other !== node));
}

/** The network goes first, so that nobody hears the connections close. */
async function powerOff(group, node) {
  succeeded(await group.lab('partition', node));
  succeeded(await group.shell(END_ALL_PROCESSES, node));
}

async function boot(group, node) {
  succeeded(await group.shell(FORGET_LAST_BOOT, node));
  succeeded(await group.lab('heal'));
  succeeded(await group.lab('start', node));
  await group.mini('system start-containers', node);

  // The client runs again when the node has got its tasks from the managers.
  await group.eventually(async () => succeeded(await group.mini('ps -q -f name=client | grep .', node)));
}

module.exports = { ACTIONS };
