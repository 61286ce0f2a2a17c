//! `minictl cp`.

use tests::host::binary;
use tests::{Host, Output};

/// Runs a script in a directory of the host. It can call `minictl`, and `cp` is short for
/// `minictl cp`.
#[track_caller]
pub(crate) fn script(host: &Host, script: &str) -> Output {
    let directory = host.path("work");
    let minictl = binary("minictl");
    let directory = directory.display();
    let minictl = minictl.display();
    host.sh(&format!(
        "minictl() {{ {minictl} \"$@\"; }}; cp() {{ minictl cp \"$@\"; }}
        mkdir -p {directory}; cd {directory}; {script}"
    ))
}

#[test]
fn files_are_copied_by_dockers_rules() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!(
        "run -d --name web -u alice --network none {image} sleep 1000"
    ))
    .ok();
    let prepare =
        "mkdir -p dir/sub; echo 1 >dir/a; ln dir/a dir/sub/same; ln -s a dir/link; mkfifo dir/pipe
        chown 7:8 dir/a; chmod 4750 dir/a; touch -d @1000000 dir/a dir/sub; ln -s dir/a link";
    script(&host, prepare).ok();
    let copy_in = "cp dir web:/new; cp dir web:new; cp dir/. web:/srv; cp dir/ web:/other/
        cp dir/a web:/file; cp dir/a web:/tmp/; cp link web:/tmp; cp -L link web:/root; cp -a dir/a web:/own
        echo 2 >two; minictl exec -u 0 web ln -s /file /to-file; cp two web:/to-file
        tar -cz dir/sub/same | cp - web:/var
        minictl exec -u 0 web sh -c 'cat /new/a /new/dir/a /srv/a /other/a /tmp/a /root/link /var/dir/sub/same /file
          readlink /tmp/link; stat -c \"%a %u:%g %h %Y\" /new/a /own; stat -c %Y /new/sub; stat -c %F /new/pipe'";
    script(&host, copy_in).ok().prints(
        "1\n1\n1\n1\n1\n1\n1\n2\ndir/a\n4750 7:8 2 1000000\n4750 1000:1000 1 1000000\n1000000\nfifo",
    );
    let copy_out =
        "cp web:/other out; cp web:/other out; cp -a web:/other/a kept; cp -L web:/to-file .
        cat out/other/sub/same to-file; stat -c '%a %u:%g' out/a kept
        cp web:/other/sub - | tar -t; cp web:/other/sub/. - | tar -t; cp web:/proc - | tar -t
        cp web:/file - | cp - web:/tmp; minictl exec web cat /tmp/file";
    script(&host, copy_out)
        .ok()
        .prints("1\n2\n750 0:0\n4750 7:8\nsub/\nsub/same\n./\n./same\nproc/\n2");
    for (command, words) in [
        ("cp nosuch web:/", ["nosuch", "No such file"]),
        ("cp web:/nosuch .", ["web:/nosuch", "No such file"]),
        ("cp two web:/no/such", ["web:/no", "No such file"]),
        ("cp two web:/nosuch/", ["web:/nosuch/", "no such directory"]),
        ("cp two/ web:/", ["two/", "Not a directory"]),
        ("cp dir web:/file", ["web:/file", "it is a file"]),
        (
            "echo >srv; cp srv web:/",
            ["srv", "cannot overwrite directory"],
        ),
        (
            "mkdir file; cp file web:/",
            ["file", "cannot overwrite non-directory"],
        ),
        ("cp web:/file dir/pipe", ["dir/pipe", "regular file"]),
        ("cp web:/file web:/tmp", ["between containers", "|"]),
        ("cp two three", ["CONTAINER:PATH", "container"]),
        ("cp two nosuch:/", ["no such container", "nosuch"]),
    ] {
        script(&host, command).refused(1, &words);
    }
    host.minictl("rm -f web").ok();
}

#[test]
fn mounts_are_seen_whether_the_container_runs_or_not() {
    let mut host = tests::host!();
    let image = host.busybox();
    let create = format!(
        "mkdir bound device; echo host >single; echo 1 >one
        minictl volume create -o type=none -o o=bind -o device=$PWD/device mounted
        minictl create --name web --network none --read-only -v data:/srv/data -v $PWD/bound:/srv/data/bound \
          -v mounted:/mounted -v mounted:/locked:ro -v $PWD/single:/deep/single {image} sleep 1000"
    );
    script(&host, &create).ok();
    for (state, next) in [
        ("created", "start web"),
        ("running", "kill web"),
        ("exited", "rm web"),
    ] {
        let copy = format!(
            "cp one web:/srv/data/{state}; cp one web:/srv/data/bound/{state}; cp one web:/mounted/{state}
            cp web:/srv {state}; cp web:/locked/{state} c{state}; cp web:/deep/single s{state}
            cat bound/{state} device/{state} {state}/data/{state} {state}/data/bound/{state} c{state} s{state}"
        );
        script(&host, &copy).ok().prints("1\n1\n1\n1\n1\nhost");
        for target in ["web:/tmp", "web:/locked"] {
            script(&host, &format!("cp one {target}")).refused(1, &[target, "read-only"]);
        }
        host.minictl(next).ok();
    }
    host.minictl(format!("run --rm --network none -v data:/d {image} ls /d"))
        .ok()
        .prints("bound\ncreated\nexited\nrunning\nseed");
    host.minictl("volume rm data mounted").ok();
}

