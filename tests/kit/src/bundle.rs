//! OCI bundles, for tests of `minirun`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::command::{Output, Running};
use crate::host::{Host, binary};
use crate::images;

/// A bundle: `config.json`, and a root file system with busybox and `probe`.
#[derive(Debug)]
pub struct Bundle<'a> {
    host: &'a Host,
    directory: PathBuf,
    id: String,
    /// Options before `run` and `create`.
    options: &'static [&'static str],
    /// The content of `config.json`.
    pub config: Value,
}

impl<'a> Bundle<'a> {
    /// A minimal bundle that runs `command` in `/bin/sh -c`, with new namespaces of all kinds
    /// except user.
    pub fn new(host: &'a Host, id: &str, command: &str) -> Bundle<'a> {
        let directory = host.path(format!("bundle-{id}"));
        let rootfs = directory.join("rootfs");
        let _ = fs::remove_dir_all(&directory);
        for name in ["bin", "proc", "sys", "dev", "tmp", "etc"] {
            fs::create_dir_all(rootfs.join(name)).expect("a directory of the root file system");
        }
        fs::copy(images::busybox(), rootfs.join("bin/busybox")).expect("busybox");
        fs::copy(binary("probe"), rootfs.join("bin/probe")).expect("probe");
        let listed = Command::new(images::busybox())
            .arg("--list")
            .output()
            .expect("busybox runs");
        for name in String::from_utf8_lossy(&listed.stdout)
            .lines()
            .filter(|name| *name != "busybox")
        {
            symlink("busybox", rootfs.join("bin").join(name)).expect("a name of busybox");
        }
        fs::write(rootfs.join("etc/passwd"), "root:x:0:0:root:/root:/bin/sh\n")
            .expect("etc/passwd");
        let config = json!({
            "ociVersion": "1.0.2",
            "hostname": "bundle",
            "root": {"path": "rootfs"},
            "process": {
                "cwd": "/",
                "args": ["/bin/sh", "-c", command],
                "env": ["PATH=/bin"],
                "user": {"uid": 0, "gid": 0},
                "noNewPrivileges": true,
                "capabilities": {"bounding": [], "effective": [], "permitted": []},
            },
            "mounts": [
                {"destination": "/proc", "type": "proc", "source": "proc", "options": ["nosuid", "noexec", "nodev"]},
                {"destination": "/dev", "type": "tmpfs", "source": "tmpfs", "options": ["nosuid", "strictatime", "mode=755", "size=65536k"]},
                {"destination": "/dev/pts", "type": "devpts", "source": "devpts",
                 "options": ["nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620"]},
            ],
            "linux": {
                "cgroupsPath": format!("{}/{id}", host.cgroup_parent()),
                "namespaces": [
                    {"type": "pid"}, {"type": "mount"}, {"type": "uts"}, {"type": "ipc"}, {"type": "network"}, {"type": "cgroup"},
                ],
            },
        });
        Bundle {
            host,
            directory,
            id: id.to_owned(),
            options: &[],
            config,
        }
    }

    /// Lets systemd create the container's cgroup.
    pub fn by_systemd(mut self) -> Bundle<'a> {
        self.options = &["--systemd-cgroup"];
        self
    }

    /// The bundle's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The root file system.
    pub fn rootfs(&self) -> PathBuf {
        self.directory.join("rootfs")
    }

