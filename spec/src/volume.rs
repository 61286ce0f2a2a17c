//! Options of the volume driver `local`, with which a volume is a mount, such as an NFS share,
//! instead of a directory. Used by `volume create --opt`, `--mount volume-opt=` and `driver_opts`
//! of compose files.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// The label of a container with a shell command that runs in it before a snapshot of its volumes.
pub const BEFORE_SNAPSHOT_LABEL: &str = "mini.snapshot.before";

/// The label of a container with a shell command that runs in it after a snapshot of its volumes.
pub const AFTER_SNAPSHOT_LABEL: &str = "mini.snapshot.after";

/// The label of a container with the longest time for which a snapshot may freeze it.
pub const MAX_PAUSE_LABEL: &str = "mini.snapshot.max-pause";

/// The label of a container that turns the snapshots before releases off if it is `false`.
pub const RELEASE_SNAPSHOTS_LABEL: &str = "mini.snapshot.releases";

/// The beginning of the name of a snapshot that was taken before a release. It expires.
pub const BEFORE_RELEASE: &str = "before-release-";

/// The beginning of the name of a snapshot that keeps the files which a restore has replaced.
pub const BEFORE_RESTORE: &str = "before-restore-";

/// The label of a volume that a slot keeps in place of an anonymous one. Its value is the path in
/// the container.
pub const TARGET_LABEL: &str = "mini.volume.target";

/// The label of a volume that stands for the directory of a bind mount, so that this can be backed
/// up. Its value is the path on the host. It only counts together with the options for that path.
pub const DIRECTORY_LABEL: &str = "mini.volume.directory";

/// The label of a stack's volume that began as a folder or a file of its project. Its value is the
/// path on the host. The label stays when a move takes the files out of that folder.
pub const FOLDER_LABEL: &str = "mini.volume.folder";

/// The name under which a host lists its replica of a volume among the snapshots.
pub const REPLICA: &str = "replica";

/// Returns 32 hexadecimal digits that all copies of a volume share, and that no other volume with
/// its name has. `created_ns` is in nanoseconds since 1970 (UTC).
pub fn id(name: &str, created_ns: i128) -> String {
    let identity = format!("{name} {created_ns}");
    blake3::hash(identity.as_bytes()).to_hex()[..32].to_owned()
}

/// A name for a snapshot, such as `before-restore-20260102-030405.678`. The time is in UTC.
pub fn snapshot_name(prefix: &str, at: Timestamp) -> String {
    let time = jiff::Timestamp::from(at);
    format!("{prefix}{}", time.strftime("%Y%m%d-%H%M%S.%3f"))
}

/// Why a volume is not restored without a word on the `others` that were copied at the same
/// instant.
pub fn restored_together(others: &[&str]) -> String {
    format!(
        "it was copied together with {}; add --all to restore all of them, or --only for just this one",
        others.join(", ")
    )
}

/// Why a volume is not restored from a `source` whose containers have other volumes below it.
pub fn other_mounts(source: &str) -> String {
    format!(
        "other anonymous volumes are mounted below it than below {source}; start both services once, or add --ignore-mounts to leave these volumes out"
    )
}

/// Options that a volume can't have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OptionsError {
    /// A size was given.
    #[error(
        "the option `size` needs quotas, which volumes do not have; a volume of type tmpfs takes its size from `o`: o=size=64m"
    )]
    Size,
    /// This option is unknown.
    #[error("the volume driver `local` has no option `{0}`; it has `type`, `device` and `o`")]
    Unknown(String),
    /// This option is needed.
    #[error("the option `{0}` is missing: a volume with options has both `type` and `device`")]
    Missing(&'static str),
    /// The device is empty.
    #[error("the option `device` is empty")]
    EmptyDevice,
    /// The directory is a relative path.
    #[error("the device `{0}` must be an absolute path")]
    RelativeDevice(String),
    /// There is neither a file system type nor `bind`.
    #[error("a directory of the host needs the option `bind` in `o`: type=none,o=bind")]
    NoBind,
}