#[test]
fn links_in_a_container_never_lead_to_the_host() {
    let mut host = tests::host!();
    let image = host.busybox();
    let secret = host.write_file("private/file", "of the host\n");
    let private = secret.parent().expect("a directory").display();
    // The same path exists in the container, and `/race/d` is now a directory, now a link to it.
    let container = format!(
        "mkdir -p {private} /race/d; echo inside >{private}/file; echo inside >/race/d/file
        ln -s {private} /absolute; ln -s ../../../../../..{private} /upwards; ln -s /proc/1/root /magic
        ln -s {private} /race/l; cd /race; echo ready
        while :; do mv d x; mv l d; mv d l; mv x d; done"
    );
    let run = [
        "run",
        "-d",
        "--name",
        "web",
        "--network",
        "none",
        "--pid",
        "host",
    ];
    host.minictl([&run[..], &[&image, "sh", "-c", &container]].concat())
        .ok();
    host.wait_for_log("web", "ready");
    let race = "mkdir -p in/d; echo inside >in/d/file
        for i in $(seq 15); do cp web:/race race$i || true; cp web:/race/d/file file$i || true; cp in/d/file web:/race/d/ || true; done 2>/dev/null
        ! grep -rs 'of the host' race* file*";
    script(&host, race).ok();
    let links = format!(
        "cp web:/absolute/file a; cp -L web:/upwards b; cp web:/absolute link; cat a b/file; readlink link
        cp in/d/file web:/absolute/new; cp in/d/. web:/upwards
        if cp web:/magic{private}/file magic 2>/dev/null; then ! grep 'of the host' magic; fi
        ln -sfn {private} in/l; tar -cf a.tar -C in l; tar -rf a.tar -C in --transform s/d/l/ d/file; cp - web:/tmp <a.tar
        rm a b/file link; ls {private}; cat {private}/file"
    );
    let expected = format!("inside\ninside\n{private}\nfile\nof the host");
    script(&host, &links).ok().prints(&expected);
    host.minictl("kill web").ok();
    script(&host, &links.replace("upwards b;", "upwards/. b;"))
        .ok()
        .prints(&expected);
    host.minictl("rm web").ok();
}

#[test]
fn an_earlier_copy_gives_a_container_no_way_to_the_host() {
    let mut host = tests::host!();
    let image = host.busybox();
    let own = host.write_file("own", "of the host").display().to_string();
    let files = format!("ln -s {own} /link; echo new >/file; mkdir /d; mknod /d/null c 1 3");
    script(
        &host,
        &format!("minictl run --name db {image} sh -c '{files}'; cp db:/link dump"),
    )
    .ok();
    for line in ["cp db:/file dump", "minictl export -o dump db"] {
        script(&host, line).refused(1, &["symbolic link"]);
        assert_eq!(std::fs::read_to_string(&own).unwrap(), "of the host");
    }
    script(&host, "cp db:/d d").refused(1, &["devices"]);
    script(&host, "test ! -e d/null").ok();

    // A Dockerfile that is such a link is not read either.
    let refused = script(
        &host,
        "mkdir app; cp db:/link app/Dockerfile; minictl build app",
    );
    assert!(
        !refused
            .refused(1, &["leads out"])
            .stderr
            .contains("of the host")
    );
    host.minictl("rm db").ok();
}

#[test]
fn a_copy_never_replaces_a_mount_or_disappears_below_one() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.script(&format!("echo old >conf; echo new >new; minictl run -d --name app -v $PWD/conf:/conf:ro --tmpfs /t {image} sleep 999")).ok();
    let copy = |target: &str| host.script(&format!("minictl cp new app:{target}"));
    for target in ["/conf", "/etc/hosts"] {
        copy(target).refused(1, &["mount point"]);
    }
    host.script("echo edited >conf; minictl exec app cat /conf")
        .ok()
        .prints("edited");
    host.minictl("stop -t 0 app").ok();
    copy("/conf").refused(1, &["mount point"]);
    host.script("tar -c new | minictl cp - app:/t")
        .refused(1, &["tmpfs"]);
    host.minictl("rm app").ok();
}
