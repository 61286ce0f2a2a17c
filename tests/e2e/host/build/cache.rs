//! The build cache: what runs again, builds at the same time, pruning, and builds that are killed.

use tests::command::Running;
use tests::host::Host;
use tests::wait::eventually;

use super::{context, executed, inside};

#[test]
fn only_steps_whose_input_has_changed_run_again() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        "FROM BASE AS compile
COPY source /
RUN head -c 3 /source > /program
FROM BASE
ARG V
COPY --from=compile /program /
RUN cat /proc/sys/kernel/random/uuid > /random
COPY --link asset /
",
    );
    host.write_file("context/source", "one");
    host.write_file("context/asset", "asset");
    let build = |options: &str| {
        host.minictl(format!("build --network none -t app {options} {path}"))
            .ok()
    };
    let id = || host.minictl("images -q app").ok().text();
    assert_eq!(executed(&build("")).len(), 5);
    let first = id();

    host.write_file("context/source", "one");
    host.write_file("context/unused", "");
    assert_eq!(executed(&build("--build-arg HTTP_PROXY=x")), [""; 0]);
    assert_eq!(id(), first);

    // The program that comes out is the same, so the second stage stays.
    host.write_file("context/source", "one more");
    let compile = ["COPY source /", "RUN head -c 3 /source > /program"];
    assert_eq!(executed(&build("")), compile);
    assert_eq!(executed(&build("--no-cache-filter compile")), compile);
    assert_eq!(id(), first);

    let random = "RUN cat /proc/sys/kernel/random/uuid > /random";
    assert_eq!(executed(&build("--build-arg V=2")), [random]);
    inside(&host, "app", "cat /program /asset").prints("oneasset");

    host.minictl("builder prune -f --filter until=1h")
        .ok()
        .has("kept: used recently");
    host.minictl("image prune -f").ok();
    host.minictl("builder prune -f")
        .ok()
        .has("removed")
        .has("kept: used by image app:latest");
    host.minictl("rmi app").ok();
    host.minictl("system prune -f").ok();
    host.minictl("builder du").ok().has("Total: 0B");
    let layers = host.data_root().join("images/layers");
    assert_eq!(layers.read_dir().unwrap().count(), 1);
}

#[test]
fn source_date_epoch_makes_builds_reproducible() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        "FROM BASE AS settings
ENV A=b
FROM settings
WORKDIR /w
COPY old new ./
RUN echo made > made
",
    );
    let created = |image: &str| {
        host.minictl(["image", "inspect", "-f", "{{.Created}}", image])
            .ok()
            .text()
    };
    host.minictl(format!("build -t settings --target settings {path}"))
        .ok();
    assert_eq!(created("settings"), created("127.0.0.1:5000/busybox"));

    // In a build that adds a layer, ENV is not as old as the base image.
    host.write_file("context/old", "");
    host.write_file("context/new", "");
    host.minictl(format!("build --network none -t app {path}"))
        .ok();
    let times = host
        .minictl("history --format {{.CreatedAt}} app")
        .ok()
        .lines();
    assert_eq!(times[3], times[2]);

    let build = |options: &str| {
        host.sh(&format!("cd {path}; touch -d @1000 old; touch new"))
            .ok();
        let epoch = "--build-arg SOURCE_DATE_EPOCH=1000000000";
        let build = format!("build -q --no-cache --network none -t app {epoch} {options} {path}");
        host.minictl(build).ok().text()
    };
    assert_eq!(build(""), build(""));
    assert!(created("app").starts_with("2001-09-09T01:46:40"));
    inside(&host, "app", "echo $(stat -c %Y . old new made)")
        .prints("1000000000 1000 1000000000 1000000000");
    build("-o type=image,rewrite-timestamp=false");
    inside(&host, "app", "test $(stat -c %Y made) -gt 1000000000");
}

/// A Dockerfile in which each stage waits until the other one has started. The second then waits
/// until the file `go` is in the cache directory.
const MEETING: &str = "FROM BASE AS a
RUN --mount=type=cache,target=/c touch /c/a; until [ -e /c/b ]; do sleep 0.05; done; echo a > /a
FROM BASE
RUN echo first > /first
RUN --mount=type=cache,target=/c touch /c/b; until [ -e /c/a ]; do sleep 0.05; done; \\
    echo wait''ing; until [ -e /c/go ]; do sleep 0.05; done
