//! The daemon's options, from the command line and the configuration file. The command line takes
//! precedence.

// The comments are help texts, in which `HOST[:PORT]` is not a link.
#![allow(rustdoc::broken_intra_doc_links)]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clap::{CommandFactory, Parser};
use dashboard::Access;
use serde::Deserialize;
use spec::duration::Span;
use spec::size::ByteSize;
use worker::Tunnel;

const DATA_ROOT: &str = "/var/lib/mini";
const RUN_ROOT: &str = "/run/mini";
const CGROUP_PARENT: &str = "mini";
const CONFIG: &str = "/etc/mini/minid.toml";
const IMAGE_BANDWIDTH: &str = "100m";
/// The lowest bandwidth limit for images. With less, other nodes would take this one for stalled.
const MIN_IMAGE_BANDWIDTH: u64 = 64 << 10;

/// Join this host to a cluster and run its tasks
#[derive(Debug, Parser)]
#[command(
    name = "minid",
    version,
    long_version = version_and_level(),
    max_term_width = 120,
    after_help = HELP
)]
struct Flags {
    /// Read settings from this TOML file: options without their dashes, such as `name = "node1"`
    /// [default: /etc/mini/minid.toml, if it exists]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
    /// Print the manual page, for who makes a package
    #[arg(long, hide = true)]
    manual: bool,
}

/// What follows the flags.
const HELP: &str = "\
minid runs as a systemd service and is controlled with `minictl`:
  systemctl enable --now minid
  minictl cluster init                  create a cluster with this host as its first manager, or
  minictl cluster join ...              join this host to a cluster
  journalctl -u minid                   show the log";

fn version_and_level() -> &'static str {
    let text = format!("{}\nfeature level {}", sys::VERSION, model::FEATURE_LEVEL);
    Box::leak(text.into_boxed_str())
}

/// The heading for options that are rarely needed.
const PATHS: &str = "Paths";
const DASHBOARD: &str = "Dashboard";

/// The settings, from flags or from the file.
#[derive(Clone, Debug, Default, Deserialize, clap::Args)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Settings {
    /// Set the name of this node [default: the host name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Add a label to this node's engine, for placement constraints; can be repeated
    #[arg(long = "label", value_name = "KEY=VALUE")]
    #[serde(default)]
    labels: Vec<String>,
    /// Allow HTTP and unverified certificates for this registry: HOST[:PORT]; can be repeated;
    /// always allowed on loopback
    #[arg(long = "insecure-registry", value_name = "HOST")]
    #[serde(default, rename = "insecure-registry", alias = "insecure-registries")]
    insecure_registries: Vec<String>,
    /// Let this group use the socket, which gives it root access [default: mini, if the group
    /// exists]
    #[arg(long, value_name = "GROUP")]
    socket_group: Option<String>,
    /// Serve Docker's API on this socket, such as /run/docker.sock, for the same group [default:
    /// not served]
    #[arg(long, value_name = "PATH")]
    docker_socket: Option<PathBuf>,
    /// Choose the containers that Docker's API shows: those of this host, or of all nodes [default:
    /// host]
    #[arg(long, value_name = "VIEW", value_parser = ["host", "cluster"])]
    docker_view: Option<String>,
    /// Serve metrics on this address, HOST:PORT, at /metrics without TLS [default: no metrics]
    #[arg(long, value_name = "ADDR")]
    metrics_address: Option<SocketAddr>,
    /// Listen for other nodes on this port when this node is a manager [default: 2377]
    #[arg(long, value_name = "PORT")]
    cluster_port: Option<u16>,
    /// Send at most this many bytes of images per second to other nodes, such as 20m; 0 for no
    /// limit [default: 100m]
    #[arg(long, value_name = "SIZE")]
    image_bandwidth: Option<String>,
    /// Probe another node this often, from 100ms to 10s; use more for distant or busy hosts
    /// [default: 300ms]
    #[arg(long, env = "MINID_GOSSIP_INTERVAL", value_name = "DURATION")]
    gossip_interval: Option<String>,
    /// Take a snapshot after this many entries of the managers' log [default: 10000]
    #[arg(long, value_name = "N")]
    snapshot_every: Option<u64>,
    /// Set the log level: error, warn, info, debug or trace, also for single modules:
    /// `info,server=debug` [default: info,openraft=error,h2=error]
    #[arg(long, env = "MINID_LOG", value_name = "FILTER")]
    log: Option<String>,
    /// Serve the dashboard on this address, IP:PORT; log in with `minictl ui token` [default: not
    /// served]
    #[arg(long, value_name = "ADDR", help_heading = DASHBOARD)]
    ui: Option<SocketAddr>,
    /// Let its viewers run actions and open shells [default: read-only]
    #[arg(long, help_heading = DASHBOARD)]
    #[serde(default)]
    ui_actions: bool,
    /// Serve it over TLS, with the certificate chain in this PEM file
    #[arg(long, value_name = "FILE", help_heading = DASHBOARD)]
    ui_cert: Option<PathBuf>,
    /// Read the private key of that certificate from this PEM file
    #[arg(long, value_name = "FILE", help_heading = DASHBOARD)]
    ui_key: Option<PathBuf>,
    /// Store permanent data in this directory [default: /var/lib/mini]
    #[arg(long, env = "MINI_DATA_ROOT", value_name = "DIR", help_heading = PATHS)]
    data_root: Option<PathBuf>,
    /// Store the state until the next reboot in this directory [default: /run/mini]
    #[arg(long, env = "MINI_RUN_ROOT", value_name = "DIR", help_heading = PATHS)]
    run_root: Option<PathBuf>,
    /// Create containers below this cgroup [default: mini]
    #[arg(long, env = "MINI_CGROUP_PARENT", value_name = "NAME", help_heading = PATHS)]
    cgroup_parent: Option<String>,
    /// Listen for minictl on this socket [default: RUN-ROOT/minid.sock]
    #[arg(long, value_name = "PATH", help_heading = PATHS)]
    socket: Option<PathBuf>,
    /// Run containers with this program [default: minirun next to minid, or in PATH]
    #[arg(long, env = "MINI_MINIRUN", value_name = "FILE", help_heading = PATHS)]
    minirun: Option<PathBuf>,
    /// Clean up after containers with this program [default: minictl next to minid, or in PATH]
    #[arg(long, env = "MINI_MINICTL", value_name = "FILE", help_heading = PATHS)]
    minictl: Option<PathBuf>,
    /// Serve HTTP for services with this program [default: mini-ingress next to minid, or in PATH]
    #[arg(long, env = "MINI_INGRESS", value_name = "FILE", help_heading = PATHS)]
    mini_ingress: Option<PathBuf>,
}