/// Checked options: either none, for a directory, or at least `type` and `device`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VolumeOptions(BTreeMap<String, String>);

/// How a volume is made.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeSpec {
    /// The labels of the volume.
    pub labels: BTreeMap<String, String>,
    /// What to mount as this volume; `None` for a directory.
    pub options: VolumeOptions,
}

impl VolumeSpec {
    /// Describes a volume that stands for a directory of the host: see [`DIRECTORY_LABEL`].
    pub fn for_directory(path: &str, mut labels: BTreeMap<String, String>) -> VolumeSpec {
        labels.insert(DIRECTORY_LABEL.to_owned(), path.to_owned());
        let options = [("type", "none"), ("o", "bind"), ("device", path)];
        let options = options.map(|(name, value)| (name.to_owned(), value.to_owned()));
        VolumeSpec {
            labels,
            options: VolumeOptions(options.into()),
        }
    }

    /// Whether nothing was said.
    pub fn is_plain(&self) -> bool {
        self.labels.is_empty() && self.options.is_empty()
    }
}

/// What mount(2) is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeMount {
    /// The type of the file system, such as `nfs`; usually `none` for a directory of the host.
    pub kind: String,
    /// The device, the directory of the host, or another source of the file system.
    pub device: String,
    /// Options, as in /etc/fstab.
    pub options: Vec<String>,
}

impl VolumeOptions {
    /// Checks everything that can be checked without the host.
    pub fn new(options: BTreeMap<String, String>) -> Result<VolumeOptions, OptionsError> {
        if options.is_empty() {
            return Ok(VolumeOptions::default());
        }
        for name in options.keys() {
            match name.as_str() {
                "type" | "device" | "o" => {}
                "size" => {
                    return Err(OptionsError::Size);
                }
                _ => {
                    return Err(OptionsError::Unknown(name.clone()));
                }
            }
        }
        for needed in ["type", "device"] {
            match options.get(needed).map(String::as_str) {
                None => {
                    return Err(OptionsError::Missing(needed));
                }
                // A directory needs no type.
                Some("") if needed == "device" => {
                    return Err(OptionsError::EmptyDevice);
                }
                Some(_) => {}
            }
        }
        let checked = VolumeOptions(options);
        if checked.is_directory() {
            if !checked.text("device").starts_with(['/', '{']) {
                return Err(OptionsError::RelativeDevice(
                    checked.text("device").to_owned(),
                ));
            }
        } else if matches!(checked.text("type"), "" | "none" | "bind") {
            return Err(OptionsError::NoBind);
        }
        Ok(checked)
    }

