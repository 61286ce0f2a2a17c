//! What all parts of the engine are built on: configuration, directories, the stores of images and
//! networks, and the runtime.

use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

use images::{CredentialSource, Store};
use network::Networks;
use runtime::Runtime;
use sys::debug_log::Logged;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::host::Host;
use crate::rootless;
use crate::state::layout::Layout;
use crate::state::private::private_directory;
use crate::state::{json, private};

/// The resources that the parts of the engine share. It knows none of those parts.
#[derive(Debug)]
pub(crate) struct Base {
    pub(crate) config: Config,
    pub(crate) layout: Layout,
    pub(crate) networks: Networks,
    pub(crate) runtime: Runtime,
    pub(crate) credentials: CredentialSource,
    store: OnceLock<Store>,
    host: OnceLock<Host>,
    minirun: OnceLock<OwnedFd>,
}

impl Base {
    /// Checks the configuration, and creates the directories that are missing.
    pub(crate) fn open(config: Config) -> Result<Base> {
        if !nix::unistd::geteuid().is_root() {
            return Err(Error::Environment(
                "permission denied: run as root, for example with sudo".to_owned(),
            ));
        }
        check_root("data root", &config.data_root)?;
        check_root("run root", &config.run_root)?;
        let layout = Layout::new(&config);
        check_roots_match(&layout, &config.data_root)?;
        if !config.run_root.is_dir() {
            // Members of the socket's group have to get past it.
            DirBuilder::new()
                .recursive(true)
                .mode(0o711)
                .create(&config.run_root)
                .map_err(Error::io("make", &config.run_root))?;
        }
        for directory in layout.directories() {
            private_directory(&directory).map_err(Error::io("make", &directory))?;
        }
        for path in layout.made_later() {
            private::close(&path).map_err(Error::io("set the permissions of", &path))?;
        }
        let mut networks = Networks::open(network::Options {
            data_root: config.data_root.clone(),
            run_root: config.run_root.clone(),
            resolver: [launcher(&config), internal(&config, &["resolver"])].concat(),
        })?;
        if let Some(netns) = rootless::private_network(&config.run_root) {
            let uplink = [launcher(&config), internal(&config, &["uplink"])].concat();
            networks = networks.rootless(netns, uplink);
        }
        Ok(Base {
            runtime: Runtime::new(layout.runtime()),
            layout,
            networks,
            config,
            credentials: CredentialSource::default(),
            store: OnceLock::new(),
            host: OnceLock::new(),
            minirun: OnceLock::new(),
        })
    }

    /// Returns a base on the same directories, with other credentials for registries.
    pub(crate) fn with_credentials(&self, credentials: CredentialSource) -> Base {
        Base {
            config: self.config.clone(),
            layout: self.layout.clone(),
            networks: self.networks.clone(),
            runtime: self.runtime.clone(),
            credentials,
            store: OnceLock::new(),
            host: OnceLock::new(),
            minirun: OnceLock::new(),
        }
    }

    /// The image store, opened when it is needed first.
    pub(crate) fn store(&self) -> Result<&Store> {
        if let Some(store) = self.store.get() {
            return Ok(store);
        }
        let store = Store::open(self.layout.images())?;
        Ok(self.store.get_or_init(|| store))
    }

    /// Facts about the host, read at the first use.
    pub(crate) fn host(&self) -> Result<&Host> {
        if let Some(host) = self.host.get() {
            return Ok(host);
        }
        let host = Host::detect()?;
        Ok(self.host.get_or_init(|| host))
    }

    /// The path by which a child process executes minirun.
    pub(crate) fn minirun(&self) -> PathBuf {
        let program = match self.minirun.get() {
            Some(program) => Ok(program),
            None => runtime::protected(&self.config.minirun)
                .map(|program| self.minirun.get_or_init(|| program)),
        };
        match program {
            Ok(program) => format!("/proc/self/fd/{}", program.as_raw_fd()).into(),
            Err(_) => self.config.minirun.clone(),
        }
    }

    /// The words to put before a program and its arguments, so that it outlives its caller and
    /// inherits nothing from it.
    pub(crate) fn launcher(&self) -> Vec<OsString> {
        launcher(&self.config)
    }

    /// The command that the monitor becomes after the end of a container.
    pub(crate) fn exit_command(&self, id: &str) -> Vec<OsString> {
        internal(&self.config, &["cleanup", id])
    }

    /// `minictl internal` with this verb.
    pub(crate) fn internal_command(&self, verb: &str) -> Vec<OsString> {
        internal(&self.config, &[verb])
    }

    /// Starts `minictl internal VERB ARGUMENT` in the background.
    pub(crate) fn start_internal(&self, verb: &str, argument: &str) -> Result<()> {
        let waited = self.spawn_internal(verb, argument)?.wait();
        let status = waited.map_err(Error::io("wait for", &self.config.minirun))?;
        if status.success() {
            Ok(())
        } else {
            Err(Error::Environment(format!(
                "can't start the background process `minictl internal {verb}` ({status})"
            )))
        }
    }

