//! Backups on one host: what they contain, when they are made, and how they are proven.

use tests::databases::{IMAGE, programs};
use tests::sshd::Sshd;
use tests::{Host, eventually};

/// A host with the directory `backups`, whose password restic knows too.
fn prepare(host: &mut Host) {
    host.set_env("RESTIC_PASSWORD", "word");
    host.set_env(
        "REPO",
        format!(
            "--repo {} --secret-file keys",
            host.path("backups").display()
        ),
    );
    host.script("mkdir backups; echo RESTIC_PASSWORD=word >keys")
        .ok();
}

/// Writes the compose file of project `p`. `service` has further keys of `db`, and each volume is
/// given with the further keys of its `x-backup`.
fn write_project(host: &mut Host, service: &str, volumes: &[(&str, &str)]) {
    let image = host.busybox();
    let to = host.path("backups").display().to_string();
    let mut text = format!(
        "name: p\nservices: {{db: {{image: '{image}', init: true, command: sleep 999, {service}}}}}\n\
         secrets: {{keys: {{content: RESTIC_PASSWORD=word}}}}\nvolumes:\n"
    );
    for (name, keys) in volumes {
        text += &format!("  {name}: {{x-backup: {{repo: {to}, secret: keys, {keys}}}}}\n");
    }
    host.write_file("compose.yaml", text);
}

/// A project whose volume `p_v` is at `/d`, and is only backed up by hand.
fn start_project(host: &mut Host, keys: &str) {
    prepare(host);
    let keys = format!("schedule: '@yearly', {keys}");
    write_project(host, "volumes: ['v:/d']", &[("v", &keys)]);
    host.script("minictl up -d").ok();
}

/// Changes a time in the history of a volume, as if the clock had shown that.
fn set_time(host: &Host, volume: &str, field: &str, ms: i64) {
    let path = format!("data/volumes/{volume}/backup.json");
    host.script(&format!(
        r#"sed -i -E 's/"{field}":[0-9]+/"{field}":{ms}/' {path}"#
    ))
    .ok();
}

fn ids(host: &Host, volume: &str) -> Vec<String> {
    let list = format!("volume backups --format {{{{.ID}}}} {volume}");
    host.minictl(list).ok().lines()
}

fn assert_no_problem(host: &Host) {
    let doctor = host.minictl("doctor");
    assert!(!doctor.stdout.contains("backup"), "{doctor}");
}

/// Changes some bytes in the largest pack of a repository.
fn damage(host: &Host, volume: &str) {
    host.script(&format!(
        "pack=$(ls -S backups/{volume}/data/*/* | head -n 1)
         printf damage | dd of=$pack bs=1 seek=99999 conv=notrunc status=none"
    ))
    .ok();
}

