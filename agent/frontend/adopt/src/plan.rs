//! Holds what the plans for a host and for a Swarm have in common. It has no side effects.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use spec::units::decimal;

use crate::docker::Container;
use crate::files::Files;
use crate::object::{Kind, Object};
use crate::volumes::Volume;

/// The last pass over a volume compares this many bytes in a second, by a cautious guess.
const BYTES_PER_SECOND: u64 = 500_000_000;

/// Describes how one group moves.
pub(crate) struct Plan<G> {
    /// These are the group's projects, stacks and single containers. Each selects the whole group.
    pub(crate) names: BTreeSet<String>,
    /// Nothing of the group runs, so it only moves if it is named.
    pub(crate) is_idle: bool,
    pub(crate) report: Report,
    pub(crate) group: G,
}

/// Names a kind of thing that is not carried over. These are the values of `--accept`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Loss {
    Addresses,
    Files,
    Options,
    Rm,
    Socket,
    Volumes,
}

impl Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// Holds the text of a plan, with its losses and obstacles.
#[derive(Default)]
pub(crate) struct Report {
    lines: Vec<String>,
    pub(crate) losses: BTreeMap<Loss, BTreeSet<String>>,
    /// These are the reasons why the group can't move at all.
    pub(crate) obstacles: BTreeSet<String>,
    /// Each host needs room for these volumes and images.
    room: BTreeMap<String, Sizes>,
}

/// Maps the names of volumes and the IDs of images to their sizes in bytes.
type Sizes = BTreeMap<String, u64>;

impl Report {
    pub(crate) fn line(&mut self, kind: &str, text: impl Display) {
        let line = format!("{kind:<10} {text}");
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }

    pub(crate) fn lose(&mut self, loss: Loss, text: String) {
        self.losses.entry(loss).or_default().insert(text);
    }

    pub(crate) fn refuse(&mut self, text: String) {
        self.obstacles.insert(text);
    }

    pub(crate) fn refuse_taken(&mut self, kind: Kind, name: &str) {
        self.refuse(format!(
            "mini already has the {kind} {name}; save what you need from it, then remove it"
        ));
    }

    /// Notes that `host` needs room for a volume or an image. Each of these counts only once.
    pub(crate) fn reserve(&mut self, host: &str, name: &str, bytes: u64) {
        let sizes = self.room.entry(host.to_owned()).or_default();
        sizes.insert(name.to_owned(), bytes);
    }

    /// Notes the images of a container on `host`, and refuses what can't be copied or seen.
    pub(crate) fn files(&mut self, host: &str, container: &Container, files: &Files) {
        self.reserve(host, container.image_id(), files.image_bytes);
        for image in files.mounted_images.values() {
            self.reserve(host, &image.id, image.bytes);
        }
        // Another pull would skip the same layers, while a build fetches them.
        for image in &files.incomplete_images {
            self.refuse(format!("Docker on {host} would save the image {image} without its layers; make it fetch them with `echo FROM {image} | docker buildx build -`, or name the base image there if this one was never pushed"));
        }
        for path in &files.hidden {
            self.refuse(format!("{path} on {host} is not what Docker's container has there; dockerd must see the same files as this command"));
        }
    }

    /// Describes a volume on `host`, which is shown as `name`.
    pub(crate) fn volume(&mut self, host: &str, name: &str, volume: &Volume, docker: &DockerPaths) {
        if let Some(device) = volume
            .options
            .get("device")
            .filter(|path| overlap(path.as_ref(), &docker.root))
        {
            self.refuse(format!("volume {name} leads to Docker's own files in {device}; mount those volumes by their names"));
        }
        self.reserve(host, &volume.name, volume.bytes);
        if volume.has_mounts {
            self.lose(
                Loss::Volumes,
                format!(
                    "a file system is mounted in volume {name}; its files are copied to mini's disk"
                ),
            );
        }
        if volume.is_taken {
            self.refuse_taken(Kind::Volume, name);
        }
        if volume.driver != "local" {
            self.refuse(format!(
                "volume {name} needs the plugin {}; move its files to a local volume",
                volume.driver
            ));
        } else if volume.is_copied() {
            self.line(
                "volume",
                format!("{name}: {} to copy", decimal(volume.bytes)),
            );
        } else {
            self.lose(Loss::Volumes, format!("volume {name} is not copied but mounted with the same options, so --undo keeps its changes, and a tmpfs starts empty"));
        }
    }

