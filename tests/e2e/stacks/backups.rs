//! The backups of `x-backup` on a single server: what expires, what is repaired, and what is
//! reported. `host::backups` has those that need no daemon.

use tests::Output;
use tests::cluster_registry::BUSYBOX;

use crate::stacks::server::Server;

/// The start of a command of restic for the backups of `p_v`.
const RESTIC: &str = "env RESTIC_PASSWORD=word restic --no-cache -r backups/p_v";

/// Writes 2 MB to `p_v`, and backs that up.
const FILL: &str = "minictl service exec p/db dd if=/dev/urandom of=/d/rows bs=1M count=2; minictl volume backup p_v";

/// Returns the key `x-backup` with these further keys. Its schedule is never due.
fn policy(server: &Server, keys: &str) -> String {
    let repo = server.host().path("backups");
    format!(
        "x-backup: {{repo: {}, schedule: '@yearly', secret: keys, {keys}}}",
        repo.display()
    )
}

/// Deploys the stack `p`, whose service `db` has these mounts. `volumes` are those of the file.
#[track_caller]
fn deploy(server: &Server, mounts: &str, volumes: &str) -> Output {
    let file = format!(
        "name: p
services:
  db:
    image: {BUSYBOX}
    init: true
    command: sleep 9999
    healthcheck: {{test: 'true', interval: 1s}}
    volumes: [{mounts}]
    deploy: {{update_config: {{monitor: 100ms}}}}
volumes: {{{volumes}}}
secrets: {{keys: {{content: RESTIC_PASSWORD=word}}}}"
    );
    server.host().write_file("compose.yaml", file);
    server.script("mkdir -p backups; minictl up -d").ok()
}

/// Starts a server with a stack whose volume `p_v` is at `/d`. `keys` are those of [`policy`].
fn start_with_volume(keys: &str) -> Option<Server> {
    let server = Server::start()?;
    deploy(
        &server,
        "'v:/d'",
        &format!("v: {{{}}}", policy(&server, keys)),
    );
    wait_until_known(&server, "p_v");
    Some(server)
}

#[track_caller]
fn wait_until_known(server: &Server, volume: &str) {
    server.until(&format!("minictl volume ls --cluster | grep {volume}"));
}

fn ids(server: &Server, volume: &str) -> Vec<String> {
    let list = format!("volume backups --format {{{{.ID}}}} {volume}");
    server.minictl(list).ok().lines()
}

#[track_caller]
fn assert_no_problem(server: &Server) {
    let doctor = server.minictl("doctor");
    assert!(!doctor.stdout.contains("volume p_"), "{doctor}");
}

#[test]
fn mounts_that_no_backup_has_are_named() {
    let Some(server) = Server::start() else {
        return;
    };
    let uploads = server.host().path("uploads");
    let mounts = format!(
        "'v:/d', /d/inner, /log, '{}:/up', './compose.yaml:/file:ro'",
        uploads.display()
    );
    let volume = |keys: &str| format!("v: {{{}}}", policy(&server, keys));

    deploy(&server, &mounts, &volume("")).refused(0, &["no backup has what it writes to /up;"]);
    // The managers learn of anonymous volumes from the node.
    server.until("minictl doctor | grep 'no backup has what it writes to /log, /up;'");

    let deployed = deploy(&server, &mounts, &volume("without: [/log, /up]"));
    assert!(!deployed.stderr.contains("no backup has"), "{deployed}");
    server.until("! minictl doctor | grep 'no backup has'");
}

#[test]
fn each_volume_of_a_service_has_its_own_result() {
    let Some(server) = Server::start() else {
        return;
    };
    let policy = policy(&server, "");
    let volumes = format!("a: {{{policy}}}, b: {{{policy}}}");
    deploy(&server, "'a:/a', 'b:/b'", &volumes);
    wait_until_known(&server, "p_a");
    wait_until_known(&server, "p_b");
    server.minictl("volume backup p_a").ok();

    // One destination loses everything.
    server.script("rm -r backups/p_b").ok();
    server
        .minictl("volume backup p_a")
        .refused(1, &["volume p_b", "are gone"])
        .has("Backed up p_a");
    let doctor = server.minictl("doctor").code(1).has("--start-over p_b");
    assert!(!doctor.stdout.contains("p_a"), "{doctor}");

    server
        .script("[ ! -e backups/p_b ]; minictl volume backup --start-over p_b")
        .ok();
    assert_no_problem(&server);
}

#[test]
fn an_emptied_volume_and_a_drill_keep_backups_from_expiring() {
    let Some(server) = start_with_volume("keep: {last: 1}") else {
        return;
    };
    server.script(FILL).ok();
    let full = ids(&server, "p_v");
    server.minictl("service exec p/db rm /d/rows").ok();
    for _ in 0..3 {
        server
            .minictl("volume backup p_v")
            .refused(0, &["has shrunk"]);
    }
    assert_eq!(ids(&server, "p_v")[..1], full);
    server.minictl("doctor").code(1).has("--accept-size p_v");

    server.minictl("volume drill --check false p_v").code(1);
    server
        .minictl("doctor")
        .code(1)
        .has("minictl volume drill p_v");
    server.minictl("volume drill --check true p_v").ok();
    server.minictl("volume backups p_v").ok().has("drilled");

    let drilled = ids(&server, "p_v").pop();
    server.minictl("volume backup --accept-size p_v").ok();
    let mut kept = ids(&server, "p_v");
    assert_eq!(kept.len(), 2);
    assert_eq!(Some(kept.remove(0)), drilled);
    assert_no_problem(&server);
}