    /// Whether there are no options, so that the volume is a directory.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The options as they were given.
    pub fn as_map(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Whether nothing can be written to the volume, whoever mounts it.
    pub fn is_read_only(&self) -> bool {
        let mut words = self.words().filter(|word| matches!(*word, "ro" | "rw"));
        words.next_back() == Some("ro")
    }

    /// The directory of the host that is the volume, if there is one.
    pub fn host_directory(&self) -> Option<&str> {
        self.is_directory().then(|| self.text("device"))
    }

    /// Whether the files are stored on this host: not on a file server, and not in memory. An
    /// unknown type of file system counts as local.
    pub fn is_local(&self) -> bool {
        const OTHERS: [&str; 12] = [
            "9p",
            "beegfs",
            "ceph",
            "cifs",
            "gfs2",
            "glusterfs",
            "lustre",
            "nfs",
            "nfs4",
            "ocfs2",
            "smb3",
            "tmpfs",
        ];
        self.is_directory() || !OTHERS.contains(&self.text("type"))
    }

    /// Whether a directory of the host is the volume.
    fn is_directory(&self) -> bool {
        self.words().any(|word| matches!(word, "bind" | "rbind"))
    }

    fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn words(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.text("o").split(',').filter(|word| !word.is_empty())
    }

    /// What to mount; `None` for a directory. The kernel can't resolve names, so `address_of` looks
    /// up the name of a file server.
    pub fn mount<E>(
        &self,
        address_of: impl Fn(&str) -> Result<IpAddr, E>,
    ) -> Result<Option<VolumeMount>, E> {
        if self.is_empty() {
            return Ok(None);
        }
        let kind = self.text("type");
        let device = self.text("device");
        let mut options: Vec<String> = self.words().map(str::to_owned).collect();
        let server = match kind {
            _ if self.is_directory() => None,
            "nfs" | "nfs4" => Some(("addr", nfs_server(device))),
            "cifs" | "smb3" => Some(("ip", cifs_server(device))),
            _ => None,
        };
        if let Some((name, of_device)) = server {
            let host_of = |option: &String| {
                let (key, host) = option.split_once('=')?;
                let names_host = matches!(key, "addr" | "ip") && !host.is_empty();
                names_host.then(|| (key.to_owned(), host.to_owned()))
            };
            let given = options.iter().position(|option| host_of(option).is_some());
            match given.and_then(|at| Some((at, host_of(&options[at])?))) {
                Some((at, (key, host))) => {
                    options[at] = format!("{key}={}", address(&host, address_of)?);
                }
                None => {
                    if let Some(host) = of_device {
                        options.push(format!("{name}={}", address(host, address_of)?));
                    }
                }
            }
        }
        // Without a mode, the kernel would use an arbitrary one.
        if kind == "tmpfs" && !options.iter().any(|option| option.starts_with("mode=")) {
            options.push("mode=1777".to_owned());
        }
        Ok(Some(VolumeMount {
            kind: kind.to_owned(),
            device: device.to_owned(),
            options,
        }))
    }
}

fn address<E>(host: &str, address_of: impl Fn(&str) -> Result<IpAddr, E>) -> Result<IpAddr, E> {
    match host.trim_matches(['[', ']']).parse() {
        Ok(address) => Ok(address),
        Err(_) => address_of(host),
    }
}

/// Returns the server of an NFS device: `nas` for `nas:/export`.
fn nfs_server(device: &str) -> Option<&str> {
    let (host, _) = device.split_once(":/")?;
    (!host.is_empty()).then_some(host)
}

/// Returns the server of a CIFS device: `nas` for `//nas/share`.
fn cifs_server(device: &str) -> Option<&str> {
    let host = device.strip_prefix("//")?.split('/').next()?;
    (!host.is_empty()).then_some(host)
}

/// Returns what a caller who may only read is shown of a volume's option. Those of file servers
/// contain passwords.
pub fn option_for_readers<'a>(name: &str, value: &'a str) -> &'a str {
    if matches!(name, "type" | "device") {
        value
    } else {
        "(hidden)"
    }
}