    /// Describes a bind mount of the container or service `name`.
    pub(crate) fn bind(
        &mut self,
        name: &str,
        source: &Path,
        is_writable: bool,
        docker: &DockerPaths,
    ) {
        let path = source.display();
        let sockets = [
            &docker.socket,
            Path::new("/run/docker.sock"),
            Path::new("/var/run/docker.sock"),
        ];
        if source.starts_with(&docker.root) && is_writable {
            self.refuse(format!(
                "{name} can write to Docker's own files in {path}; use a volume"
            ));
        } else if overlap(source, &docker.root)
            || sockets.iter().any(|socket| socket.starts_with(source))
        {
            self.lose(
                Loss::Socket,
                format!(
                    "{name} mounts {path}, where it will see Docker's containers and volumes, and not mini's"
                ),
            );
        } else {
            self.line("bind", format!("{path}: {name} keeps using it in place"));
        }
    }

    pub(crate) fn no_pause(&mut self) {
        self.line(
            "pause",
            "none for IPv4 clients; each container runs twice for a while",
        );
    }

    pub(crate) fn pause<'a>(&mut self, volumes: impl Iterator<Item = &'a Volume>) {
        let mut text = "as long as the programs take to stop and to start".to_owned();
        let busy: u64 = volumes.map(|volume| volume.busy_bytes).sum();
        if busy > 0 {
            let seconds = busy.div_ceil(BYTES_PER_SECOND);
            text += &format!(
                ", and about {seconds} s to compare {} of files in use",
                decimal(busy)
            );
        }
        self.line("pause", text);
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(f, "  {line}")?;
        }
        for (loss, texts) in &self.losses {
            for text in texts {
                writeln!(f, "  needs --accept {loss}: {text}")?;
            }
        }
        for text in &self.obstacles {
            writeln!(f, "  can't move: {text}")?;
        }
        Ok(())
    }
}

/// Refuses the groups whose copies don't fit beside those of the groups before them. `free` has the
/// available bytes of each host.
pub(crate) fn check_room<G>(plans: &mut [Plan<G>], free: &BTreeMap<String, u64>) {
    /// These bytes must stay free, because containers keep writing during the copy.
    const MARGIN: u64 = 1 << 30;
    let mut room: BTreeMap<&String, Sizes> = BTreeMap::new();
    for Plan { report, .. } in plans {
        for (host, free) in free {
            let sizes = room.entry(host).or_default();
            sizes.extend(report.room.remove(host).unwrap_or_default());
            let bytes: u64 = sizes.values().sum();
            if bytes + MARGIN > *free {
                report.refuse(format!("{host} needs {} for the copies and a margin, but has {}; make room, or move fewer groups", decimal(bytes + MARGIN), decimal(*free)));
            }
        }
    }
}

/// Says where dockerd has its socket and its data directory.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct DockerPaths {
    pub(crate) socket: PathBuf,
    pub(crate) root: PathBuf,
}

/// Lists the objects and paths that a container or a service may share with others.
#[derive(Default)]
pub(crate) struct SharedResources {
    pub(crate) objects: BTreeSet<Object>,
    pub(crate) paths: Vec<MountedPath>,
}

/// Describes a path of the host that a container or a service mounts.
pub(crate) struct MountedPath {
    pub(crate) path: PathBuf,
    pub(crate) is_writable: bool,
}

impl SharedResources {
    fn meet(&self, other: &SharedResources) -> bool {
        let is_shared = |ours: &MountedPath| {
            other.paths.iter().any(|theirs| {
                (ours.is_writable || theirs.is_writable) && share_data(&ours.path, &theirs.path)
            })
        };
        !self.objects.is_disjoint(&other.objects) || self.paths.iter().any(is_shared)
    }
}