    /// Works like [`start_internal`](Self::start_internal), but the caller reaps the launcher.
    pub(crate) fn spawn_internal(&self, verb: &str, argument: &str) -> Result<Child> {
        Command::new(self.minirun())
            .args(&self.launcher()[1..])
            .args(internal(&self.config, &[verb, argument]))
            .current_dir("/")
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .logged()
            .spawn()
            .map_err(Error::io("execute", &self.config.minirun))
    }

    /// The command that runs if a monitor is killed.
    pub(crate) fn watchdog_command(&self) -> Vec<OsString> {
        internal(&self.config, &["heal"])
    }

    /// The command that the monitor runs when the health of a container has changed. It adds the
    /// new status as an argument.
    pub(crate) fn health_command(&self, id: &str) -> Vec<OsString> {
        internal(&self.config, &["health", id])
    }

    /// The command that monitors run after the host's packet filter has changed or the resolver has
    /// ended.
    pub(crate) fn firewall_command(&self) -> Vec<OsString> {
        internal(&self.config, &["firewall"])
    }

    /// The command that removes the rest of a container's network once its connections have closed.
    pub(crate) fn linger_command(&self) -> Vec<OsString> {
        internal(&self.config, &["tidy-networks"])
    }
}

/// A root is absolute, for processes with other directories use it too; and colons and commas have
/// a meaning of their own in the options of an overlay.
fn check_root(what: &str, path: &Path) -> Result<()> {
    let text = path.to_string_lossy();
    if path.is_absolute() && !text.contains([':', ',', '\\']) && path.to_str().is_some() {
        Ok(())
    } else {
        Err(Error::Invalid(format!(
            "invalid {what} \"{text}\": use an absolute path without : , and \\"
        )))
    }
}

/// Refuses a run root with running containers of another data root. They have no records in this
/// one, so they would be killed as leftovers.
fn check_roots_match(layout: &Layout, data_root: &Path) -> Result<()> {
    let identity = |path: &Path| {
        fs::metadata(path)
            .ok()
            .map(|metadata| (metadata.dev(), metadata.ino()))
    };
    let mark = json::read_text(&layout.boot_mark())?.unwrap_or_default();
    if let Some((_, other)) = mark.split_once('\n')
        && Path::new(other) != data_root
        && identity(Path::new(other)).is_some_and(|other| Some(other) != identity(data_root))
        && !json::names(&layout.run_containers())?.is_empty()
    {
        return Err(Error::Environment(format!(
            "the run root is in use by containers of the data root {other}; use that --data-root, or another --run-root too"
        )));
    }
    Ok(())
}

fn launcher(config: &Config) -> Vec<OsString> {
    let minirun = config.minirun.clone().into();
    let parent = OsString::from(&config.cgroup_parent);
    vec![minirun, "detach".into(), "--cgroup-parent".into(), parent]
}

fn minictl(config: &Config) -> Vec<OsString> {
    let mut command: Vec<OsString> = vec![config.minictl.clone().into()];
    for (option, value) in [
        ("--data-root", config.data_root.as_os_str()),
        ("--run-root", config.run_root.as_os_str()),
        ("--cgroup-parent", config.cgroup_parent.as_ref()),
    ] {
        command.push(option.into());
        command.push(value.to_owned());
    }
    command
}

fn internal(config: &Config, words: &[&str]) -> Vec<OsString> {
    let mut command = minictl(config);
    // Background processes inherit no environment.
    if let Some(file) = sys::debug_log::FILE.get() {
        command.push("--internal-debug-file".into());
        command.push(file.into());
    }
    command.push("internal".into());
    command.extend(words.iter().map(Into::into));
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roots_are_checked() {
        fn check(path: &str, valid: bool) {
            assert_eq!(
                check_root("data root", Path::new(path)).is_ok(),
                valid,
                "{path}"
            );
        }
        check("/var/lib/mini", true);
        check("relative", false);
        check("/a:b", false);
        check("/a,b", false);
    }

    #[test]
    fn our_own_commands_name_their_roots() {
        let config = Config {
            data_root: "/d".into(),
            run_root: "/r".into(),
            cgroup_parent: "p".to_owned(),
            minirun: "/bin/minirun".into(),
            minictl: "/bin/minictl".into(),
            insecure_registries: Vec::new(),
        };
        let words = internal(&config, &["cleanup", "c"]);
        let words: Vec<_> = words.iter().map(|word| word.to_str().unwrap()).collect();
        assert_eq!(
            words.join(" "),
            "/bin/minictl --data-root /d --run-root /r --cgroup-parent p internal cleanup c"
        );
    }
}
