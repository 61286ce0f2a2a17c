//! A host for one test.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tempfile::TempDir;
use testkit::wait;

use crate::args::Args;
use crate::command::{Output, Running, run};
use crate::image::Image;
use crate::leaks::{HostResources, Leaks, is_zombie};
use crate::namespaces::Namespaces;
use crate::registry::Registry;
use crate::{images, sweep};

static HOSTS: AtomicU32 = AtomicU32::new(0);
static SWEPT: Once = Once::new();

/// A host with its own network, mounts, state directories and cgroups. To `minictl` and `minirun`
/// it looks like a machine.
///
/// Dropping it removes everything, and fails if the test has left anything behind.
#[derive(Debug)]
pub struct Host {
    namespaces: Namespaces,
    directory: TempDir,
    cgroup_parent: String,
    environment: BTreeMap<String, String>,
    before: Leaks,
    registry: Option<Registry>,
    check: bool,
}

impl Host {
    /// Creates a host. If the machine can't have one, this returns `None`, and the test is skipped.
    pub fn start() -> Option<Host> {
        if !testkit::has(testkit::Need::Hosts) {
            return None;
        }
        SWEPT.call_once(sweep::sweep);
        let number = HOSTS.fetch_add(1, Ordering::Relaxed);
        let cgroup_parent = format!("/{}{}-{number}", sweep::PREFIX, std::process::id());
        let directory = tempfile::Builder::new()
            .prefix(&format!("{}{}-", sweep::PREFIX, std::process::id()))
            .tempdir()
            .expect("a temporary directory");
        for name in ["data", "run", "home"] {
            fs::create_dir(directory.path().join(name)).expect("a directory of the host");
        }
        let path = |name: &str| directory.path().join(name).display().to_string();
        let mut environment = BTreeMap::from([
            ("MINI_DATA_ROOT".to_owned(), path("data")),
            ("MINI_RUN_ROOT".to_owned(), path("run")),
            ("MINI_CGROUP_PARENT".to_owned(), cgroup_parent.clone()),
            ("HOME".to_owned(), path("home")),
            (
                "PATH".to_owned(),
                "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned(),
            ),
        ]);
        // Scripts look for the cached images, and the runner prints the debug log of a failed test.
        for name in ["MINI_CACHE", "MINI_DEBUG_FILE"] {
            if let Ok(value) = std::env::var(name) {
                environment.insert(name.to_owned(), value);
            }
        }
        let namespaces = Namespaces::new();
        let mut host = Host {
            namespaces,
            directory,
            cgroup_parent,
            environment,
            before: Leaks::default(),
            registry: None,
            check: true,
        };
        host.before = Leaks::find(&host.resources());
        Some(host)
    }

    /// The directory that contains all files of this host.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// A path in the host's directory.
    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The data root of `minictl` on this host.
    pub fn data_root(&self) -> PathBuf {
        self.environment["MINI_DATA_ROOT"].clone().into()
    }

    /// The run root of `minictl` on this host.
    pub fn run_root(&self) -> PathBuf {
        self.environment["MINI_RUN_ROOT"].clone().into()
    }

    /// The parent cgroup of this host's containers, the same in every hierarchy.
    pub fn cgroup_parent(&self) -> &str {
        &self.cgroup_parent
    }

    /// The namespaces of this host.
    pub fn namespaces(&self) -> &Namespaces {
        &self.namespaces
    }

    /// Writes a file in the host's directory and returns its path.
    pub fn write_file(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a file has a directory"))
            .expect("the file's directory");
        fs::write(&path, content).expect("write a file of the host");
        path
    }

    /// Sets an environment variable for all following commands.
    pub fn set_env(&mut self, name: &str, value: impl Into<String>) {
        self.environment.insert(name.to_owned(), value.into());
    }

    /// A command that starts `program` on this host.
    pub fn command(&self, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new(program.as_ref());
        command.env_clear().envs(&self.environment);
        self.namespaces.start_inside(&mut command);
        command
    }

    /// Runs a shell script in the host's directory, with our programs in its `PATH`.
    #[track_caller]
    pub fn script(&self, script: &str) -> Output {
        self.spawn_script(script).wait()
    }