fn overlap(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// Returns whether bind mounts of these two paths can have the same data.
pub(crate) fn share_data(one: &Path, other: &Path) -> bool {
    overlap(one, other) && !spec::mount::is_system_path(one) && !spec::mount::is_system_path(other)
}

/// Splits items into the groups that are tied together, directly or through others.
pub(crate) fn groups<T>(items: &[T], resources_of: impl Fn(&T) -> SharedResources) -> Vec<Vec<&T>> {
    struct Member<'a, T> {
        item: &'a T,
        resources: SharedResources,
    }
    let mut groups: Vec<Vec<Member<'_, T>>> = Vec::new();
    for item in items {
        let resources = resources_of(item);
        let tied = groups.extract_if(.., |group| {
            group.iter().any(|member| member.resources.meet(&resources))
        });
        let mut merged: Vec<_> = tied.flatten().collect();
        merged.push(Member { item, resources });
        groups.push(merged);
    }
    groups
        .iter()
        .map(|group| group.iter().map(|member| member.item).collect())
        .collect()
}

/// Orders items so that each only `needs` those of earlier waves. A cycle shares the last wave.
pub(crate) fn waves<T>(items: &[T], needs: impl Fn(&T, &T) -> bool) -> Vec<Vec<&T>> {
    let mut left: Vec<_> = items.iter().collect();
    let mut waves = Vec::new();
    while !left.is_empty() {
        let (waiting, free): (Vec<&T>, Vec<&T>) = left
            .iter()
            .partition(|candidate| left.iter().any(|other| needs(candidate, other)));
        if free.is_empty() {
            waves.push(waiting);
            break;
        }
        waves.push(free);
        left = waiting;
    }
    waves
}

/// Returns the changes of a container's layer that its programs have made. It leaves out parent
/// directories, mount points, Python's compiled modules, and PID files, locks and sockets in
/// `/run`.
pub(crate) fn own_files(changes: &[PathBuf], mount_points: &[PathBuf]) -> Vec<String> {
    // In most images, `/var/run` is a link to `/run`.
    let linked = mount_points
        .iter()
        .filter_map(|path| path.strip_prefix("/var/run").ok());
    let linked = linked.map(|below| Path::new("/run").join(below));
    let mount_points: &Vec<PathBuf> = &linked.chain(mount_points.iter().cloned()).collect();
    let parents: BTreeSet<_> = changes
        .iter()
        .chain(mount_points)
        .flat_map(|path| path.ancestors().skip(1))
        .collect();
    let own = changes.iter().filter(|path| {
        !parents.contains(path.as_path())
            && !mount_points.contains(path)
            && !path.ends_with("sbin/docker-init")
            && path.extension().is_none_or(|extension| extension != "pyc")
            && !is_runtime_file(path)
    });
    own.map(|path| path.display().to_string()).collect()
}

/// Returns whether a program creates this file again when it starts. Not everything in `/run` is
/// such a file: Compose copies secrets there, to a path that the compose file may choose.
fn is_runtime_file(path: &Path) -> bool {
    let Some(below) = ["/run", "/var/run"]
        .iter()
        .find_map(|run| path.strip_prefix(run).ok())
    else {
        return false;
    };
    let name = below
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let is_marker = |word: &str| {
        [
            "pid", "lock", "lck", "sock", "socket", "pgsql", "utmp", "reboot",
        ]
        .contains(&word)
    };
    !below.starts_with("secrets") && name.split(['.', '-', '_']).any(is_marker)
}

/// Joins words with commas.
pub(crate) fn list(words: impl IntoIterator<Item: Display>) -> String {
    words
        .into_iter()
        .map(|word| word.to_string())
        .collect::<Vec<_>>()
        .join(", ")
}

/// Lists the first few paths, and says how many more there are.
pub(crate) fn sample(paths: &[String]) -> String {
    let first = list(paths.iter().take(5).map(|path| path.escape_debug()));
    match paths.len().saturating_sub(5) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
