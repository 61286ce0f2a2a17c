//! The rows for images: `build`, `push` and `pull` of the demo's application.

use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;

use tests::command::run;
use tests::docker_socket::DockerSocket;
use tests::images::{busybox, repository};
use tests::registry::Registry;
use tests::{Running, eventually};

use crate::host::rows::Bench;
use crate::measure::{Cost, Count, cost, divisor, median, peak_memory, scaled};
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};

const ROUNDS: usize = 5;
/// The peers need minutes for each round of builds.
const BUILD_ROUNDS: usize = 3;
/// The number of source files in the context of a build, 100 in each directory.
const FILES: Count = Count(20_000);
/// Where builds get their Debian packages.
const MIRROR: &str = "127.0.0.1:8000";
/// The most that a command may take, in MB, without the processes of `RUN`.
const MEMORY: Bar = Bar::limit(Below(64.0));

/// A build from nothing, the same again, and one after a source file has changed. Every builder has
/// the base image already.
pub(crate) fn build(bench: &Bench<'_>) -> Vec<Row> {
    let _mirror = serve_packages(bench);
    let base = base_image(bench);
    let original = write_context(bench, &base).display().to_string();

    let rounds: Vec<[[Cost; 3]; 3]> = (0..scaled(BUILD_ROUNDS))
        .map(|round| {
            bench.host.minictl(format!("pull -q {base}")).ok();
            run(buildah(bench, &["pull", "--tls-verify=false", &base])).ok();
            bench.docker.ok(bench.host, &["pull", &base]);
            // A new path, so that no builder knows its files.
            let path = &format!("{}/context-{round}", bench.disk.display());
            bench.host.sh(&format!("cp -r {original} {path}")).ok();
            let all_build = |options: &[&str]| {
                let line = [options, &["--network=host", "-t", "app", path]].concat();
                let line = |verb: &[&'static str]| [verb, &line].concat();
                let docker = line(&["buildx", "build"]);
                [
                    bench.minictl(&line(&["build"])),
                    buildah(bench, &line(&["bud", "--layers", "--isolation=chroot"])),
                    bench.docker.client(bench.host, &docker),
                ]
                .map(|command| after_sync(bench, command))
            };
            let from_nothing = all_build(&["--no-cache"]);
            let unchanged = all_build(&[]);
            let change = format!("echo '// round {round}' >{path}/app/src/0/0.js");
            bench.host.sh(&change).ok();
            let changed = all_build(&[]);
            remove_builds(bench, path);
            [from_nothing, unchanged, changed]
        })
        .collect();

    let mut rows = Vec::new();
    let works = [
        (
            "build of the demo image from nothing",
            Bar::limit(AtMost(0.9)).goal(AtMost(0.8)),
        ),
        (
            "the same again, nothing changed",
            Bar::limit(AtMost(0.15)).goal(AtMost(0.1)),
        ),
        (
            "the same, one of 20,000 files changed",
            Bar::limit(AtMost(0.45)).goal(AtMost(0.3)),
        ),
    ];
    for (phase, (work, bar)) in works.into_iter().enumerate() {
        for (peer, name) in [(1, "buildah"), (2, "docker buildx")] {
            let pair = |round: &[[Cost; 3]; 3]| [round[phase][0], round[phase][peer]];
            rows.push(time_row(work, name, bar, rounds.iter().map(pair)));
        }
    }
    let ours = rounds.iter().flatten().map(|[ours, ..]| *ours);
    let [dockerd, _] = bench.docker.daemons();
    rows.push(memory_row("build", ours, "dockerd", peak_memory(dockerd)));
    rows
}

/// Measures three builds by `docker build` on our socket and on dockerd's, and one on a host that
/// has only the base image. That takes its cache from the pushed image, the only kind that dockerd
/// can write to a registry.
pub(crate) fn docker_build(bench: &Bench<'_>) -> Vec<Row> {
    let _mirror = serve_packages(bench);
    let base = base_image(bench);
    let server = DockerSocket::start(bench.host);
    let path = write_context(bench, &base).display().to_string();
    let sockets = [
        ("ours", server.path().to_owned()),
        ("theirs", bench.docker.socket()),
    ];
    let both = |line: &str| {
        sockets.each_ref().map(|(side, socket)| {
            let line = line.replace("NAME", &format!("127.0.0.1:5000/{side}"));
            after_sync(
                bench,
                bench.docker.client_at(
                    bench.host,
                    socket,
                    &line.split_whitespace().collect::<Vec<_>>(),
                ),
            )
        })
    };
    let build = |options: &str| both(&format!("build --network=host -t NAME {options} {path}"));
    let change = || {
        bench
            .host
            .sh(&format!("echo // >>{path}/app/src/0/0.js"))
            .ok()
    };
    let forget = || ["rmi NAME", "image prune -f", "builder prune -af"].map(both);
    both(&format!("pull {base}"));
    let rounds: Vec<_> = (0..scaled(BUILD_ROUNDS))
        .map(|_| {
            let from_nothing = build("");
            let unchanged = build("");
            change();
            let changed = build("");
            build("--push --cache-to type=inline");
            forget();
            change();
            let cached = build("--cache-from type=registry,ref=NAME");
            forget();
            [from_nothing, unchanged, changed, cached]
        })
        .collect();
    let works = [
        (
            "docker build of the demo image from nothing",
            Bar::limit(AtMost(0.75)).goal(AtMost(0.45)),
        ),
        (
            "the same again, nothing changed",
            Bar::limit(AtMost(1.2)).goal(AtMost(0.4)),
        ),
        (
            "the same, one of 20,000 files changed",
            Bar::limit(AtMost(0.65)).goal(AtMost(0.4)),
        ),
        (
            "the same on a fresh host, with a cache in a registry",
            Bar::limit(AtMost(0.65)).goal(AtMost(0.5)),
        ),
    ];
    let row = |(phase, (work, bar))| {
        time_row(
            work,
            "dockerd",
            bar,
            rounds.iter().map(|round: &[_; 4]| round[phase]),
        )
    };
    works.into_iter().enumerate().map(row).collect()
}

/// Removes the images, caches and context of a round. Several rounds would fill the disk.
fn remove_builds(bench: &Bench<'_>, context: &str) {
    let host = bench.host;
    for words in [&["rmi", "app"][..], &["image", "prune", "-f"]] {
        run(bench.minictl(words)).ok();
        bench.docker.ok(host, words);
    }
    host.minictl("builder prune -af").ok();
    bench.docker.ok(host, &["buildx", "prune", "-af"]);
    run(buildah(bench, &["rmi", "--all", "--force"])).ok();
    host.sh(&format!("rm -r {context}")).ok();
}

/// A push to an empty registry, and then one of an image with one other layer. skopeo sends the
/// same compressed layers, from a directory.
pub(crate) fn push(bench: &Bench<'_>) -> Vec<Row> {
    let host = bench.host;
    let disk = bench.disk.display();
    let names = [1, 2].map(|version| {
        let name = format!("127.0.0.1:5001/app:{version}");
        let dockerfile = format!("FROM {}\nCOPY version /app/\n", bench.large);
        host.write_file("version/Dockerfile", dockerfile);
        host.write_file("version/version", version.to_string());
        let context = host.path("version").display().to_string();
        host.minictl(format!("build -t {name} {context}")).ok();
        host.minictl(format!("save -o {disk}/app.tar {name}")).ok();
        host.sh(&format!(
            "cd {disk}; skopeo copy -q oci-archive:app.tar oci:layout:{version}; rm app.tar"
        ))
        .ok();
        (version, name)
    });
    let to_empty_registry = |push: &dyn Fn(u32, &str) -> Command| {
        let storage = bench.disk.join("registry");
        let registry = Registry::start(host.namespaces(), &storage, 5001, None);
        let both = names.each_ref();
        let costs = both.map(|(version, name)| after_sync(bench, push(*version, name)));
        drop(registry);
        host.sh(&format!("rm -r {}", storage.display())).ok();
        costs
    };
    let ours = |_, name: &str| bench.minictl(&["push", "-q", name]);
    let skopeo = |version, name: &str| {
        let mut command = host.command("skopeo");
        command.args(["copy", "-q", "--dest-tls-verify=false"]);
        command.arg(format!("oci:{disk}/layout:{version}"));
        command.arg(format!("docker://{name}"));
        command
    };
    let rounds: Vec<[[Cost; 2]; 2]> = (0..scaled(ROUNDS))
        .map(|_| [to_empty_registry(&ours), to_empty_registry(&skopeo)])
        .collect();

    let works = [
        "push of the demo image (120 MB compressed)",
        "the same, one layer changed",
    ];
    let mut rows = Vec::new();
    for (phase, work) in works.into_iter().enumerate() {
        let pairs = rounds.iter().map(|round| round.map(|costs| costs[phase]));
        rows.push(time_row(
            work,
            "skopeo",
            Bar::limit(AtMost(0.9)).goal(AtMost(0.5)),
            pairs,
        ));
    }
    let costs = |tool: usize| rounds.iter().flat_map(move |round| round[tool]);
    rows.push(memory_row("push", costs(0), "skopeo", largest(costs(1))));
    rows
}

/// A pull that unpacks all layers.
pub(crate) fn pull(bench: &Bench<'_>) -> Vec<Row> {
    let host = bench.host;
    let image = bench.large.as_str();
    // A store of its own: the other rows keep layers of this image.
    let store = bench.disk.join("pulled");
    let round = |_| {
        let mut pull = bench.minictl(&["pull", "-q", image]);
        pull.env("MINI_DATA_ROOT", &store);
        let ours = after_sync(bench, pull);
        host.sh(&format!("rm -r {}", store.display())).ok();
        let ctr = |arguments: &[&str]| bench.docker.ctr(host, arguments);
        let theirs = after_sync(bench, ctr(&["images", "pull", "--plain-http", image]));
        run(ctr(&["images", "rm", "--sync", image])).ok();
        [ours, theirs]
    };
    let rounds: Vec<[Cost; 2]> = (0..scaled(4 * ROUNDS)).map(round).collect();
    let work = "pull and unpack of the 4-layer demo image (120 MB compressed)";
    let ours = rounds.iter().map(|[ours, _]| *ours);
    let [_, containerd] = bench.docker.daemons();
    vec![
        time_row(work, "ctr", Bar::limit(AtMost(0.5)), rounds.iter().copied()),
        memory_row("pull", ours, "containerd", peak_memory(containerd)),
    ]
}

/// Serves the packages that the application installs, until the result is dropped.
fn serve_packages(bench: &Bench<'_>) -> Running {
    let setup = Command::new(repository().join("tests/setup/app-packages")).output();
    let setup = setup.expect("tests/setup/app-packages runs");
    assert!(setup.status.success(), "{setup:?}");
    let directory = String::from_utf8_lossy(&setup.stdout);
    let mut httpd = bench.host.command(busybox());
    httpd.args(["httpd", "-f", "-p", MIRROR, "-h", directory.trim()]);
    let httpd = Running::start(httpd);
    let answers = || eventually("the mirror listens", || TcpStream::connect(MIRROR).ok());
    bench.host.namespaces().enter(answers);
    httpd
}

/// Pushes an image of Debian that gets its packages from [`MIRROR`], and returns its name.
fn base_image(bench: &Bench<'_>) -> String {
    let host = bench.host;
    let debian = &bench.debian;
    let sources = format!("deb [trusted=yes] http://{MIRROR} ./");
    let dockerfile = format!(
        "FROM {debian}\nRUN cd /etc/apt && rm -f sources.list.d/* && echo '{sources}' >sources.list"
    );
    host.write_file("base/Dockerfile", dockerfile);
    let name = debian.replace(":latest", ":local");
    let context = host.path("base");
    host.minictl(format!("build --push -t {name} {}", context.display()))
        .ok();
    name
}

/// Writes the demo's application, with [`FILES`] more files of about 1 kB, and returns its
/// directory.
fn write_context(bench: &Bench<'_>, base: &str) -> PathBuf {
    let context = bench.host.path("context");
    let original = repository().join("tests/images/blog-app");
    let copy = format!("cp -rT {} {}", original.display(), context.display());
    bench.host.sh(&copy).ok();
    let recipe = fs::read_to_string(original.join("Containerfile")).expect("the Containerfile");
    let recipe = if divisor() == 1 {
        recipe.replace("localhost/debian", base)
    } else {
        // Installing Node takes most of the time, and can't be divided.
        format!("FROM {base}\nRUN apt-get update -q\nCOPY app /app\n")
    };
    fs::remove_file(context.join("Containerfile")).expect("remove the Containerfile");
    fs::write(context.join("Dockerfile"), recipe).expect("write the Dockerfile");
    for number in 0..FILES.get() {
        let directory = context.join(format!("app/src/{}", number / 100));
        fs::create_dir_all(&directory).expect("a directory of the context");
        let line = |line| format!("exports.value{line} = () => {};\n", number * line);
        let source: String = (0..32).map(line).collect();
        fs::write(directory.join(format!("{number}.js")), source).expect("write a source file");
    }
    context
}

fn buildah(bench: &Bench<'_>, arguments: &[&str]) -> Command {
    let mut command = bench.host.command("buildah");
    command.arg("--root").arg(bench.disk.join("buildah"));
    command.arg("--runroot").arg(bench.host.path("buildah"));
    command.arg("--storage-driver=overlay").args(arguments);
    command.env("TMPDIR", &bench.disk);
    command
}

/// Measures a command that does not have to wait for what others have written.
fn after_sync(bench: &Bench<'_>, command: Command) -> Cost {
    let sync = format!("sync -f {}", bench.disk.display());
    bench.host.sh(&sync).ok();
    cost(command)
}

/// Returns a row with the median times of the rounds, each of which has our cost and the peer's.
fn time_row(
    work: &str,
    peer_name: &'static str,
    bar: Bar,
    rounds: impl Iterator<Item = [Cost; 2]>,
) -> Row {
    let (ours, peer): (Vec<f64>, Vec<f64>) = rounds
        .map(|[ours, peer]| (ours.seconds, peer.seconds))
        .unzip();
    Row {
        work: work.to_owned(),
        rounds: ours.len().to_string(),
        ours: median(ours),
        peer: Some((peer_name, median(peer))),
        unit: "s",
        bar,
    }
}

fn memory_row(
    verb: &str,
    ours: impl Iterator<Item = Cost> + Clone,
    peer_name: &'static str,
    peer: f64,
) -> Row {
    Row {
        work: format!("peak memory of {verb} (RSS), the largest of all rounds"),
        rounds: ours.clone().count().to_string(),
        ours: largest(ours),
        peer: Some((peer_name, peer)),
        unit: "MB",
        bar: MEMORY,
    }
}

fn largest(costs: impl Iterator<Item = Cost>) -> f64 {
    costs.map(|cost| cost.memory).fold(0.0, f64::max)
}
