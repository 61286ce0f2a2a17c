//! Where the engine keeps its things and which programs it starts.

use std::collections::BTreeMap;
use std::env;
use std::path::PathBuf;

use images::PullOptions;

use crate::error::{Error, Result};
use crate::session::Defaults;

/// Where the engine keeps its things and which programs it starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Durable state; `/var/lib/mini` as a rule.
    pub data_root: PathBuf,
    /// State until reboot; `/run/mini` as a rule.
    pub run_root: PathBuf,
    /// The cgroup beneath which every container gets its own, without slashes at the ends; `mini`
    /// as a rule.
    pub cgroup_parent: String,
    /// The runtime's program.
    pub minirun: PathBuf,
    /// The program that knows `internal cleanup` and `internal resolver`.
    pub minictl: PathBuf,
    /// Registries that are used without TLS, in addition to those on loopback: `host[:port]`.
    pub insecure_registries: Vec<String>,
}

/// The content of `registries.toml`: see [`PullOptions`].
#[derive(Default, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Registries {
    insecure: Vec<String>,
    mirrors: BTreeMap<String, Vec<String>>,
}

impl Config {
    /// Returns the control socket of the host's ingress. The access log is beside it.
    pub fn ingress_socket(&self) -> PathBuf {
        self.run_root.join("ingress/ingress.sock")
    }

    /// The usual run root of root, which also has the socket of `minid`.
    pub const RUN_ROOT: &str = spec::RUN_ROOT;

    /// How this host reaches registries: from `registries.toml` and `certs.d` in `/etc/mini`, or in
    /// `$MINI_CONFIG_DIR`. They are read each time, so no program has to be restarted.
    ///
    /// # Errors
    /// The file can't be read, or is invalid.
    pub fn pull_options(&self) -> Result<PullOptions> {
        let directory = PathBuf::from(
            env::var_os("MINI_CONFIG_DIR")
                .filter(|value| !value.is_empty())
                .unwrap_or("/etc/mini".into()),
        );
        let path = directory.join("registries.toml");
        let text = sys::files::if_there(std::fs::read_to_string(&path))
            .map_err(Error::io("read", &path))?;
        let Registries {
            mut insecure,
            mirrors,
        } = toml::from_str(&text.unwrap_or_default())
            .map_err(|error| Error::Invalid(format!("{}: {}", path.display(), error.message())))?;
        insecure.extend_from_slice(&self.insecure_registries);
        Ok(PullOptions {
            insecure,
            mirrors,
            certificates: vec![directory.join("certs.d"), "/etc/docker/certs.d".into()],
            ..PullOptions::default()
        })
    }

    /// The usual places: `/var/lib/mini`, `/run/mini`, parent `mini`, `minirun` beside the running
    /// program. An ordinary user has `$XDG_DATA_HOME/mini`, `$XDG_RUNTIME_DIR/mini`, and a parent
    /// below the cgroup of the user's systemd.
    pub fn defaults() -> Result<Config> {
        let minictl = env::current_exe().map_err(Error::io("find", "the running program"))?;
        let defaults = match sys::user_namespace::ordinary_user() {
            Some(uid) => Defaults::of_user(uid),
            None => Defaults {
                data_root: "/var/lib/mini".into(),
                run_root: Config::RUN_ROOT.into(),
                cgroup_parent: "mini".to_owned(),
            },
        };
        Ok(Config {
            data_root: defaults.data_root,
            run_root: defaults.run_root,
            cgroup_parent: defaults.cgroup_parent,
            minirun: find_minirun(),
            minictl,
            insecure_registries: Vec::new(),
        })
    }
}

/// Finds `minirun`: `MINI_MINIRUN`, or the installed one. Falls back to the bare name, which fails
/// at the first start.
fn find_minirun() -> PathBuf {
    match env::var_os("MINI_MINIRUN").filter(|path| !path.is_empty()) {
        Some(path) => path.into(),
        None => sys::program::find("minirun").unwrap_or_else(|| "minirun".into()),
    }
}