/// The complete options.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) data_root: PathBuf,
    pub(crate) run_root: PathBuf,
    pub(crate) cgroup_parent: String,
    pub(crate) minirun: PathBuf,
    pub(crate) minictl: PathBuf,
    pub(crate) mini_ingress: PathBuf,
    pub(crate) insecure_registries: Vec<String>,
    pub(crate) socket: PathBuf,
    pub(crate) socket_group: Option<String>,
    pub(crate) docker_socket: Option<PathBuf>,
    pub(crate) docker_view: Option<String>,
    pub(crate) node: NodeSettings,
    pub(crate) cluster_port: u16,
    /// Bytes per second; `None` for no limit.
    pub(crate) image_bandwidth: Option<NonZeroU64>,
    pub(crate) gossip_interval: Duration,
    pub(crate) snapshot_every: Option<u64>,
    pub(crate) metrics_address: Option<SocketAddr>,
    pub(crate) ui: Option<UiOptions>,
    pub(crate) log: String,
}

/// How the dashboard is served.
#[derive(Clone, Debug)]
pub(crate) struct UiOptions {
    pub(crate) address: SocketAddr,
    pub(crate) access: Access,
    /// The files of the certificate chain and of its key.
    pub(crate) tls: Option<(PathBuf, PathBuf)>,
}