    /// Starts such a script.
    pub fn spawn_script(&self, script: &str) -> Running {
        let programs = binary("minictl").with_file_name("");
        let start = format!(
            "cd '{}'; PATH='{}':$PATH",
            self.directory().display(),
            programs.display()
        );
        let mut command = self.command("/bin/sh");
        command.args(["-ec", &format!("{start}\n{script}")]);
        Running::start(command)
    }

    /// Runs a shell script on this host.
    #[track_caller]
    pub fn sh(&self, script: &str) -> Output {
        let mut command = self.command("/bin/sh");
        command.args(["-ec", script]);
        run(command)
    }

    /// Kills a process with SIGKILL, and waits until it has let go of its files and locks. That
    /// happens some time after kill(2) has returned. The process may have ended already.
    #[track_caller]
    pub fn kill9(&self, pid: i32) {
        self.sh(&format!("kill -9 {pid} || test ! -e /proc/{pid}"))
            .ok();
        crate::eventually("the killed process has ended", || {
            // The main thread becomes a zombie without waiting for the others.
            let threads = fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count);
            (threads <= 1 && is_zombie(pid)).then_some(())
        });
    }

    /// Runs `minictl`.
    #[track_caller]
    pub fn minictl(&self, arguments: impl Args) -> Output {
        self.spawn(arguments).wait()
    }

    /// Starts `minictl` in the background.
    #[track_caller]
    pub fn spawn(&self, arguments: impl Args) -> Running {
        let mut command = self.command(binary("minictl"));
        command.args(arguments.args());
        Running::start(command)
    }

    /// Runs `minictl` on a terminal of 40 rows and 132 columns. For each pair in `talk`, it waits
    /// until the first text is shown, then types the second.
    #[track_caller]
    pub fn terminal(&self, arguments: &[&str], talk: &[(&str, &str)]) -> Output {
        let mut line = format!(
            "stty rows 40 cols 132; exec {}",
            binary("minictl").display()
        );
        for argument in arguments {
            line.push_str(&format!(" '{}'", argument.replace('\'', r"'\''")));
        }
        let mut command = self.command("/usr/bin/script");
        command.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
        command.env("TERM", "xterm").env("SHELL", "/bin/sh");
        let mut running = Running::start(command);
        let mut seen = 0;
        for (shown, typed) in talk {
            wait::eventually(&format!("{shown:?} is shown"), || {
                let all = running.stdout();
                let at = all.get(seen..)?.find(shown)?;
                seen += at + shown.len();
                Some(())
            });
            running.write(typed);
        }
        // `script` ends when its input is closed, so the input stays open until the program has
        // ended.
        wait::until(|| running.has_ended().then_some(()));
        running.wait()
    }

    /// The registry on 127.0.0.1:5000. The first call starts it.
    pub fn registry(&mut self) -> &Registry {
        if self.registry.is_none() {
            self.registry = Some(Registry::start(
                &self.namespaces,
                &self.path("registry"),
                5000,
                None,
            ));
        }
        self.registry.as_ref().expect("it was just started")
    }

    /// Pulls [`Image::busybox`] and returns its name. Most tests start with this.
    #[track_caller]
    pub fn busybox(&mut self) -> String {
        let reference = self.registry().push("busybox", "latest", &Image::busybox());
        self.minictl(["pull", "-q", &reference]).ok();
        reference
    }

    /// Pulls an image built from Debian packages (`debian`, `redis` or `blog-app`) and returns its
    /// name.
    #[track_caller]
    pub fn pull_prebuilt(&mut self, name: &str) -> String {
        let reference = self.registry().serve(name);
        self.minictl(["pull", "-q", &reference]).ok();
        reference
    }

    /// The value at a JSON pointer in the output of `minictl inspect CONTAINER`.
    #[track_caller]
    pub fn inspect(&self, container: &str, pointer: &str) -> serde_json::Value {
        let all = self.minictl(["inspect", container]).ok().json();
        let found = all.pointer(&format!("/0{pointer}"));
        found
            .unwrap_or_else(|| panic!("inspect has no {pointer}: {all:#}"))
            .clone()
    }

    /// The short IDs of all containers, running or not.
    #[track_caller]
    pub fn containers(&self) -> Vec<String> {
        self.minictl(["ps", "-aq"]).ok().lines()
    }

    /// Waits until `container` has this status, such as `running` or `exited`.
    #[track_caller]
    pub fn wait_for_status(&self, container: &str, status: &str) {
        wait::eventually(&format!("{container} is {status}"), || {
            (self.inspect(container, "/State/Status") == status).then_some(())
        });
    }

    /// Waits until the log of `container` contains `text`.
    #[track_caller]
    pub fn wait_for_log(&self, container: &str, text: &str) {
        wait::eventually(&format!("{container} logs {text:?}"), || {
            let logs = self.minictl(["logs", container]);
            (logs.stdout.contains(text) || logs.stderr.contains(text)).then_some(())
        });
    }

    /// The first of `files` that exists in the container's cgroup, on cgroup v1 (in the hierarchy
    /// of `controller`) or v2.
    pub fn cgroup_file(
        &self,
        container_id: &str,
        controller: &str,
        files: &[&str],
    ) -> Option<PathBuf> {
        // The engine's containers share a cgroup, and those of the bare runtime don't.
        let groups = ["/containers", ""]
            .map(|shared| format!("{}{shared}/{container_id}", self.cgroup_parent));
        let roots = [
            "/sys/fs/cgroup".into(),
            format!("/sys/fs/cgroup/{controller}"),
            "/sys/fs/cgroup/unified".into(),
        ];
        let candidates = roots
            .iter()
            .flat_map(|root| files.iter().map(move |file| (root, file)));
        candidates
            .flat_map(|(root, file)| {
                groups
                    .iter()
                    .map(move |group| PathBuf::from(format!("{root}{group}/{file}")))
            })
            .find(|path| path.exists())
    }

    /// Simulates a power cut and the next boot: all processes, links and firewall rules are gone,
    /// and the run root is empty.
    pub fn reboot(&self) {
        self.resources().kill_everything();
        self.resources().remove_cgroups();
        let bridges = "ip -br link show type bridge | cut -d' ' -f1";
        self.sh(&format!(
            "for link in $({bridges}); do ip link delete $link; done; nft flush ruleset"
        ))
        .ok();
        let run = self.run_root();
        fs::remove_dir_all(&run).expect("remove the run root");
        fs::create_dir(&run).expect("an empty run root");
    }

    /// Turns off the check for leaks.
    pub fn allow_leaks(&mut self) {
        self.check = false;
    }

    /// What is on this host now and was not there at the start.
    pub fn leaks(&self) -> Vec<String> {
        let mut left = Vec::new();
        wait::within(Duration::from_secs(5), || {
            left = Leaks::find(&self.resources()).since(&self.before);
            left.is_empty().then_some(())
        });
        left
    }

    /// The resources of this host, for checks and cleanup.
    pub fn resources(&self) -> HostResources<'_> {
        HostResources {
            namespaces: &self.namespaces,
            cgroup_parent: &self.cgroup_parent,
            directory: self.directory.path(),
            data: self.data_root(),
            run: self.run_root(),
            ignored: self.registry.iter().map(Registry::pid).collect(),
        }
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let left = if self.check && !std::thread::panicking() {
            self.leaks()
        } else {
            Vec::new()
        };
        self.registry = None;
        self.resources().kill_everything();
        self.resources().remove_cgroups();
        if !std::thread::panicking() {
            assert!(
                left.is_empty(),
                "left behind by this test:\n  {}",
                left.join("\n  ")
            );
        }
    }
}

/// The path of a program under test. `MINI_BIN_DIR` is the output directory of `make build` by
/// default.
pub fn binary(name: &str) -> PathBuf {
    let directory = std::env::var_os("MINI_BIN_DIR").map_or_else(built_here, PathBuf::from);
    let path = directory.join(name);
    assert!(
        path.exists(),
        "{} is missing: `make build` builds it (or set MINI_BIN_DIR)",
        path.display()
    );
    path
}

fn built_here() -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| images::repository().join("target"), PathBuf::from);
    target.join("mini/debug")
}