#[test]
fn postgres_in_a_volume_of_its_image_is_backed_up_drilled_and_restored() {
    let mut host = tests::host!();
    prepare(&mut host);
    host.pull_databases();
    // The layout of the official image, with the usual mistake: the mount is one level too high.
    host.write_file(
        "image/Dockerfile",
        format!("FROM {IMAGE}\nVOLUME /pg/data\nENV PGDATA=/pg/data PGHOST=/tmp\n"),
    );
    let to = host.path("backups").display().to_string();
    host.write_file("compose.yaml", format!(
        r#"name: p
services:
  db:
    build: image
    stop_signal: INT
    command: >
      sh -c 'chown 999 $$PGDATA; run="setpriv --reuid 999 --regid 999 --clear-groups";
      [ -e $$PGDATA/PG_VERSION ] || $$run initdb -N --wal-segsize=1 -U postgres; exec $$run postgres -k /tmp'
    volumes: ['v:/pg', '{}']
    healthcheck: {{test: pg_isready, start_period: 5m, start_interval: 200ms}}
volumes:
  v:
    x-backup:
      repo: {to}
      schedule: '@yearly'
      secret: keys
      drill: {{check: "psql -U postgres -c 'select 1/count(*) from orders'"}}
secrets: {{keys: {{content: RESTIC_PASSWORD=word}}}}
"#,
        programs()
    ));
    let sql = |text: &str| {
        host.minictl(["exec", "p-db-1", "psql", "-U", "postgres", "-Atc", text])
            .ok()
    };
    host.script("minictl up -d --wait").ok();
    sql("create table orders (number int)");
    host.minictl("volume backup p_v").ok();
    host.minictl("volume drill p_v")
        .refused(1, &["division by zero"]);
    host.minictl("doctor")
        .code(1)
        .has("minictl volume drill p_v");

    sql("insert into orders select generate_series(1, 100)");
    host.minictl("volume backup p_v").ok();
    host.minictl("volume drill p_v")
        .ok()
        .has("has passed its drill");
    host.minictl("volume backups p_v").ok().has("drilled");
    assert_no_problem(&host);
    assert_eq!(host.containers().len(), 1);

    // Without a container, the rows would be hidden by the next anonymous volume.
    host.script("minictl down -v").ok();
    host.script("minictl volume restore $REPO --at latest p_v")
        .refused(1, &["create the service's container first"]);
    host.script("minictl compose create; minictl volume restore --at latest p_v")
        .ok();
    host.script("minictl up -d --wait").ok();
    sql("select count(*) from orders").prints("100");
    host.script("minictl down -v").ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn mounts_that_no_backup_has_are_named() {
    let mut host = tests::host!();
    prepare(&mut host);
    let mounts = "volumes: ['v:/d', /d/inner, /log, './uploads:/up', './keys:/keys:ro']";
    write_project(&mut host, mounts, &[("v", "schedule: '@yearly'")]);
    let words = "no backup has what it writes to /log, /up;";
    host.script("minictl up -d").refused(0, &[words]);
    host.minictl("doctor").code(1).has(words);
    write_project(
        &mut host,
        mounts,
        &[("v", "schedule: '@yearly', without: [/log, /up]")],
    );
    assert!(!host.script("minictl up -d").ok().stderr.contains("backup"));
    assert_no_problem(&host);
    host.script("minictl down -v").ok();
}

#[test]
fn each_volume_has_its_own_schedule_and_result_even_if_the_clock_jumps() {
    let mut host = tests::host!();
    prepare(&mut host);
    let keys = "schedule: 'CRON_TZ=Asia/Tokyo @yearly', keep: {last: 1}";
    write_project(
        &mut host,
        "volumes: ['a:/a', 'b:/b']",
        &[("a", keys), ("b", keys)],
    );
    host.script("minictl up -d; minictl volume backup p_a").ok();
    let first = ids(&host, "p_b");

    for tried_ms in [1, 9_000_000_000_000] {
        set_time(&host, "p_a", "tried_ms", tried_ms);
        host.minictl("system jobs --run backups")
            .ok()
            .has("Backed up p_a");
        host.minictl("system jobs --run backups").ok().prints("");
    }
    assert_eq!(ids(&host, "p_b"), first);

    // One destination loses everything.
    host.script("rm -r backups/p_b").ok();
    host.minictl("volume backup p_a")
        .refused(1, &["volume p_b", "are gone"])
        .has("Backed up p_a");
    let doctor = host.minictl("doctor").code(1).has("--start-over p_b");
    assert!(!doctor.stdout.contains("p_a"), "{doctor}");
    host.script("[ ! -e backups/p_b ]; minictl volume backup --start-over p_b")
        .ok();
    assert_no_problem(&host);
    host.script("minictl down -v").ok();
}

#[test]
fn an_emptied_volume_and_a_drill_keep_backups_from_expiring() {
    let mut host = tests::host!();
    start_project(&mut host, "keep: {last: 1}");
    host.script("minictl exec p-db-1 dd if=/dev/urandom of=/d/rows bs=1M count=2; minictl volume backup p_v")
        .ok();
    let full = ids(&host, "p_v");
    host.minictl("exec p-db-1 rm /d/rows").ok();
    for _ in 0..3 {
        host.minictl("volume backup p_v")
            .refused(0, &["has shrunk"]);
    }
    assert_eq!(ids(&host, "p_v")[..1], full);
    host.minictl("doctor").code(1).has("--accept-size p_v");

    host.minictl("volume drill --check true p_v").ok();
    let drilled = ids(&host, "p_v").pop();
    host.minictl("volume backup --accept-size p_v").ok();
    let mut kept = ids(&host, "p_v");
    assert_eq!(kept.len(), 2);
    assert_eq!(Some(kept.remove(0)), drilled);
    assert_no_problem(&host);
    host.script("minictl down -v").ok();
}

#[test]
fn damage_is_found_without_being_asked_and_the_next_backup_repairs_it() {
    let mut host = tests::host!();
    start_project(&mut host, "");
    let fill = "minictl exec p-db-1 dd if=/dev/urandom of=/d/rows bs=1M count=2; minictl volume backup p_v";
    host.script(fill).ok();
    damage(&host, "p_v");
    // A month passes.
    set_time(&host, "p_v", "since_ms", 1);
    host.minictl("system jobs --run backups")
        .refused(1, &["is missing or damaged"]);
    host.minictl("doctor")
        .code(1)
        .has("its backups are damaged");
    host.minictl("volume backup p_v").ok().has("kB uploaded");
    assert_no_problem(&host);
    let first = &ids(&host, "p_v")[0];
    host.script(&format!(
        "restic -r backups/p_v check --read-data
         minictl volume extract --backup {first} p_v rows - | cmp - data/volumes/p_v/_data/rows"
    ))
    .ok();

    // What the volume no longer has is lost, but only that.
    damage(&host, "p_v");
    host.script(&format!(
        "minictl volume restore --from p_v --backup {first} other"
    ))
    .refused(1, &["is damaged"]);
    host.minictl("doctor")
        .code(1)
        .has("its backups are damaged");
    host.script(fill)
        .refused(0, &["damage has destroyed files"]);
    host.minictl("volume backups p_v").ok().has("(incomplete)");
    host.script("minictl volume verify p_v; restic -r backups/p_v check --read-data")
        .ok();
    host.script("minictl down -v").ok();
}

#[test]
fn one_bad_file_hides_no_backup() {
    let mut host = tests::host!();
    prepare(&mut host);
    host.script(
        "minictl volume create v; echo one >data/volumes/v/_data/file; minictl volume backup $REPO v
         touch backups/v/snapshots/$(printf %064d 7) backups/v/keys/$(printf %064d 8)
         for index in backups/v/index/*; do : >$index; done",
    )
    .ok();
    host.script("minictl volume backups $REPO v")
        .refused(0, &["is damaged, and is left out"])
        .has("this volume");
    host.script("minictl volume extract $REPO v /file -")
        .ok()
        .prints("one");
    host.script("minictl volume verify $REPO v")
        .refused(1, &["damaged"]);
    host.script("minictl volume backup $REPO v; minictl volume verify $REPO v")
        .ok();
}

#[test]
fn of_two_first_backups_at_once_at_most_one_is_made() {
    let mut host = tests::host!();
    let mut other = tests::host!();
    prepare(&mut host);
    prepare(&mut other);
    let backups = host.path("backups").display().to_string();
    for round in 0..4 {
        let script = format!("minictl volume backup --repo {backups} --secret-file keys v{round}");
        let both = [&host, &other];
        for one in both {
            one.minictl(format!("volume create v{round}")).ok();
        }
        let running = both.map(|one| one.spawn_script(&script));
        let made = running.map(|one| one.wait().code == 0);
        assert_ne!(made, [true, true]);
        let writer = usize::from(made[1]);
        both[writer].script(&script).ok();
        both[1 - writer]
            .script(&script)
            .refused(1, &["--take-over"]);
        host.script(&format!("restic -r backups/v{round} check --read-data"))
            .ok();
    }

    // Whoever writes last, `latest` is the volume's own.
    let command =
        |words: &str| format!("minictl volume {words} --repo {backups} --secret-file keys");
    for (one, name) in [(&host, "first"), (&other, "second")] {
        one.script(&format!(
            "echo {name} >data/volumes/v0/_data/who; {} v0",
            command("backup --take-over")
        ))
        .ok();
    }
    host.script(&format!("{} v0", command("backup")))
        .refused(1, &["another writer"]);
    for time in ["latest", "0s"] {
        host.script(&format!(
            "{} --at {time} v0 >&2; cat data/volumes/v0/_data/who",
            command("restore")
        ))
        .ok()
        .prints("first");
    }
}

#[test]
fn restic_and_a_backup_see_each_others_locks_and_a_backup_can_be_cancelled() {
    let mut host = tests::host!();
    start_project(&mut host, "keep: {last: 1}");
    host.minictl("volume backup p_v").ok();
    let wait_for_locks = |count: &str| {
        eventually("the locks are as expected", || {
            (host.script("ls backups/p_v/locks | wc -l").text() == count).then_some(())
        });
    };

    let mut restic = host.spawn_script("exec restic -r backups/p_v backup --stdin");
    wait_for_locks("1");
    host.minictl("volume backup p_v")
        .refused(0, &["old backups stay", "locked by"]);
    restic.write("text");
    restic.close_stdin();
    restic.wait().ok();

    // It takes long to read this, although it needs no room.
    host.minictl("exec p-db-1 truncate -s 999G /d/holes").ok();
    for is_killed in [false, true] {
        let backup = host.spawn("volume backup p_v");
        wait_for_locks("1");
        host.script("restic -r backups/p_v prune")
            .refused(1, &["already locked"]);
        if is_killed {
            backup.kill9();
        } else {
            host.minictl("volume cancel p_v").ok();
            backup.wait().refused(1, &["it was cancelled"]);
        }
        wait_for_locks("0");
    }
    host.minictl("volume cancel p_v").refused(1, &["no work"]);
    assert_no_problem(&host);
    host.script(
        "minictl exec p-db-1 rm /d/holes; minictl volume backup p_v; restic -r backups/p_v prune
         minictl volume backup p_v; minictl volume verify p_v; restic -r backups/p_v check",
    )
    .ok();
    host.script("minictl down -v").ok();
}

#[test]
fn files_folders_and_other_volumes_are_restored() {
    let mut host = tests::host!();
    prepare(&mut host);
    host.script(
        "minictl volume create v; cd data/volumes/v/_data; mkdir dir; echo old >dir/file; ln -s file dir/link
         chown 7:8 dir/file; cd - >/dev/null; minictl volume backup $REPO v
         echo saved >data/volumes/v/_data/dir/file; minictl volume snapshot --name s v
         echo live >data/volumes/v/_data/dir/file",
    )
    .ok();
    host.script("minictl volume files $REPO --format '{{.Type}} {{.Owner}} {{.Path}}' v dir")
        .ok()
        .prints("directory 0:0 /dir\nfile 7:8 /dir/file\nlink 0:0 /dir/link");
    host.script("minictl volume extract $REPO v /dir out >&2; cat out/link; stat -c %u out/file")
        .ok()
        .prints("old\n7");
    host.script("minictl volume extract $REPO v /dir/file out")
        .refused(1, &["exists"]);
    host.script("minictl volume extract $REPO v /nosuch -")
        .refused(1, &["has no file /nosuch"]);
    host.script("minictl volume extract $REPO v dir - | tar -xO dir/file")
        .ok()
        .prints("old");

    for (words, expected) in [
        ("$REPO --at latest w", "old"),
        ("w s", "saved"),
        ("w", "live"),
    ] {
        host.script(&format!(
            "minictl volume restore --from v {words} >&2; cat data/volumes/w/_data/dir/file"
        ))
        .ok()
        .prints(expected);
    }
    host.script("minictl volume restore $REPO --backup ffffffffff v")
        .refused(1, &["no backup fff"]);
    host.script("cat data/volumes/v/_data/dir/file")
        .ok()
        .prints("live");
}

#[test]
fn a_backup_is_made_listed_and_extracted_over_ssh() {
    let mut host = tests::host!();
    start_project(&mut host, "");
    host.script("mkdir data/volumes/p_v/_data/dir; echo text >data/volumes/p_v/_data/dir/file")
        .ok();
    let server = Sshd::start(&host, "");
    let script = "minictl volume backup p_v; minictl volume verify p_v; minictl volume drill --check true p_v
        minictl volume files p_v | grep /dir/file
        minictl volume extract p_v /dir/file copy; grep text copy
        if minictl volume extract p_v /dir/file copy || minictl volume extract p_v /dir folder; then exit 1; fi
        minictl volume extract p_v /dir - | tar -xO dir/file | grep text";
    server.laptop(script).wait().ok();
    drop(server);
    host.script("minictl down -v").ok();
}

#[test]
fn a_drill_reaches_nothing_and_leaves_nothing_even_if_it_is_killed() {
    let mut host = tests::host!();
    prepare(&mut host);
    let check = "[ $$(ls /sys/class/net) = lo ] && grep -q saved /d/file && touch /d/new /up/new";
    let keys = format!(
        "schedule: '@yearly', without: [/up], drill: {{schedule: '@yearly', check: '{check}'}}"
    );
    write_project(&mut host, "volumes: ['v:/d', './up:/up']", &[("v", &keys)]);
    host.script(
        "minictl up -d; echo saved >data/volumes/p_v/_data/file; minictl volume backup p_v
         echo later >data/volumes/p_v/_data/file",
    )
    .ok();
    set_time(&host, "p_v", "since_ms", 1);
    host.minictl("system jobs --run backups")
        .ok()
        .has("has passed its drill");
    host.script("find up data/volumes/p_v/_data -name new")
        .ok()
        .prints("");

    let drill = host.spawn(["volume", "drill", "--check", "sleep 999", "p_v"]);
    eventually("the drill runs", || {
        host.minictl("top mini-drill")
            .stdout
            .contains("sleep")
            .then_some(())
    });
    drill.kill9();
    host.minictl("system jobs --run backups").ok();
    assert_eq!(host.containers().len(), 1);
    host.minictl("volume ls -q").ok().prints("p_v");
    host.script("minictl down -v").ok();
}

#[test]
fn a_drill_copies_no_container_of_another_project() {
    let mut host = tests::host!();
    start_project(&mut host, "drill: {check: '! printenv OTHER'}");
    let other = format!(
        "services: {{db: {{image: '{}', init: true, command: sleep 999, environment: [OTHER=1], \
         healthcheck: {{test: 'true'}}, volumes: ['p_v:/d']}}}}\nvolumes: {{p_v: {{external: true}}}}",
        host.busybox()
    );
    host.write_file("other/compose.yaml", other);
    host.script("(cd other; minictl up -d); minictl volume backup p_v; minictl volume drill p_v")
        .ok();
    host.script("minictl down; minictl volume drill p_v")
        .refused(1, &["start that service"]);
    host.script("minictl up -d; minictl volume drill p_v").ok();
    host.script("(cd other; minictl down); minictl down -v")
        .ok();
}

#[test]
fn a_bind_mount_is_backed_up_drilled_and_restored() {
    let mut host = tests::host!();
    prepare(&mut host);
    let to = host.path("backups").display().to_string();
    let backup = format!(
        "x-backup: {{repo: {to}, schedule: '@yearly', secret: keys, drill: {{check: test -e /d/rows/1}}}}"
    );
    let mounts = |keys: &str| {
        format!("volumes: [{{type: bind, source: ./files, target: /d, {keys}}}, /d/rows]")
    };
    write_project(&mut host, &mounts(&backup), &[]);
    let started = host.script("minictl up -d").ok();
    assert!(!started.stderr.contains("no backup has"), "{started}");
    host.minictl("exec p-db-1 touch /d/rows/1 /d/first").ok();
    host.minictl("volume backup p_files").ok();
    host.minictl("volume drill p_files").ok();
    host.minictl("volume ls")
        .ok()
        .has("LAST VERIFIED")
        .has("drilled");
    host.minictl("volume rm p_files").refused(1, &["p-db-1"]);

    host.script("minictl exec p-db-1 rm /d/rows/1; mv files/first files/second")
        .ok();
    host.minictl("volume restore --at latest p_files")
        .refused(1, &["minictl stop p-db-1"]);
    host.script("minictl stop p-db-1; minictl volume restore --at latest p_files")
        .ok();
    host.script("ls files; ls data/volumes/_snapshot-*/_data/second | wc -l")
        .ok()
        .prints("first\nrows\n1");

    // No container starts on a directory that is half restored, whatever it mounts of it.
    host.script("touch data/volumes/p_files/restoring").ok();
    let image = host.busybox();
    host.script(&format!(
        "minictl run --rm -v $PWD/files/first:/f {image} true"
    ))
    .refused(125, &["its restore was interrupted"]);
    host.script("minictl volume restore --at latest p_files; minictl start p-db-1")
        .ok();
    host.minictl("exec p-db-1 ls /d/rows").ok().prints("1");

    write_project(&mut host, &mounts(""), &[]);
    host.script("minictl up -d")
        .refused(0, &["p_files has no `x-backup` any more"]);
    write_project(&mut host, &mounts(&backup), &[]);
    host.script("minictl down -v; test -e files/first; ! minictl volume inspect p_files")
        .ok();
}

#[test]
fn extracted_files_give_no_privileges() {
    let mut host = tests::host!();
    prepare(&mut host);
    let files = "cd data/volumes/v/_data; touch program; chmod 4755 program; mknod null c 1 3";
    host.script(&format!(
        "minictl volume create v; ({files}); minictl volume backup $REPO v"
    ))
    .ok();
    host.script("minictl volume extract $REPO v /program out >&2; stat -c %a out")
        .ok()
        .prints("755");
    host.script("minictl volume extract $REPO v / all")
        .refused(1, &["devices"]);
    host.script("test ! -e all; minictl volume rm v").ok();
}

#[test]
fn a_job_sees_only_its_own_files() {
    let mut host = tests::host!();
    prepare(&mut host);
    // This store never answers, so the job can be looked at.
    let bind = || std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let store = host.namespaces().enter(bind);
    let port = store.local_addr().unwrap().port();
    host.script(
        "minictl volume create v; printf 'AWS_ACCESS_KEY_ID=a\\nAWS_SECRET_ACCESS_KEY=b\\n' >>keys",
    )
    .ok();
    let command = host.spawn_script(&format!(
        "exec minictl volume backup --repo s3:http://localhost:{port}/b --secret-file keys v"
    ));
    store.set_nonblocking(true).unwrap();
    let _request = eventually("the job asks the store", || store.accept().ok());
    let job = format!(
        "cd /proc/$(pgrep -P {} -f 'internal backup')",
        command.pid()
    );
    let look = |script: &str| host.sh(&format!("{job}; {script}")).ok();
    look(&format!("ls root{}", host.directory().display())).prints("data");
    look("test ! -e root/bin; test ! -e root/run");
    look("ls root/etc | grep -c shadow || true").prints("0");
    look("cat task/*/status | grep -E '^(Seccomp|NoNewPrivs):' | sort -u")
        .prints("NoNewPrivs:\t1\nSeccomp:\t2");
    look("grep 'Max data size' limits | grep -v unlimited");
    command.signal(libc::SIGINT);
    command.wait();
    host.minictl("volume rm v").ok();
}