#[test]
fn a_new_volume_does_not_push_the_backups_of_its_predecessor_out() {
    let keys = "keep: {last: 1}";
    let Some(server) = start_with_volume(keys) else {
        return;
    };
    server.minictl("volume backup p_v").ok();
    server.script("minictl down -v; minictl up -d").ok();
    wait_until_known(&server, "p_v");

    server
        .minictl("volume backup p_v")
        .refused(1, &["another writer", "--take-over p_v"]);
    server.minictl("volume backup --take-over p_v").ok();
    let owners = server
        .minictl("volume backups --format {{.Of}} p_v")
        .ok()
        .lines();
    assert!(owners[0].starts_with("another volume"), "{owners:?}");
    assert_eq!(owners[1..], ["this volume"]);
}

#[test]
fn damage_is_a_problem_and_the_next_backup_repairs_it() {
    let Some(server) = start_with_volume("") else {
        return;
    };
    let damage = "pack=$(ls -S backups/p_v/data/*/* | head -n 1)
        printf damage | dd of=$pack bs=1 seek=99999 conv=notrunc status=none";
    let is_a_problem = || {
        server
            .minictl("doctor")
            .code(1)
            .has("its backups are damaged");
    };
    server.script(FILL).ok();
    server.script(damage).ok();
    server
        .minictl("volume verify p_v")
        .refused(1, &["is missing or damaged"]);
    is_a_problem();

    server.minictl("volume backup p_v").ok().has("kB uploaded");
    assert_no_problem(&server);
    let first = &ids(&server, "p_v")[0];
    server.script(&format!(
        "{RESTIC} check --read-data
         minictl volume extract --backup {first} p_v rows - | cmp - $MINI_DATA_ROOT/volumes/p_v/_data/rows"
    ))
    .ok();

    // What the volume no longer has is lost, but only that.
    server.script(damage).ok();
    server
        .minictl(format!("volume restore --backup {first} p_v"))
        .refused(1, &["is damaged"]);
    is_a_problem();
    server
        .script(FILL)
        .refused(0, &["damage has destroyed files"]);
    server
        .minictl("volume backups p_v")
        .ok()
        .has("(incomplete)");
    server
        .script(&format!(
            "minictl volume verify p_v; {RESTIC} check --read-data"
        ))
        .ok();
}

#[test]
fn old_backups_stay_while_restic_has_a_lock() {
    let Some(server) = start_with_volume("keep: {last: 1}") else {
        return;
    };
    server.minictl("volume backup p_v").ok();

    let mut restic = server.spawn_script(&format!("exec {RESTIC} backup --stdin"));
    server.until("ls backups/p_v/locks | grep .");
    server
        .minictl("volume backup p_v")
        .refused(0, &["old backups stay", "locked by"]);
    restic.write("text");
    restic.close_stdin();
    restic.wait().ok();

    server
        .script(&format!(
            "minictl volume backup p_v; {RESTIC} prune
         minictl volume backup p_v; minictl volume verify p_v; {RESTIC} check"
        ))
        .ok();
}

#[test]
fn a_drill_runs_by_its_schedule() {
    let keys = "drill: {schedule: '* * * * *', check: 'test -s /d/rows'}";
    let Some(server) = start_with_volume(keys) else {
        return;
    };
    server.script(FILL).ok();

    let is_drilled = "system jobs --format {{.Job}},{{.Of}},{{.Result}}";
    let passed = tests::wait::within(tests::wait::timeout() * 3, || {
        let jobs = server.minictl(is_drilled).ok().stdout;
        jobs.contains("drill,volume p_v,ok").then_some(())
    });
    assert!(passed.is_some(), "{}", server.minictl("system jobs"));
}

#[test]
fn no_container_starts_on_a_directory_that_is_half_restored() {
    let Some(server) = Server::start() else {
        return;
    };
    let files = server.host().path("files").display().to_string();
    let mount = format!(
        "{{type: bind, source: {files}, target: /d, {}}}, /d/rows",
        policy(&server, "drill: {check: test -e /d/rows/1}")
    );
    let deployed = deploy(&server, &mount, "");
    assert!(!deployed.stderr.contains("no backup has"), "{deployed}");
    wait_until_known(&server, "p_files");
    wait_until_known(&server, "p_db.1.d-rows");
    server
        .minictl("service exec p/db touch /d/rows/1 /d/first")
        .ok();
    server.minictl("volume backup p_files").ok();
    server.minictl("volume drill p_files").ok();

    server.script("minictl service exec p/db rm /d/rows/1; touch $MINI_DATA_ROOT/volumes/p_files/restoring").ok();
    let reader = format!("run --rm -v {files}/first:/f {BUSYBOX} true");
    server
        .minictl(&*reader)
        .refused(125, &["its restore was interrupted"]);
    server.minictl("volume restore --at latest p_files").ok();
    server.minictl(reader).ok();
    server
        .minictl("service exec p/db ls /d/rows")
        .ok()
        .prints("1");

    server.script("minictl down -v; test -e files/first").ok();
}