/// Returns the problem of a volume if restores have left too many of these `snapshots` on one host.
/// They never expire, because each may have the only copy of some writes. `scope` has the options
/// that name the host.
pub fn piled_up(volume: &str, mut snapshots: Vec<&str>, scope: &str) -> Option<String> {
    const TOLERATED: usize = 3;

    snapshots.retain(|name| name.starts_with(BEFORE_RESTORE));
    snapshots.sort_unstable();
    let count = snapshots.len();
    (count > TOLERATED).then(|| {
        format!(
            "volume {volume}: restores have left {count} snapshots, which never expire; if you no longer need the oldest, run `minictl volume rm-snapshot {scope} {volume} {}`",
            snapshots[..count - TOLERATED].join(" ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(text: &str) -> Result<VolumeOptions, OptionsError> {
        let pairs = text.split_terminator(';').map(|pair| {
            let (name, value) = pair.split_once('=').expect("NAME=VALUE");
            (name.to_owned(), value.to_owned())
        });
        VolumeOptions::new(pairs.collect())
    }

    #[test]
    fn options_are_checked() {
        fn check(text: &str, expected: Result<(), &str>) {
            match (options(text), expected) {
                (Ok(_), Ok(())) => {}
                (Err(why), Err(part)) => assert!(why.to_string().contains(part), "{text}: {why}"),
                (found, _) => panic!("{text}: {found:?}, expected {expected:?}"),
            }
        }
        check("", Ok(()));
        check("type=none;o=bind;device=/srv/data", Ok(()));
        check("type=;o=bind;device=/srv/data", Ok(()));
        check("type=nfs;o=addr=10.0.0.1,rw;device=:/data", Ok(()));
        check("type=tmpfs;device=tmpfs", Ok(()));
        check("type=ext4;device=/dev/sdb1", Ok(()));
        check("type=none;o=bind;device=/srv/{{.Task.Slot}}", Ok(()));
        check("type=nfs", Err("`device` is missing"));
        check("device=/srv", Err("`type` is missing"));
        check("o=bind", Err("`type` is missing"));
        check("type=none;o=bind;device=", Err("`device` is empty"));
        check(
            "type=none;o=bind;device=data",
            Err("must be an absolute path"),
        );
        check("type=none;device=/srv/data", Err("o=bind"));
        check("type=tmpfs;device=tmpfs;size=1g", Err("quotas"));
        check("type=nfs;device=:/a;server=nas", Err("no option `server`"));
    }

    #[test]
    fn file_servers_are_looked_up() {
        fn check(text: &str, expected: Option<&str>) {
            let known = |host: &str| match host {
                "nas" => Ok(IpAddr::from([10, 0, 0, 9])),
                _ => Err(()),
            };
            let mount = options(text).expect(text).mount(known);
            let shown = mount.map(|mount| {
                let mount = mount.expect("something is mounted");
                format!(
                    "{} {} {}",
                    mount.kind,
                    mount.device,
                    mount.options.join(",")
                )
            });
            assert_eq!(shown.ok().as_deref(), expected, "{text}");
        }
        check(
            "type=nfs;o=addr=nas,rw,nfsvers=4;device=:/data",
            Some("nfs :/data addr=10.0.0.9,rw,nfsvers=4"),
        );
        check(
            "type=nfs;o=addr=10.0.0.1;device=:/data",
            Some("nfs :/data addr=10.0.0.1"),
        );
        check(
            "type=nfs;o=addr=fd00::1;device=:/data",
            Some("nfs :/data addr=fd00::1"),
        );
        check(
            "type=nfs4;o=soft;device=nas:/data",
            Some("nfs4 nas:/data soft,addr=10.0.0.9"),
        );
        check("type=nfs;o=addr=gone;device=:/data", None);
        check(
            "type=cifs;o=username=u,password=p;device=//nas/share/a b",
            Some("cifs //nas/share/a b username=u,password=p,ip=10.0.0.9"),
        );
        check(
            "type=cifs;o=addr=nas;device=//files.example.org/share",
            Some("cifs //files.example.org/share addr=10.0.0.9"),
        );
        check("type=none;o=bind,ro;device=/srv", Some("none /srv bind,ro"));
        check(
            "type=tmpfs;o=size=1m;device=tmpfs",
            Some("tmpfs tmpfs size=1m,mode=1777"),
        );
        check("type=tmpfs;o=mode=700;device=x", Some("tmpfs x mode=700"));
        check("type=ext4;device=/dev/sdb", Some("ext4 /dev/sdb "));
    }

    #[test]
    fn the_last_word_on_writing_counts() {
        for (text, expected) in [("bind", false), ("bind,ro", true), ("ro,bind,rw", false)] {
            let options = options(&format!("type=none;device=/srv;o={text}")).unwrap();
            assert_eq!(options.is_read_only(), expected, "{text}");
        }
    }

    #[test]
    fn without_options_nothing_is_mounted() {
        let mount = options("").unwrap().mount(|_| Err(()));
        assert_eq!(mount, Ok(None));
    }
}
