//! Backups by hand on a host without a daemon: what they contain, and how they are proven.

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

/// Starts the project `p`, whose service `db` has the volume `p_v` at `/d`. `mounts` are further
/// ones.
fn start_project(host: &mut Host, mounts: &str) {
    prepare(host);
    let image = host.busybox();
    let service =
        format!("image: '{image}', init: true, command: sleep 999, volumes: ['v:/d', {mounts}]");
    let file = format!("name: p\nservices: {{db: {{{service}}}}}\nvolumes: {{v: }}");
    host.write_file("compose.yaml", file);
    host.script("minictl up -d").ok();
}

#[testkit::settings(tier = release)]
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
volumes: {{v: }}
"#,
        programs()
    ));
    let sql = |text: &str| {
        host.minictl(["exec", "p-db-1", "psql", "-U", "postgres", "-Atc", text])
            .ok()
    };
    host.script("minictl up -d --wait").ok();
    sql("create table orders (number int)");
    let back_up_and_drill = r#"minictl volume backup $REPO p_v
        minictl volume drill $REPO --check "psql -U postgres -c 'select 1/count(*) from orders'" p_v"#;
    host.script(back_up_and_drill)
        .refused(1, &["division by zero"]);

    sql("insert into orders select generate_series(1, 100)");
    host.script(back_up_and_drill)
        .ok()
        .has("has passed its drill");
    assert_eq!(host.containers().len(), 1);

    // Without a container, the rows would be hidden by the next anonymous volume.
    host.script("minictl down -v").ok();
    host.script("minictl volume restore $REPO --at latest p_v")
        .refused(1, &["create the service's container first"]);
    host.script("minictl compose create; minictl volume restore $REPO --at latest p_v")
        .ok();
    host.script("minictl up -d --wait").ok();
    sql("select count(*) from orders").prints("100");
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
    let take_over = |one: &Host, name: &str| {
        one.script(&format!(
            "echo {name} >data/volumes/v0/_data/who; {} v0",
            command("backup --take-over")
        ))
    };
    take_over(&host, "first").ok();
    take_over(&other, "second").refused(0, &["the last backup of the earlier writer", "--backup"]);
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
fn restic_sees_the_lock_of_a_backup_until_that_is_cancelled_or_killed() {
    let mut host = tests::host!();
    start_project(&mut host, "");
    host.script("minictl volume backup $REPO p_v").ok();
    let wait_for_locks = |count: &str| {
        eventually("the locks are as expected", || {
            (host.script("ls backups/p_v/locks | wc -l").text() == count).then_some(())
        });
    };

    // It takes long to read this, although it needs no room.
    host.minictl("exec p-db-1 truncate -s 999G /d/holes").ok();
    for is_killed in [false, true] {
        let backup = host.spawn_script("exec minictl volume backup $REPO p_v");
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
    host.script(
        "minictl exec p-db-1 rm /d/holes; minictl volume backup $REPO p_v; restic -r backups/p_v prune
         minictl volume backup $REPO p_v; minictl volume verify $REPO p_v; restic -r backups/p_v check",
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
    let script = "echo RESTIC_PASSWORD=word >keys; volume() { minictl volume $1 $REPO \"${@:2}\"; }
        volume backup p_v; volume verify p_v; volume drill --check true p_v
        volume files p_v | grep /dir/file
        volume extract p_v /dir/file copy; grep text copy
        if volume extract p_v /dir/file copy || volume extract p_v /dir folder; then exit 1; fi
        volume extract p_v /dir - | tar -xO dir/file | grep text";
    server.laptop(script).wait().ok();
    drop(server);
    host.script("minictl down -v").ok();
}

#[test]
fn a_drill_reaches_nothing_and_removes_what_a_killed_one_has_left() {
    let mut host = tests::host!();
    start_project(&mut host, "'./up:/up'");
    host.script(
        "echo saved >data/volumes/p_v/_data/file; minictl volume backup $REPO p_v
         echo later >data/volumes/p_v/_data/file",
    )
    .ok();

    let killed = host.spawn_script("exec minictl volume drill $REPO --check 'sleep 777' p_v");
    eventually("the drill runs", || {
        let processes = host.minictl("top mini-drill").stdout;
        processes.contains("sleep 777").then_some(())
    });
    killed.kill9();

    let check = "[ $(ls /sys/class/net) = lo ] && grep -q saved /d/file && touch /d/new /up/new";
    host.script(&format!("minictl volume drill $REPO --check '{check}' p_v"))
        .ok()
        .has("has passed its drill");
    host.script("find up data/volumes/p_v/_data -name new")
        .ok()
        .prints("");
    assert_eq!(host.containers().len(), 1);
    host.minictl("volume ls -q").ok().prints("p_v");
    host.script("minictl down -v").ok();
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