/// A setting that can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SettingError {
    #[error("read {0}: {1}")]
    Read(PathBuf, #[source] std::io::Error),
    #[error("{0}: {1}")]
    Syntax(PathBuf, #[source] Box<toml::de::Error>),
    #[error("the label `{0}` has no value: use KEY=VALUE")]
    Label(String),
    #[error("--image-bandwidth: {0}")]
    Bandwidth(#[source] spec::ParseError),
    /// The rule that it breaks.
    #[error("{0}")]
    Rule(&'static str),
}

/// A command line that starts no daemon.
pub(crate) enum StartError {
    /// It asks for the manual page.
    Manual,
    /// The command line was refused by clap, which prints the error, or it asks for `--help`.
    Usage(clap::Error),
    /// The command line was refused by our own checks.
    Reason(SettingError),
}

impl StartError {
    pub(crate) fn report(self) -> ExitCode {
        match self {
            StartError::Manual => {
                let page = clap_mangen::Man::new(Flags::command())
                    .section("8")
                    .title("MINID");
                match page.render(&mut std::io::stdout()) {
                    Ok(()) => ExitCode::SUCCESS,
                    Err(_) => ExitCode::FAILURE,
                }
            }
            StartError::Usage(error) => {
                // Nothing can be done about a closed stderr.
                let _ = error.print();
                ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
            }
            StartError::Reason(reason) => {
                eprintln!("minid: {reason}");
                ExitCode::from(2)
            }
        }
    }
}

impl Options {
    pub(crate) fn from_command_line() -> Result<Self, StartError> {
        let flags = Flags::try_parse().map_err(StartError::Usage)?;
        if flags.manual {
            return Err(StartError::Manual);
        }
        let file = match &flags.config {
            Some(path) => read(path),
            None => read_if_there(CONFIG.as_ref()),
        };
        let file = file.map_err(StartError::Reason)?;
        let mut options = complete(flags.settings.clone(), file).map_err(StartError::Reason)?;
        let path = flags.config.unwrap_or_else(|| CONFIG.into());
        options.node.source = Some((flags.settings, path));
        Ok(options)
    }

    /// Returns the default options for a node that keeps all its files in one directory.
    #[cfg(feature = "simulation")]
    pub(crate) fn under(home: &Path, name: &str) -> Result<Self, SettingError> {
        let settings = Settings {
            name: Some(name.to_owned()),
            data_root: Some(home.join("data")),
            run_root: Some(home.join("run")),
            ..Settings::default()
        };
        complete(settings, Settings::default())
    }

    /// How this node encrypts.
    pub(crate) fn tunnel(&self) -> Tunnel {
        Tunnel {
            run_root: self.run_root.clone(),
        }
    }
}

/// The name and the labels from the options. The file is read each time, so that a new label needs
/// no restart.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeSettings {
    /// Flags, and the file; none in tests.
    source: Option<(Settings, PathBuf)>,
    /// The name and labels as they were last read, and why they could not be read since.
    last: Arc<Mutex<(Names, String)>>,
}

/// How a node is called, and its labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Names {
    /// The name of the node; `None` if it has the host's name.
    pub(crate) name: Option<String>,
    pub(crate) labels: BTreeMap<String, String>,
}

impl NodeSettings {
    /// Returns the current name and labels, or the previous ones while the file can't be read.
    pub(crate) fn names(&self) -> Names {
        let read = self
            .source
            .as_ref()
            .map(|(flags, path)| names(flags, &read_if_there(path)?));
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        match read {
            Some(Ok(names)) => *last = (names, String::new()),
            Some(Err(error)) if error.to_string() != last.1 => {
                last.1 = error.to_string();
                tracing::warn!(reason = last.1, "name and labels stay as they were");
            }
            _ => {}
        }
        last.0.clone()
    }
}

fn names(flags: &Settings, file: &Settings) -> Result<Names, SettingError> {
    let mut labels = BTreeMap::new();
    for label in file.labels.iter().chain(&flags.labels) {
        let (key, value) = label
            .split_once('=')
            .ok_or_else(|| SettingError::Label(label.clone()))?;
        labels.insert(key.to_owned(), value.to_owned());
    }
    Ok(Names {
        name: flags.name.clone().or_else(|| file.name.clone()),
        labels,
    })
}

fn read_if_there(path: &Path) -> Result<Settings, SettingError> {
    if path.exists() {
        read(path)
    } else {
        Ok(Settings::default())
    }
}

fn read(path: &Path) -> Result<Settings, SettingError> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| SettingError::Read(path.to_owned(), error))?;
    toml::from_str(&text).map_err(|error| SettingError::Syntax(path.to_owned(), error.into()))
}

