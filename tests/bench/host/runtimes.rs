//! `minirun` beside other OCI runtimes, on one bundle with the mounts, masked paths and seccomp
//! profile that Docker's containers have.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use serde_json::{Value, json};
use tests::bundle::Bundle;
use tests::command::run;
use tests::host::binary;
use tests::namespaces::Namespaces;
use tests::{Running, eventually};

use crate::host::rows::Bench;
use crate::measure::{PAUSE, median, peak_memory, scaled};
use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};

const ROUNDS: usize = 100;
const CONTAINERS: usize = 1000;
const AT_A_TIME: usize = 8;
/// The bar beside crun: we must be at least 2.5 times as fast.
const BESIDE_CRUN: Bar = Bar::limit(AtMost(0.75)).goal(AtMost(0.4));

/// One of the runtimes that are compared.
struct Runtime<'a> {
    program: PathBuf,
    /// The name of the runtime, with its version.
    name: &'static str,
    root: PathBuf,
    namespaces: &'a Namespaces,
}

pub(crate) fn all(bench: &Bench<'_>) -> Vec<Row> {
    // crun refuses a hybrid of cgroup v1 and v2, so there all runtimes get only v1.
    let namespaces = Namespaces::new();
    namespaces.enter(|| {
        Command::new("umount")
            .arg("/sys/fs/cgroup/unified")
            .output()
            .expect("umount")
    });
    let crun = std::env::var("MINI_CRUN").unwrap_or_else(|_| "crun".to_owned());
    let [ours, crun, runc] = [binary("minirun"), crun.into(), "runc".into()]
        .map(|program| Runtime::new(bench, program, &namespaces));
    let config = config(bench);
    let bundle = |id: &str, args: Value| {
        let mut bundle = Bundle::new(bench.host, id, "");
        let cgroup = bundle.config["linux"]["cgroupsPath"].take();
        bundle.config = config.clone();
        let bundle = bundle
            .set("/linux/cgroupsPath", cgroup)
            .set("/process/args", args);
        bundle.write();
        bundle
    };
    let quick: Vec<_> = (0..AT_A_TIME)
        .map(|number| bundle(&format!("true{number}"), json!(["/bin/true"])))
        .collect();
    let idle = ["idle0", "idle1"].map(|id| bundle(id, json!(["/bin/sleep", "10000"])));
    let floor = floor(bench, &quick[0], &namespaces);

    let run_true = |runtime: &Runtime<'_>| succeed(runtime.on_bundle("run", &quick[0]));
    let in_steps = |runtime: &Runtime<'_>| {
        succeed(runtime.on_bundle("create", &quick[0]));
        succeed(runtime.command(&["start", quick[0].id()]));
        succeed(runtime.command(&["delete", "--force", quick[0].id()]));
    };
    let beside_crun = |work: &str, pause: bool, action: &dyn Fn(&Runtime<'_>)| {
        compare(
            work,
            pause,
            &|| action(&ours),
            (crun.name, &|| action(&crun)),
            BESIDE_CRUN,
        )
    };
    let mut rows = vec![
        compare(
            "run /bin/true",
            true,
            &|| run_true(&ours),
            (runc.name, &|| run_true(&runc)),
            Bar::NONE,
        ),
        compare(
            "run /bin/true",
            true,
            &|| run_true(&ours),
            ("floor.c", &|| succeed(floor())),
            Bar::limit(AtMost(4.5)).goal(AtMost(2.0)),
        ),
        beside_crun("run /bin/true", true, &run_true),
        beside_crun("run /bin/true, back to back", false, &run_true),
        while_busy(|| beside_crun("run /bin/true, all processors busy", false, &run_true)),
        beside_crun("create, start and delete", true, &in_steps),
    ];
    let [own_time, crun_time] = [&ours, &crun].map(|runtime| runtime.run_many(&quick));
    let work = format!("{} containers, {AT_A_TIME} at a time", scaled(CONTAINERS));
    rows.push(row(
        &work,
        1,
        own_time,
        (crun.name, crun_time),
        "s",
        BESIDE_CRUN,
    ));
    rows.extend(with_running_containers([&ours, &crun], &idle));
    for row in &mut rows {
        row.work.insert_str(0, "minirun: ");
    }
    rows
}

/// The rows for `exec` and for memory.
fn with_running_containers(runtimes: [&Runtime<'_>; 2], bundles: &[Bundle<'_>; 2]) -> [Row; 2] {
    let running = [0, 1].map(|which| {
        let runtime = runtimes[which];
        let bundle = &bundles[which];
        let running = Running::start(runtime.on_bundle("run", bundle));
        eventually("the container runs", || {
            run(runtime.command(&["state", bundle.id()]))
                .stdout
                .contains("running")
                .then_some(())
        });
        running
    });
    let exec = |which: usize| {
        succeed(runtimes[which].command(&["exec", bundles[which].id(), "/bin/true"]))
    };
    let crun = runtimes[1].name;
    let exec = compare(
        "exec /bin/true",
        true,
        &|| exec(0),
        (crun, &|| exec(1)),
        BESIDE_CRUN,
    );
    let [ours, theirs] = [0, 1].map(|which| peak_memory(running[which].pid()));
    for (which, running) in running.into_iter().enumerate() {
        succeed(runtimes[which].command(&["kill", bundles[which].id(), "KILL"]));
        running.wait();
    }
    [
        exec,
        row(
            "peak resident memory of run",
            1,
            ours,
            (crun, theirs),
            "MB",
            Bar::limit(AtMost(1.5)).goal(AtMost(1.0)),
        ),
    ]
}

