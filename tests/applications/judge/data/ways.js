// The ways back from release 2. Each throws an error unless the application works at its end, and mini has told the truth on the way.
const fs = require('node:fs');
const { succeeded } = require('../lab');

async function rollback(shop) {
  await shop.open();
  await shop.upgrade();

  // A second attempt must not take the bad release for its target.
  expectAdvice(await shop.tryMini('rollback'));
  expectAdvice(await shop.tryMini('rollback'));
  await rollBackWithData(shop);
}

async function automatic(shop) {
  for (const name of ['app', 'db']) shop.additions.services[name].deploy = { update_config: { failure_action: 'rollback' } };
  await shop.open();

  shop.release = 2;
  shop.fault = 'crashes';
  expectAdvice(await shop.up());
  await rollBackWithData(shop);
}

async function snapshot(shop) {
  await shop.open();
  await shop.mini('volume snapshot --name yesterday shop_data');
  await shop.upgrade();

  await restore(shop, 'shop_data yesterday');
}

async function backup(shop) {
  addBackups(shop);
  await shop.open();
  await shop.mini('volume backup shop_data');
  await shop.upgrade();

  await restore(shop, '--at latest shop_data');
}

/** The last copy is from before the release, and the database's node is lost after it. */
async function failover(shop) {
  const { db, ...others } = shop.additions.services;
  for (const service of Object.values(others)) service.deploy = { placement: { constraints: ['node.role==manager'] } };
  await shop.open({ workers: 2 });

  const volumes = await shop.mini('volume ls --cluster');
  if (!/shop_data +node2/.test(volumes)) await shop.mini('volume move shop_data node2');
  db.deploy = { placement: { constraints: ['node.role==worker'] } };
  shop.additions.volumes = { data: { 'x-replicate': { every: '1h' } } };
  succeeded(await shop.up());
  await shop.waitFor('volume ls --cluster --format {{.Copies}}', /node3 \(\d/);
  await shop.upgrade();

  succeeded(await shop.lab('partition', 'node2'));
  await shop.waitFor('node ls', /node2 +Down/);
  await shop.mini('volume failover shop_data node3');
  await shop.expectPage('release 2, 10 orders');
}

/** The volume's last backup is from before the release, and the cluster's from after it. */
async function disaster(shop) {
  addBackups(shop);
  await shop.open();
  await shop.mini('volume backup shop_data');
  await shop.upgrade();

  const { repo, secretFile } = createRepository(shop, 'cluster');
  await shop.mini(`cluster backup --repo ${repo} --secret-file ${secretFile} --schedule @yearly`);
  await shop.mini('cluster backup --now');
  succeeded(await shop.lab('down'));

  succeeded(await shop.lab('up', '--managers', '1', '--workers', '0', '--no-cluster'));
  await shop.mini(`cluster restore --repo ${repo} --secret-file ${secretFile}`);
  await shop.expectPage('release 2, 10 orders');
}

/** Release 1 can't run on the data of release 2, so a command that returns only the code has to say that. */
function expectAdvice({ code, output }) {
  if (code === 0) throw new Error('a command has reported success, although release 1 does not fit the data');
  if (!output.includes('--with-data')) throw new Error('a command has failed without naming --with-data');
}

async function rollBackWithData(shop) {
  await shop.mini('rollback --with-data --yes');
  await shop.expectPage('release 1, 10 orders');
}

async function restore(shop, source) {
  await shop.mini(`volume restore ${source}`);
  await shop.expectPage('release 2, 10 orders');
}

function addBackups(shop) {
  const { repo, secretFile } = createRepository(shop, 'volumes');
  shop.additions.volumes = { data: { 'x-backup': { repo, schedule: '@yearly', secret: 'backup' } } };
  shop.additions.secrets = { backup: { file: secretFile } };
}

function createRepository(shop, name) {
  const repo = `${shop.storage}/${name}`;
  const secretFile = `${repo}.env`;
  fs.mkdirSync(repo);
  fs.writeFileSync(secretFile, `RESTIC_PASSWORD=only-for-the-${name}-of-this-test\n`);
  return { repo, secretFile };
}

module.exports = { WAYS: { rollback, automatic, snapshot, backup, failover, disaster } };
