//! Snapshots and backups of volumes on one host.

use tests::databases::entries;
use tests::{Host, eventually};

/// Fills the volume `v` with all kinds of files.
const FILL: &str = r#"minictl volume create v; cd data/volumes/v/_data
    mkdir -m 2750 dir; echo text >dir/file; ln dir/file hard; ln -s /etc out; mkfifo pipe; mknod null c 1 3
    head -c 3000000 /dev/urandom >random; echo '*' >.gitignore; echo a >"$(printf 'odd"\377')"
    truncate -s 8M holes; echo middle | dd of=holes bs=1 seek=5000000 conv=notrunc status=none
    chown -h 100999:70 . dir/file out; chmod 4711 dir/file; chmod 1710 .
    setfattr -n user.a -v b . random; setfattr -hn trusted.a -v b out; setfacl -dm u:5:rx dir; setcap cap_net_raw=p random"#;

/// Describes all that must survive a copy. Holes are checked apart, because file systems differ.
fn describe(host: &Host, directory: &str) -> String {
    let script = r"find . -printf '%p %y %m %U %G %n %T@ %l\n' | sort
        find . -type f | sort | xargs -d'\n' md5sum; find . | sort | xargs -d'\n' getfattr -hd -m -";
    host.script(&format!("cd {directory}; {script}"))
        .ok()
        .stdout
}

fn assert_restored(host: &Host, expected: &str) {
    assert_eq!(describe(host, "data/volumes/v/_data"), expected);
    host.script("[ $(du -k data/volumes/v/_data/holes | cut -f1) -lt 100 ]")
        .ok();
}

fn last_row(text: &str) -> u64 {
    entries(text).last().map_or(0, |entry| entry.row)
}

fn copies_of_a_busy_database_have_every_commit(kind: &str) {
    let mut host = tests::host!();
    host.pull_databases();
    for file_system in ["ext4", "xfs", "btrfs"] {
        let _disk = host.volumes_on(file_system, "1G");
        let run = |options: &str, task: &str| {
            host.script(&format!("minictl run {options} --network none -v v:/data $DATABASE python3 /ledger.py {kind} {task}")).ok()
        };
        run("-d --name db", "write");
        let mut acknowledged = vec![0];
        for number in 1..=2 {
            let written = || last_row(&host.minictl("logs --tail 20 db").stdout);
            acknowledged.push(eventually("it commits", || {
                Some(written()).filter(|row| *row > acknowledged[number - 1] + 100)
            }));
            host.minictl(format!("volume snapshot --max-pause 1h --name s{number} v"))
                .ok();
        }
        host.minictl("rm -f db").ok();
        for (number, rows) in acknowledged.into_iter().enumerate().skip(1) {
            host.minictl(format!("volume restore v s{number}")).ok();
            assert!(
                last_row(&run("--rm", "check").stdout) >= rows,
                "{file_system}"
            );
        }
    }
}

#[test]
fn postgres_recovers_from_snapshots() {
    copies_of_a_busy_database_have_every_commit("postgres");
}

#[testkit::settings(tier = release)]
#[test]
fn mariadb_recovers_from_snapshots() {
    copies_of_a_busy_database_have_every_commit("mariadb");
}

#[test]
fn sqlite_recovers_from_snapshots() {
    copies_of_a_busy_database_have_every_commit("sqlite");
}

#[test]
fn lmdb_recovers_from_snapshots() {
    copies_of_a_busy_database_have_every_commit("lmdb");
}