impl<'a> Runtime<'a> {
    fn new(bench: &Bench<'_>, program: PathBuf, namespaces: &'a Namespaces) -> Runtime<'a> {
        let mut version = Command::new(&program);
        version.arg("--version");
        let name = run(version).ok().lines()[0].replace(" version", "");
        Runtime {
            root: bench.host.run_root().join(name.replace(' ', "-")),
            name: name.leak(),
            program,
            namespaces,
        }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        self.namespaces.start_inside(&mut command);
        command.arg("--root").arg(&self.root).args(arguments);
        command
    }

    fn on_bundle(&self, verb: &str, bundle: &Bundle<'_>) -> Command {
        let mut command = self.command(&[verb, "--bundle"]);
        command.arg(bundle.directory()).arg(bundle.id());
        command
    }

    /// The seconds for many containers, with one thread for each bundle.
    fn run_many(&self, bundles: &[Bundle<'_>]) -> f64 {
        let start = Instant::now();
        let each = scaled(CONTAINERS).div_ceil(bundles.len());
        std::thread::scope(|scope| {
            for bundle in bundles {
                scope.spawn(move || (0..each).for_each(|_| succeed(self.on_bundle("run", bundle))));
            }
        });
        start.elapsed().as_secs_f64()
    }
}

/// The template of `minirun spec`, with the seccomp profile that `minictl` gives a container.
fn config(bench: &Bench<'_>) -> Value {
    let read = |path: PathBuf| -> Value {
        serde_json::from_slice(&std::fs::read(path).expect("a config.json")).expect("JSON")
    };
    let id = run(bench.minictl(&["run", "-d", &bench.small, "sleep", "1000"]))
        .ok()
        .text();
    let mut of_engine = read(
        bench
            .host
            .run_root()
            .join("runtime")
            .join(&id)
            .join("config.json"),
    );
    run(bench.minictl(&["rm", "-f", &id])).ok();
    let mut spec = Command::new(binary("minirun"));
    spec.arg("spec").current_dir(bench.host.directory());
    run(spec).ok();
    let mut config = read(bench.host.path("config.json"));
    config["linux"]["seccomp"] = of_engine["linux"]["seccomp"].take();
    config["process"]["terminal"] = json!(false);
    config["ociVersion"] = json!("1.0.2");
    config
}

/// Compiles `floor.c`, and returns its command.
fn floor<'a>(
    bench: &Bench<'_>,
    bundle: &Bundle<'_>,
    namespaces: &'a Namespaces,
) -> impl Fn() -> Command + use<'a> {
    let source = bench.host.write_file("floor.c", include_str!("floor.c"));
    let program = bench.host.path("floor");
    let rootfs = bundle.rootfs();
    let mut compiler = Command::new("cc");
    compiler
        .args(["-O2", "-static", "-o"])
        .args([&program, &source]);
    run(compiler).ok();
    move || {
        let mut command = Command::new(&program);
        namespaces.start_inside(&mut command);
        command.arg(&rootfs).arg("/bin/true");
        command
    }
}

/// Runs a command without pipes, because a created container would keep them open.
fn succeed(mut command: Command) {
    let status = command.stdin(Stdio::null()).stdout(Stdio::null()).status();
    assert!(
        status.expect("the command starts").success(),
        "{command:?} has failed"
    );
}

/// Times both in turns. With `pause`, the machine is left alone before each start.
fn compare(
    work: &str,
    pause: bool,
    ours: &dyn Fn(),
    peer: (&'static str, &dyn Fn()),
    bar: Bar,
) -> Row {
    let time = |action: &dyn Fn()| {
        if pause {
            std::thread::sleep(PAUSE);
        }
        let start = Instant::now();
        action();
        start.elapsed().as_secs_f64() * 1e3
    };
    let rounds = scaled(ROUNDS);
    // The first round fills caches.
    let times: Vec<_> = (0..=rounds).map(|_| (time(ours), time(peer.1))).collect();
    let (ours, theirs): (Vec<f64>, Vec<f64>) = times.into_iter().skip(1).unzip();
    row(
        work,
        rounds,
        median(ours),
        (peer.0, median(theirs)),
        "ms",
        bar,
    )
}

fn while_busy(measure: impl FnOnce() -> Row) -> Row {
    let done = Arc::new(AtomicBool::new(false));
    for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
        let done = Arc::clone(&done);
        std::thread::spawn(move || {
            while !done.load(Ordering::Relaxed) {
                std::hint::spin_loop()
            }
        });
    }
    let row = measure();
    done.store(true, Ordering::Relaxed);
    row
}

fn row(
    work: &str,
    rounds: usize,
    ours: f64,
    peer: (&'static str, f64),
    unit: &'static str,
    bar: Bar,
) -> Row {
    Row {
        work: work.to_owned(),
        rounds: rounds.to_string(),
        ours,
        peer: Some(peer),
        unit,
        bar,
    }
}
