//! `minictl logs`.

#[testkit::settings(tier = quick)]
#[test]
fn both_streams_are_kept_apart_and_in_order() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -d --name two --network none {image} sh -c 'echo one; echo bad >&2; echo two; printf end'"))
    .ok();
    host.minictl("wait two").ok().prints("0");
    let logs = host.minictl("logs two").ok();
    assert_eq!(
        (logs.stdout.as_str(), logs.stderr.as_str()),
        ("one\ntwo\nend", "bad\n")
    );
    let tail = host.minictl("logs --tail 1 two").ok();
    assert_eq!(tail.stdout, "end");
    let stamped = host.minictl("logs -t two").ok();
    let first = stamped.stdout.lines().next().unwrap_or_default();
    assert!(
        first.starts_with("20") && first.contains('T') && first.ends_with(" one"),
        "{stamped}"
    );
    host.minictl("rm two").ok();
    host.minictl("logs two").refused(1, &["two"]);
}

#[test]
fn logs_follow_prints_each_line_at_once_and_ends_with_the_container() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -d --name talks --network none {image} sh -c 'echo before; sleep 0.5; echo after; sleep 0.5'"))
    .ok();
    let follower = host.spawn("logs -f talks");
    tests::eventually("the first line", || {
        follower.stdout().contains("before").then_some(())
    });
    follower.wait().ok().prints("before\nafter");
    host.minictl("rm talks").ok();
}

#[test]
fn logs_follow_continues_when_the_log_is_truncated_deleted_or_renamed() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!(
        "run -d --name talks --network none {image} sleep 1000"
    ))
    .ok();
    let say = |word: &str| {
        let script = format!("echo {word} >/proc/1/fd/1");
        host.minictl(["exec", "talks", "sh", "-c", &script]).ok();
    };
    let id = host.inspect("talks", "/Id");
    let log = host
        .data_root()
        .join("containers")
        .join(id.as_str().expect("an id"))
        .join("log");
    let follower = host.spawn("logs -f talks");
    let mut seen = String::new();
    let mut hears = |word: &str| {
        say(word);
        seen += &format!("{word}\n");
        tests::eventually(word, || (follower.stdout() == seen).then_some(()));
    };
    hears("first");
    let file = std::fs::File::options().write(true).open(&log);
    file.and_then(|file| file.set_len(0)).expect("truncated");
    hears("truncated");
    std::fs::remove_file(&log).expect("deleted");
    hears("deleted");
    std::fs::rename(&log, log.with_extension("old")).expect("renamed");
    hears("renamed");
    assert_eq!(host.minictl("logs talks").ok().stdout, "renamed\n");
    host.minictl("rm -f talks").ok();
    follower.wait();
}

#[test]
fn large_logs_are_complete_or_rotated() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!(
        "run -d --name flood --network none {image} seq 1 50000"
    ))
    .ok();
    host.minictl("wait flood").ok();
    assert_eq!(host.minictl("logs flood").ok().lines().len(), 50_000);
    let options = ["--log-opt", "max-size=64k", "--log-opt", "max-file=2"];
    let mut line = vec!["run", "-d", "--name", "small", "--network", "none"];
    line.extend(options);
    line.extend([image.as_str(), "seq", "1", "50000"]);
    host.minictl(line).ok();
    host.minictl("wait small").ok();
    let kept = host.minictl("logs small").ok();
    assert!(
        kept.lines().len() < 10_000,
        "rotated: {} lines",
        kept.lines().len()
    );
    assert!(
        kept.stdout.ends_with("\n50000\n"),
        "the end is what is kept"
    );
    // The default is three files of 10 MiB.
    let line = ["run", "-d", "--name", "much", "--network", "none", &image];
    host.minictl([&line[..], &["head", "-c", "45000000", "/dev/zero"]].concat())
        .ok();
    host.minictl("wait much").ok();
    let files = "cat $MINI_DATA_ROOT/containers/$(basename $(readlink $MINI_DATA_ROOT/names/much))/log* | wc -c";
    let kept: u64 = host.sh(files).ok().text().parse().expect("a number");
    assert!(
        (10 << 20..=31 << 20).contains(&kept),
        "{kept} bytes are kept"
    );
    host.minictl("rm flood small much").ok();
}