fn complete(flags: Settings, file: Settings) -> Result<Options, SettingError> {
    let names = names(&flags, &file)?;
    let ui = ui(&flags, &file)?;
    let run_root = flags
        .run_root
        .or(file.run_root)
        .unwrap_or_else(|| RUN_ROOT.into());
    let snapshot_every = flags.snapshot_every.or(file.snapshot_every);
    if snapshot_every.is_some_and(|every| every < 10) {
        return Err(SettingError::Rule("--snapshot-every must be at least 10"));
    }
    let docker_socket = flags.docker_socket.or(file.docker_socket);
    let docker_view = flags.docker_view.or(file.docker_view);
    if docker_view.is_some() && docker_socket.is_none() {
        return Err(SettingError::Rule("--docker-view needs --docker-socket"));
    }
    let mut insecure_registries = file.insecure_registries;
    insecure_registries.extend(flags.insecure_registries);
    Ok(Options {
        cgroup_parent: flags
            .cgroup_parent
            .or(file.cgroup_parent)
            .unwrap_or_else(|| CGROUP_PARENT.to_owned())
            .trim_matches('/')
            .to_owned(),
        minirun: flags
            .minirun
            .or(file.minirun)
            .unwrap_or_else(|| program("minirun")),
        minictl: flags
            .minictl
            .or(file.minictl)
            .unwrap_or_else(|| program("minictl")),
        mini_ingress: flags
            .mini_ingress
            .or(file.mini_ingress)
            .unwrap_or_else(|| program("mini-ingress")),
        insecure_registries,
        data_root: flags
            .data_root
            .or(file.data_root)
            .unwrap_or_else(|| DATA_ROOT.into()),
        socket: flags
            .socket
            .or(file.socket)
            .unwrap_or_else(|| run_root.join("minid.sock")),
        run_root,
        socket_group: flags.socket_group.or(file.socket_group),
        docker_socket,
        docker_view,
        node: NodeSettings {
            source: None,
            last: Arc::new(Mutex::new((names, String::new()))),
        },
        cluster_port: flags
            .cluster_port
            .or(file.cluster_port)
            .unwrap_or(api::CLUSTER_PORT),
        image_bandwidth: image_bandwidth(flags.image_bandwidth.or(file.image_bandwidth))?,
        gossip_interval: gossip_interval(flags.gossip_interval.or(file.gossip_interval))?,
        snapshot_every,
        metrics_address: flags.metrics_address.or(file.metrics_address),
        ui,
        log: flags
            .log
            .or(file.log)
            .unwrap_or_else(|| "info,openraft=error,h2=error".to_owned()),
    })
}

fn ui(flags: &Settings, file: &Settings) -> Result<Option<UiOptions>, SettingError> {
    let certificate = flags.ui_cert.clone().or(file.ui_cert.clone());
    let key = flags.ui_key.clone().or(file.ui_key.clone());
    if certificate.is_some() != key.is_some() {
        return Err(SettingError::Rule(
            "--ui-cert and --ui-key must be given together",
        ));
    }
    let has_actions = flags.ui_actions || file.ui_actions;
    match flags.ui.or(file.ui) {
        None if has_actions || key.is_some() => Err(SettingError::Rule(
            "--ui-actions, --ui-cert and --ui-key need --ui",
        )),
        address => Ok(address.map(|address| UiOptions {
            address,
            access: if has_actions {
                Access::Full
            } else {
                Access::ReadOnly
            },
            tls: certificate.zip(key),
        })),
    }
}

fn image_bandwidth(given: Option<String>) -> Result<Option<NonZeroU64>, SettingError> {
    match given.as_deref().unwrap_or(IMAGE_BANDWIDTH).parse() {
        Ok(ByteSize(1..MIN_IMAGE_BANDWIDTH)) => Err(SettingError::Rule(
            "--image-bandwidth must be at least 64k, or 0 for no limit",
        )),
        Ok(ByteSize(bytes)) => Ok(NonZeroU64::new(bytes)),
        Err(error) => Err(SettingError::Bandwidth(error)),
    }
}

fn gossip_interval(given: Option<String>) -> Result<Duration, SettingError> {
    match given.map(|text| text.parse()) {
        None => Ok(gossip::PROBE_INTERVAL),
        Some(Ok(Span(interval))) if (100..=10_000).contains(&interval.as_millis()) => Ok(interval),
        Some(_) => Err(SettingError::Rule(
            "--gossip-interval must be a time from 100ms to 10s",
        )),
    }
}