/// The store of the hook goes to a page that was dirty when the first pass read it.
#[test]
fn a_store_to_a_mapped_page_is_in_the_snapshot() {
    let mut host = tests::host!();
    host.pull_databases();
    let program = "import mmap, os, time
file = open('/data/f', 'w+b'); file.truncate(3); memory = mmap.mmap(file.fileno(), 3)
memory[:] = b'old'; os.mkfifo('/tmp/ask'); os.mkfifo('/tmp/done'); time.sleep(2.5); print('ready', flush=True)
memory[:] = open('/tmp/ask', 'rb').read(); open('/tmp/done', 'w').close(); time.sleep(999)";
    for file_system in ["ext4", "xfs", "btrfs"] {
        let _disk = host.volumes_on(file_system, "400M");
        host.script(&format!(r#"minictl run -d --name db -l 'mini.snapshot.before=printf new >/tmp/ask; cat /tmp/done' -v v:/data $DATABASE python3 -c "{program}""#)).ok();
        host.wait_for_log("db", "ready");
        host.script("minictl volume snapshot --max-pause 1h v; minictl rm -f db")
            .ok();
        host.script("cat $(minictl volume snapshots --format {{.Path}})/f")
            .ok()
            .prints("new");
    }
}

#[test]
fn copies_of_volumes_that_had_the_same_name_are_told_apart_by_their_time() {
    let host = tests::host!();
    let make = "for it in old new; do minictl volume create v; echo $it >data/volumes/v/_data/file; minictl volume snapshot --name s v; minictl volume rm v
        (cd data/volumes; mv _snapshot-* _replica-$(echo _snapshot-* | cut -d- -f2)); sleep 1; done";
    host.script(make).ok();
    let refused = host.minictl("volume restore v replica").code(1).stderr;
    let mut choices: Vec<_> = refused
        .split_whitespace()
        .filter(|word| word.contains('@'))
        .collect();
    choices.sort_unstable();
    host.script(&format!(
        "minictl volume restore v {} >&2; cat data/volumes/v/_data/file",
        choices[0]
    ))
    .prints("old");
    host.script(&format!(
        "minictl volume rm-snapshot v {}; minictl volume rm v",
        choices.join(" ")
    ))
    .ok();
}

#[test]
fn a_restore_brings_everything_back_and_keeps_what_it_replaces() {
    let host = tests::host!();
    for (file_system, has_reflinks) in [("ext4", false), ("xfs", true), ("btrfs", true)] {
        let _disk = host.volumes_on(file_system, "400M");
        // btrfs can't reflink such a file.
        host.script(&format!(
            "{FILL}; touch nocow; chattr +C nocow || true; echo a >>nocow"
        ))
        .ok();
        let before = describe(&host, "data/volumes/v/_data");
        host.minictl("volume snapshot --name one v")
            .ok()
            .prints("one");
        let extents = host.script("filefrag -v data/volumes/v/_data/random").ok();
        assert_eq!(extents.stdout.contains("shared"), has_reflinks, "{extents}");
        host.minictl("volume snapshot --name one v")
            .refused(1, &["is taken"]);
        host.minictl("volume snapshot --name ../x v")
            .refused(1, &["invalid name"]);

        host.script("cd data/volumes/v/_data; rm -r *; chown 0 .; echo newer >newer")
            .ok();
        host.minictl("volume restore v one").ok();
        assert_restored(&host, &before);
        host.script("cat data/volumes/*before-restore*/_data/newer")
            .ok()
            .prints("newer");
        host.script(
            "minictl volume rm v; minictl volume restore v one; minictl volume rm-snapshot v one",
        )
        .ok();
        assert_restored(&host, &before);
        host.minictl("volume restore v one")
            .refused(1, &["no snapshot"]);
    }
}

#[test]
fn a_full_disk_and_a_damaged_snapshot_change_nothing() {
    let host = tests::host!();
    let _disk = host.volumes_on("ext4", "32M");
    host.script(&format!(
        "{FILL}; minictl volume snapshot --name one v; head -c 11M /dev/urandom >large"
    ))
    .ok();
    let before = describe(&host, "data/volumes/v/_data");
    host.minictl("volume snapshot v").refused(1, &["too full"]);
    host.script("printf X | dd of=$(echo data/volumes/*-one)/_data/hard conv=notrunc")
        .ok();
    host.minictl("volume restore v one")
        .refused(1, &["damaged"]);
    assert_restored(&host, &before);
}

#[test]
fn all_volumes_of_a_container_are_frozen_at_one_instant() {
    let mut host = tests::host!();
    let image = host.busybox();
    let writer = "echo ready; while :; do echo >>/a/f; echo >>/b/f; done";
    host.minictl(format!(
        "run -d --name db --network none -v a:/a -v b:/b {image} sh -c '{writer}'"
    ))
    .ok();
    host.wait_for_log("db", "ready");
    host.minictl("volume snapshot --max-pause 1h --name one a")
        .ok();
    assert_eq!(host.inspect("db", "/State/Status"), "running");
    host.minictl("volume restore --all a one")
        .refused(1, &["minictl stop db"]);
    host.script("minictl pause db; minictl volume snapshot --max-pause 1h a")
        .ok();
    assert_eq!(host.inspect("db", "/State/Status"), "paused");
    host.minictl("rm -f db").ok();
    host.minictl("volume restore a one")
        .refused(1, &["together with b"]);
    host.minictl("volume restore --all a one").ok();
    host.script(
        "cd data/volumes; echo $(($(wc -c <a/_data/f) - $(wc -c <b/_data/f))) | grep -x '[01]'",
    )
    .ok();
}

#[test]
fn a_snapshot_delays_an_exec_but_does_not_fail_it() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -d --name db -v v:/d {image} sleep 999"))
        .ok();

    // A snapshot may be given up because of a process that has just come.
    let script = r"
        until [ -e done ]; do minictl volume snapshot --max-pause 1h v >/dev/null || true; done &
        trap 'touch done; wait' EXIT
        for _ in $(seq 30); do minictl exec db true || exit 1; done";
    host.script(script).ok();

    host.minictl("pause db").ok();
    host.minictl("exec db true")
        .refused(1, &["minictl unpause db"]);
    host.minictl("rm -f db").ok();
}

#[test]
fn a_container_is_thawed_and_its_hook_runs_whatever_goes_wrong() {
    let mut host = tests::host!();
    let image = host.busybox();
    let hooks = "-l 'mini.snapshot.before=touch /d/large; ! ls /refuse >&2' -l 'mini.snapshot.after=echo after >/proc/1/fd/1'";
    host.minictl(format!(
        "run -d --name db {hooks} -v v:/d {image} sleep 999"
    ))
    .ok();
    // On a tmpfs, the last pass reads everything.
    host.script(
        "cd data/volumes/v; mount -t tmpfs tmpfs _data; head -c 500M /dev/zero >_data/large",
    )
    .ok();
    let id = host.inspect("db", "/Id");
    let file = host
        .cgroup_file(
            id.as_str().unwrap(),
            "freezer",
            &["freezer.state", "cgroup.freeze"],
        )
        .unwrap();
    // Any command would thaw it.
    let is_frozen = || ["FROZEN\n", "1\n"].contains(&&*std::fs::read_to_string(&file).unwrap());
    let hooks_run = || host.minictl("logs db").lines().len();

    for signal in [libc::SIGKILL, libc::SIGSTOP] {
        let (snapshot, before) = eventually("it is caught in the pause", || {
            let before = hooks_run();
            let mut snapshot = host.spawn("volume snapshot --max-pause 2s v");
            while !is_frozen() {
                (!snapshot.has_ended()).then_some(())?;
            }
            snapshot.signal(signal);
            Some((snapshot, before))
        });
        eventually("it is thawed", || (!is_frozen()).then_some(()));
        snapshot.kill9();
        eventually("the hook has run", || (hooks_run() > before).then_some(()));
    }
    let before = hooks_run();
    host.minictl("volume snapshot --name failed --max-pause 1ms v")
        .refused(1, &["given up", "1ms"]);
    host.minictl("exec db touch /refuse").ok();
    host.minictl("volume snapshot --name failed v")
        .refused(1, &["mini.snapshot.before", "/refuse"]);
    eventually("the hooks have run", || {
        (hooks_run() >= before + 2).then_some(())
    });
    assert!(!is_frozen() && !host.minictl("volume snapshots").stdout.contains("failed"));
    host.script("minictl rm -f db; umount data/volumes/v/_data")
        .ok();
}

#[test]
fn backups_are_restored_by_us_and_by_restic() {
    let mut host = tests::host!();
    host.set_env("RESTIC_PASSWORD", "right");
    host.script(&format!(
        "echo RESTIC_PASSWORD=right >keys; echo RESTIC_PASSWORD=wrong >bad; {FILL}"
    ))
    .ok();
    let volume =
        |words: &str| host.script(&format!("minictl volume {words} --repo $PWD/backups v"));
    let before = describe(&host, "data/volumes/v/_data");
    volume("backup --secret-file keys").refused(1, &["mount or create it"]);
    host.script("mkdir backups").ok();
    volume("backup --secret-file keys")
        .ok()
        .has("3.01MB uploaded");
    let first = volume("backups --secret-file keys --format {{.Time}}")
        .ok()
        .text();
    host.script("restic -r backups/v check --read-data; restic -r backups/v restore latest --target by-restic").ok();
    host.script("cmp by-restic/_data/random data/volumes/v/_data/random; stat -c '%u %a %h' by-restic/_data/hard").ok().prints("100999 4711 2");

    host.script("sleep 1; printf new | dd of=data/volumes/v/_data/random conv=notrunc")
        .ok();
    volume("backup --secret-file bad").refused(1, &["wrong password"]);
    volume("backup --secret-file keys").ok().has("kB uploaded");
    host.minictl("volume rm v").ok();
    volume("restore --secret-file keys --at 2001-01-01").refused(1, &["are newer"]);
    host.minictl("volume ls -q").ok().prints("");
    volume(&format!("restore --secret-file keys --at {first}")).ok();
    assert_restored(&host, &before);

    host.script("printf damage | dd of=$(find backups -size +2M) bs=1 seek=999999 conv=notrunc")
        .ok();
    volume("restore --secret-file keys --at latest").refused(1, &["backups/v"]);
    assert_restored(&host, &before);
}

#[test]
fn a_volume_is_backed_up_from_a_full_or_read_only_disk() {
    let mut host = tests::host!();
    host.set_env("RESTIC_PASSWORD", "right");
    host.script(
        "echo RESTIC_PASSWORD=right >keys; mkdir -p backups data/volumes
         mount -t tmpfs -o size=4m tmpfs data/volumes; minictl volume create v; cd data/volumes/v
         echo '{}' >_data/backup.json; echo keys >backup.json; cat /dev/zero >_data/filler || true",
    )
    .ok();
    for mode in ["rw", "ro"] {
        host.script(&format!(
            "mount -o remount,{mode} data/volumes
             minictl volume backup --secret-file keys --repo $PWD/backups v >/dev/null
             restic -r backups/v ls latest | grep -e backup.json -e filler"
        ))
        .ok()
        .prints("/_data/backup.json\n/_data/filler");
    }
    host.script("umount data/volumes").ok();
}

#[test]
fn a_snapshot_and_a_restore_survive_a_power_cut() {
    let host = tests::host!();
    let _disk = host.volumes_on("ext4", "400M");
    // The file system drops all that was not synced. The open file keeps the loop device.
    let cut = "disk=$(findmnt -no SOURCE data/volumes); exec 3<$disk
        xfs_io -xc shutdown data/volumes; umount data/volumes; mount $disk data/volumes";
    host.script(FILL).ok();
    let before = describe(&host, "data/volumes/v/_data");
    host.script(&format!("minictl volume snapshot --name one v; {cut}"))
        .ok();
    host.script(&format!(
        "rm -r data/volumes/v/_data/*; minictl volume restore v one; {cut}"
    ))
    .ok();
    assert_restored(&host, &before);
}

#[test]
fn a_container_with_a_user_namespace_owns_its_restored_files() {
    let mut host = tests::host!();
    host.pull_databases();
    host.script(
        r#"run() { minictl run --rm --userns auto --network none -v v:/data $DATABASE sh -ec "$1"; }
        run 'touch /data/file; chown -R 999:70 /data'
        { minictl volume snapshot --name one v; minictl volume rm v; minictl volume restore v one; } >&2
        run 'stat -c %u:%g /data /data/file'"#,
    ).ok().prints("999:70\n999:70");
}

#[test]
fn no_container_starts_on_volumes_that_were_only_partly_restored() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!(
        "create --name db --network none -v p:/p -v q:/q {image} true"
    ))
    .ok();
    host.minictl("volume snapshot --name s p").ok();
    let killed = "strace -f -o trace -e inject=renameat2:signal=KILL:when=4";
    host.script(&format!("! {killed} minictl volume restore --all p s"))
        .ok();
    host.minictl("start db")
        .refused(1, &["its restore was interrupted"]);
    host.minictl("volume snapshots q").ok().has("unusable");
    host.script("minictl volume restore --all p s; minictl start -a db; minictl rm db")
        .ok();
}