    /// Sets the value at a JSON pointer in the config. Its parent must exist.
    #[track_caller]
    pub fn set(mut self, pointer: &str, value: Value) -> Bundle<'a> {
        let (parent, key) = pointer.rsplit_once('/').expect("a pointer");
        let parent = self
            .config
            .pointer_mut(parent)
            .unwrap_or_else(|| panic!("the config has no {pointer}"));
        parent
            .as_object_mut()
            .expect("an object")
            .insert(key.to_owned(), value);
        self
    }

    /// Adds a mount.
    pub fn mount(mut self, mount: Value) -> Bundle<'a> {
        self.config["mounts"]
            .as_array_mut()
            .expect("mounts are a list")
            .push(mount);
        self
    }

    /// Writes the config, runs `minirun run` and waits until the container ends.
    #[track_caller]
    pub fn run(&self) -> Output {
        self.spawn().wait()
    }

    /// Starts `minirun run` in the background.
    #[track_caller]
    pub fn spawn(&self) -> Running {
        self.write();
        let directory = self.directory.display().to_string();
        let run = ["run", "--bundle", &directory, &self.id];
        let arguments = self.options.iter().copied().chain(run);
        Running::start(command(self.host, arguments))
    }

    /// Runs `minirun create`. The container's output goes to a file: see [`Bundle::output`].
    #[track_caller]
    pub fn create(&self) -> Output {
        self.write();
        let script = format!(
            "exec {} --root {} {} create --bundle {} {} </dev/null >{}/out 2>{}/err",
            binary("minirun").display(),
            runtime_root(self.host).display(),
            self.options.join(" "),
            self.directory.display(),
            self.id,
            self.directory.display(),
            self.directory.display(),
        );
        let mut done = self.host.sh(&script);
        done.stderr
            .push_str(&fs::read_to_string(self.directory.join("err")).unwrap_or_default());
        done
    }

    /// Creates the container and starts its program.
    #[track_caller]
    pub fn start(&self) {
        self.create().ok();
        self.verb("start", &[]).ok();
    }

    /// Deletes the container, even if it is running.
    #[track_caller]
    pub fn delete(&self) {
        self.verb_with("delete", &["--force"], &[]).ok();
    }

    /// Writes the config, and returns the command line for a shell:
    /// `minirun VERB --bundle DIRECTORY ID`. `verb` may have options.
    pub fn command_line(&self, verb: &str) -> String {
        self.write();
        let program = binary("minirun");
        let root = runtime_root(self.host);
        let program = program.display();
        let root = root.display();
        let directory = self.directory.display();
        format!(
            "{program} --root {root} {verb} --bundle {directory} {}",
            self.id
        )
    }

    /// Adds a namespace.
    pub fn namespace(mut self, namespace: Value) -> Bundle<'a> {
        let namespaces = self.config["linux"]["namespaces"].as_array_mut();
        let namespaces = namespaces.expect("namespaces are a list");
        namespaces.retain(|known| known["type"] != namespace["type"]);
        namespaces.push(namespace);
        self
    }

    /// Grants capabilities: bounding, permitted and effective.
    pub fn capabilities(self, names: &[&str]) -> Bundle<'a> {
        let sets = json!({"bounding": names, "permitted": names, "effective": names});
        self.set("/process/capabilities", sets)
    }

    /// The container's output since `create`.
    pub fn output(&self) -> String {
        fs::read_to_string(self.directory.join("out")).unwrap_or_default()
    }

    /// Runs `minirun VERB ID ARGUMENT...`.
    #[track_caller]
    pub fn verb(&self, verb: &str, after: &[&str]) -> Output {
        let mut arguments = vec![verb, &self.id];
        arguments.extend(after);
        minirun(self.host, arguments)
    }

    /// Runs `minirun VERB OPTION... ID ARGUMENT...`.
    #[track_caller]
    pub fn verb_with(&self, verb: &str, options: &[&str], after: &[&str]) -> Output {
        let mut arguments = vec![verb];
        arguments.extend(options);
        arguments.push(&self.id);
        arguments.extend(after);
        minirun(self.host, arguments)
    }

    /// The container ID.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Writes `config.json`.
    pub fn write(&self) {
        let text = serde_json::to_vec_pretty(&self.config).expect("JSON in memory");
        fs::write(self.directory.join("config.json"), text).expect("write config.json");
    }
}

/// Runs `minirun` on `host`.
#[track_caller]
pub fn minirun<A: AsRef<str>>(host: &Host, arguments: impl IntoIterator<Item = A>) -> Output {
    Running::start(command(host, arguments)).wait()
}

fn command<A: AsRef<str>>(host: &Host, arguments: impl IntoIterator<Item = A>) -> Command {
    let mut command = host.command(binary("minirun"));
    command.arg("--root").arg(runtime_root(host));
    command.args(
        arguments
            .into_iter()
            .map(|argument| argument.as_ref().to_owned()),
    );
    command
}

/// The `--root` of `minirun` on a host.
pub fn runtime_root(host: &Host) -> PathBuf {
    host.run_root().join("runtime")
}