/// Finds one of our programs. Falls back to its bare name, which fails when it is needed.
pub(crate) fn program(name: &str) -> PathBuf {
    sys::program::find(name).unwrap_or_else(|| name.into())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::{Duration, Flags, NodeSettings, Settings, complete, gossip_interval};

    #[test]
    fn wording_of_the_help() {
        let flags = Flags::command().term_width(100);
        let flags = flags.mut_args(|flag| flag.hide_env_values(true));
        let shown = flags.try_get_matches_from(["minid", "--help"]);
        let shown = shown.expect_err("help, which clap counts as an error");
        insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
            insta::assert_snapshot!("minid", shown.render());
        });
    }

    #[test]
    fn the_file_of_the_package_names_every_flag_and_is_understood() {
        let file = include_str!("../../../../packaging/minid.toml");
        let settings = file
            .lines()
            .filter_map(|line| line.strip_prefix("# "))
            .filter(|line| line.split(' ').nth(1) == Some("="));
        let text = settings.collect::<Vec<&str>>().join("\n");
        if let Err(error) = toml::from_str::<Settings>(&text) {
            panic!("{error}");
        }
        let flags = Flags::command();
        let flags = flags.get_arguments().filter(|flag| !flag.is_hide_set());
        for name in flags.filter_map(|flag| flag.get_long()) {
            let name = if name == "label" { "labels" } else { name };
            let named = text
                .lines()
                .any(|line| line.starts_with(&format!("{name} = ")));
            assert!(named || name == "config", "{name} is missing");
        }
    }

    #[test]
    fn labels_are_those_that_the_file_has_now() {
        let home = tempfile::tempdir().expect("a directory");
        let path = home.path().join("minid.toml");
        let flags = Settings {
            labels: vec!["b=2".to_owned()],
            ..Settings::default()
        };
        let node = NodeSettings {
            source: Some((flags, path.clone())),
            ..NodeSettings::default()
        };
        let check = |text: Option<&str>, expected: &str| {
            if let Some(text) = text {
                std::fs::write(&path, text).expect("written");
            }
            let names = node.names();
            let labels = names
                .labels
                .iter()
                .map(|(key, value)| format!("{key}={value}"));
            let labels = labels.collect::<Vec<_>>().join(" ");
            assert_eq!(format!("{:?} {labels}", names.name), expected, "{text:?}");
        };
        check(None, "None b=2");
        check(Some("labels = ['a=1']"), "None a=1 b=2");
        check(Some("name = 'one'"), r#"Some("one") b=2"#);
        check(Some("nmae = 'two'"), r#"Some("one") b=2"#);
    }

    #[test]
    fn a_flag_wins_over_the_file_and_an_unknown_word_is_refused() {
        let file: Settings =
            toml::from_str("name = 'file'\ncluster-port = 7\nlabels = ['a=1', 'b=2']\ninsecure-registry = ['one:5000']\nmetrics-address = '127.0.0.1:9'\ncgroup-parent = '/file/'")
                .expect("settings");
        let flags = Settings {
            name: Some("flag".to_owned()),
            labels: vec!["b=3".to_owned()],
            insecure_registries: vec!["two".to_owned()],
            minirun: Some("/opt/minirun".into()),
            ..Settings::default()
        };
        let options = complete(flags, file).expect("complete");
        assert_eq!(
            (options.node.names().name.as_deref(), options.cluster_port),
            (Some("flag"), 7)
        );
        assert_eq!(
            options
                .node
                .names()
                .labels
                .iter()
                .map(|(key, value)| format!("{key}={value}"))
                .collect::<Vec<_>>(),
            ["a=1", "b=3"]
        );
        assert_eq!(options.insecure_registries, ["one:5000", "two"]);
        assert_eq!(
            (options.cgroup_parent.as_str(), options.minirun.to_str()),
            ("file", Some("/opt/minirun"))
        );
        assert_eq!(options.socket.to_str(), Some("/run/mini/minid.sock"));
        assert_eq!(
            options.metrics_address,
            Some(([127, 0, 0, 1], 9).into()),
            "of the file"
        );
        assert!(toml::from_str::<Settings>("nmae = 'x'").is_err());
        let wrong = Settings {
            labels: vec!["lonely".to_owned()],
            ..Settings::default()
        };
        assert!(
            complete(wrong, Settings::default())
                .expect_err("no value")
                .to_string()
                .contains("KEY=VALUE")
        );
    }

    #[test]
    fn the_interval_of_gossip_has_bounds() {
        let read = |text: &str| gossip_interval(Some(text.to_owned())).ok();
        assert_eq!(read("1s"), Some(Duration::from_secs(1)));
        assert_eq!(["0s", "99ms", "11s", "often"].map(read), [None; 4]);
    }
}