#[test]
fn a_file_that_changes_its_shape_between_the_passes_is_copied_exactly() {
    let mut host = tests::host!();
    host.pull_databases();
    let hook = "cd /data; truncate -s 5001 a; echo more >>b; fallocate -po 4096 -l 1M c; : >d";
    for file_system in ["ext4", "xfs", "btrfs"] {
        let _disk = host.volumes_on(file_system, "400M");
        host.script(&format!(
            "minictl run -d --name db -l 'mini.snapshot.before={hook}' -v v:/data $DATABASE sleep 999
            for name in a b c d; do head -c 9000001 /dev/urandom >data/volumes/v/_data/$name; done
            minictl volume snapshot --max-pause 1h v; minictl rm -f db"
        ))
        .ok();
        assert_eq!(
            describe(&host, "data/volumes/_snapshot-*/_data"),
            describe(&host, "data/volumes/v/_data")
        );
    }
}

#[test]
fn the_snapshots_that_restores_keep_are_a_problem_when_they_pile_up() {
    let host = tests::host!();
    host.script("minictl volume create v; minictl volume snapshot --name good v")
        .ok();
    let restore = "echo bad >data/volumes/v/_data/file; minictl volume restore v good";
    for _ in 0..4 {
        assert!(!host.minictl("doctor").stdout.contains("restores have left"));
        host.script(restore).ok();
    }
    host.minictl("doctor")
        .code(1)
        .has("restores have left 4 snapshots");
}