COPY --from=a /a /
";

pub(super) fn start_and_wait(host: &Host, path: &str) -> Running {
    let build = host.spawn(format!("build --network none -t app {path}"));
    eventually("the command waits", || {
        build.stderr().contains("waiting").then_some(())
    });
    build
}

pub(super) fn let_go(host: &Host) {
    let mounts = host.data_root().join("build-cache/mounts");
    host.sh(&format!("cd {}/*/data; touch go", mounts.display()))
        .ok();
}

#[test]
fn builds_share_running_steps_and_are_safe_from_pruning() {
    let mut host = tests::host!();
    let path = context(&mut host, MEETING);
    let first = start_and_wait(&host, &path);
    let second = host.spawn(format!("build --network none -t twin {path}"));
    eventually("the second build reaches the step", || {
        second.stderr().contains("[stage-1 2/3]").then_some(())
    });
    assert_eq!(host.containers(), [""; 0]);
    host.minictl("system prune -af").ok();
    host.minictl("builder prune -af")
        .ok()
        .has("kept: used by a running build");
    let_go(&host);
    first.wait().ok();
    assert!(!second.wait().ok().stderr.contains("waiting"));
    inside(&host, "twin", "cat /first /a").prints("first\na");
}

#[test]
fn an_interrupted_or_killed_build_leaves_nothing_and_continues() {
    let mut host = tests::host!();
    let path = context(&mut host, MEETING);
    let build = start_and_wait(&host, &path);
    build.signal(libc::SIGINT);
    build.wait().refused(130, &["interrupted"]);
    assert_eq!(host.leaks(), [""; 0]);

    start_and_wait(&host, &path).kill9();
    host.minictl("images").ok();
    assert_eq!(host.leaks(), [""; 0]);

    let_go(&host);
    let built = host.minictl(format!("build --network none {path}")).ok();
    assert!(!executed(&built).contains(&"RUN echo first > /first"));
}

#[test]
fn a_build_may_be_killed_at_any_moment() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        "FROM BASE\nWORKDIR /w\nCOPY . .\nRUN --mount=target=/m cp /m/Dockerfile copy\nCOPY --link . /l\n",
    );
    let build = format!("build --no-cache -t app {path}");
    let started = std::time::Instant::now();
    host.minictl(&*build).ok();
    let whole = started.elapsed();
    for tenth in 1..10 {
        let running = host.spawn(&*build);
        std::thread::sleep(whole * tenth / 10);
        running.kill9();
    }
    host.minictl(format!("build -t app {path}")).ok();
    inside(&host, "app", "cmp copy /l/Dockerfile");

    // The same for a push, and for the removal of all that the killed builds have left.
    let pushed = "127.0.0.1:5000/app";
    host.minictl(format!("tag app {pushed}")).ok();
    for command in [&format!("push {pushed}"), "system prune -f"] {
        for hundredth in [2, 4, 8, 16] {
            let running = host.spawn(command);
            std::thread::sleep(whole * hundredth / 100);
            running.kill9();
        }
        host.minictl(command).ok();
    }
    host.minictl("image verify").ok().prints("No damage found");
    // A rare kill leaves a partial blob like this one, which is kept for a day.
    let partial = "0".repeat(64);
    host.sh(&format!("cd $MINI_DATA_ROOT/images/ingest && mkdir {partial} && touch {partial}/data && find . -exec touch -d '2 days ago' {{}} +")).ok();
    host.minictl("system prune -af").ok();
    inside(&host, pushed, "cmp copy /l/Dockerfile");
}

#[test]
fn a_step_that_leaves_an_empty_layer_invalidates_the_next() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        "FROM BASE AS compile
RUN --mount=type=bind,source=src,target=/src --mount=type=cache,target=/t cp /src/main /t/app
FROM compile
RUN --mount=type=cache,target=/t cp /t/app /app
",
    );
    let build = |flags: &str| {
        host.minictl(format!("build --network none -t app {flags} {path}"))
            .ok()
    };
    for (version, steps) in [("v1", 2), ("v2", 2), ("v1", 0)] {
        host.write_file("context/src/main", version);
        assert_eq!(executed(&build("")).len(), steps);
        super::inside(&host, "app", "cat /app").prints(version);
    }
    assert_eq!(executed(&build("--no-cache-filter compile")).len(), 2);
}
