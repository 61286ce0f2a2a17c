//! Control groups: limits, statistics, and signals for all processes of a container, on cgroup v2,
//! v1 and hybrids of both.
//!
//! [`limits`] decides what is written to which file. Parents of a container's directory are never
//! removed. Only [`Scope`] uses systemd.

mod delegated;
mod devices;
mod error;
mod files;
mod group;
mod layout;
mod limits;
pub(crate) mod monitors;
mod processes;
mod program;
mod scope;
mod shared_memory;
mod stats;
#[cfg(test)]
mod tests;
mod v1;
mod v2;

use std::collections::BTreeMap;
use std::fs;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use oci_spec::runtime::LinuxResources;

pub use shared_memory::limit_memory;
pub use stats::{Counters, CpuStats, HugepageStats, IoStats, MemoryStats, PidsStats, Stats};

pub(crate) use scope::Scope;

use crate::Result;
use crate::sys::is_rootless;
use error::CgroupError;
use group::Group;
use layout::{Controller, Layout, Version};

/// The key of the unified hierarchy in the paths of a container's state.
const UNIFIED: &str = "unified";

/// Whether this process can create cgroups below `parent`.
pub fn is_usable(parent: &str) -> bool {
    let layout = group::relative(parent).and_then(|relative| Layout::usable_for(&relative));
    layout.is_ok_and(|layout| layout != Layout::default())
}

/// Whether this machine has the controller that shares out processor time.
pub fn has_cpu_controller() -> bool {
    Layout::of_this_machine().is_ok_and(|layout| layout.version(Controller::Cpu).is_some())
}

/// Kills the processes of the cgroup at `path` and removes it, if it exists. For a container whose
/// state was lost.
///
/// # Errors
/// If the path is invalid, or processes are left.
pub fn destroy(path: &str) -> Result<()> {
    Cgroups::plan(path, None)?.destroy()
}

/// Thaws the cgroup at `path`, if it exists. For a container whose state was lost.
///
/// # Errors
/// If the path is invalid, or the kernel refuses.
pub fn thaw(path: &str) -> Result<()> {
    Cgroups::plan(path, None)?.thaw()
}

/// The cgroups of a container, one in each hierarchy.
#[derive(Debug)]
pub(crate) struct Cgroups {
    groups: Vec<Group>,
    plan: Option<Plan>,
}

/// What to write when the directories are created.
#[derive(Debug)]
struct Plan {
    writes: Vec<limits::Write>,
    devices: Vec<devices::Rule>,
}

/// Open descriptors that a process needs to join the cgroups, so that it needs no paths.
#[derive(Debug)]
pub(crate) struct Entry {
    /// The v1 `tasks` files. The process writes "0" to each, which is much faster than
    /// `cgroup.procs`.
    pub(crate) tasks: Vec<OwnedFd>,
    /// The v2 directory, for clone3(2) with CLONE_INTO_CGROUP.
    pub(crate) unified: Option<OwnedFd>,
    /// `cgroup.procs` of the v2 directory. The process writes "0" to it if CLONE_INTO_CGROUP is not
    /// supported.
    pub(crate) unified_procs: Option<OwnedFd>,
}

/// Reads the [`Counters`] of one run of a container again and again.
#[derive(Debug)]
pub struct Meter(pub(crate) Cgroups);

impl Meter {
    /// Reads the counters; `None` if the container has no cgroups, or no longer.
    pub fn read(&self) -> Option<Counters> {
        let counters = stats::counters(&|controller| {
            let group = self.0.find_any(controller)?;
            Some((group.version, group.path.clone()))
        });
        self.0.groups.first()?.path.exists().then_some(counters)
    }
}

impl Cgroups {
    /// Plans the directories and the writes, without creating anything.
    ///
    /// `cgroups_path` is relative to the mount point of each hierarchy. Systemd's form
    /// `slice:prefix:name` is read as `slice/prefix-name.scope`. Without device rules, only the
    /// default devices are allowed. In a user namespace, only delegated hierarchies are used, so
    /// the container may have no cgroup at all.
    ///
    /// # Errors
    /// [`crate::ErrorKind::InvalidSpec`] for a path that leaves the hierarchy,
    /// [`crate::ErrorKind::Limit`] for a limit that this machine can't enforce.
    pub(crate) fn plan(cgroups_path: &str, resources: Option<&LinuxResources>) -> Result<Cgroups> {
        let relative = group::relative(cgroups_path)?;
        let layout = Layout::usable_for(&relative)?;
        let groups = Group::all(&layout, &relative);
        if groups.is_empty() && !is_rootless() {
            return Err(CgroupError::NoHierarchy.into());
        }
        let writes = match resources {
            Some(resources) => limits::writes(resources, &layout)?,
            None => Vec::new(),
        };
        let rules = resources
            .and_then(|resources| resources.devices().as_deref())
            .unwrap_or_default();
        let devices = devices::rules(rules)?;
        Ok(Cgroups {
            groups,
            plan: Some(Plan { writes, devices }),
        })
    }

    /// Creates the directories, enables the controllers (v2), writes all limits and loads the
    /// device rules. If something fails, the directories are removed again.
    ///
    /// # Errors
    /// [`crate::ErrorKind::Limit`] names the file, the value and what to do when the kernel refuses
    /// a limit.
    pub(crate) fn create(&mut self) -> Result<()> {
        let Some(plan) = self.plan.take() else {
            return Ok(());
        };
        self.refuse_frozen()?;
        let made = self.make(&plan);
        if made.is_err() {
            // Report the first error.
            let _ = self.remove();
        }
        Ok(made?)
    }

    fn make(&self, plan: &Plan) -> error::Result<()> {
        for group in &self.groups {
            group.make()?;
        }
        files::write_all(&plan.writes, &|write| self.directory(write.controller))?;
        if is_rootless() {
            // Device rules need the host's root. Here no device can be created, and those of the
            // host keep their permissions.
            return Ok(());
        }
        match self.find(Controller::Devices) {
            Some(group) => devices::apply_v1(&plan.devices, &group.path),
            None => match self.unified() {
                Some(group) => program::attach(&plan.devices, &group.path),
                None => Ok(()),
            },
        }
    }

    /// Whether the container has no cgroup.
    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Opens what a process needs to join.
    pub(crate) fn entry(&self) -> Result<Entry> {
        let mut entry = Entry {
            tasks: Vec::new(),
            unified: None,
            unified_procs: None,
        };
        for group in &self.groups {
            match group.version {
                Version::V1 => entry
                    .tasks
                    .push(files::open_for_writing(&group.path.join("tasks"))?),
                Version::V2 => {
                    entry.unified = Some(files::open_directory(&group.path)?);
                    entry.unified_procs =
                        Some(files::open_for_writing(&group.path.join("cgroup.procs"))?);
                }
            }
        }
        Ok(entry)
    }

    /// The directories by controller (`memory`, `name=systemd`; `unified` for v2), as a state
    /// records them.
    pub(crate) fn paths(&self) -> BTreeMap<String, PathBuf> {
        let names = |group: &Group| group.names.clone();
        let all = self.groups.iter().flat_map(|group| {
            names(group)
                .into_iter()
                .map(|name| (name, group.path.clone()))
        });
        all.collect()
    }

    /// The cgroups of an existing container, from the [`Cgroups::paths`] in its state.
    pub(crate) fn from_paths(paths: &BTreeMap<String, PathBuf>) -> Cgroups {
        Cgroups {
            groups: Group::from_paths(paths),
            plan: None,
        }
    }

    /// The cgroups at `path` below these, for `exec` into a cgroup below the container's own.
    /// `CONTROLLER[,...]:PATH` leaves the other hierarchies of cgroup v1 as they are.
    ///
    /// # Errors
    /// [`crate::ErrorKind::InvalidSpec`] for a path that leaves the container's cgroup.
    pub(crate) fn below(&self, path: &str) -> Result<Cgroups> {
        let (names, path) = path.split_once(':').unwrap_or(("", path));
        let names: Vec<&str> = names.split_terminator(',').collect();
        let has = |group: &Group, name: &str| {
            group.version == Version::V1 && group.names.iter().any(|own| own == name)
        };
        if let Some(name) = names
            .iter()
            .find(|name| !self.groups.iter().any(|group| has(group, name)))
        {
            return Err(crate::Error::invalid(format!(
                "the container has no cgroup v1 controller {name:?}"
            )));
        }
        let is_meant = |group| names.is_empty() || names.iter().any(|name| has(group, name));
        let relative = group::relative(path)?;
        Ok(Cgroups {
            groups: self
                .groups
                .iter()
                .map(|group| {
                    if is_meant(group) {
                        group.below(&relative)
                    } else {
                        group.clone()
                    }
                })
                .collect(),
            plan: None,
        })
    }

    /// Changes limits of a running container: either all or none. Device rules do not change.
    ///
    /// # Errors
    /// [`crate::ErrorKind::Limit`], as [`Cgroups::create`], and for a memory limit below what the
    /// container uses if `checkBeforeUpdate` is set.
    pub(crate) fn update(&self, resources: &LinuxResources) -> Result<()> {
        let writes = limits::writes(resources, &self.layout())?;
        if let Some(memory) = resources.memory()
            && memory.check_before_update() == Some(true)
            && let Some(limit) = memory.limit().and_then(|limit| u64::try_from(limit).ok())
            && let Some(group) = self.find_any(Controller::Memory)
            && group.version == Version::V2
        {
            files::check_memory_fits(&group.path, limit)?;
        }
        Ok(files::change_all(&writes, &|write| {
            self.directory(write.controller)
        })?)
    }

    /// Removes the directories recursively, if they exist. Waits a few seconds for killed processes
    /// to end.
    ///
    /// # Errors
    /// If a directory still has processes.
    pub(crate) fn remove(&self) -> Result<()> {
        let mut first = Ok(());
        for group in &self.groups {
            let removed = files::remove(&group.path);
            first = first.and(removed);
        }
        Ok(first?)
    }

    /// Kills all processes, and removes the directories.
    ///
    /// # Errors
    /// If processes are left.
    pub(crate) fn destroy(&self) -> Result<()> {
        // Usually they are empty. The one that lists the processes goes first: if it is gone, there
        // are none.
        if self
            .listing()
            .is_none_or(|group| fs::remove_dir(&group.path).is_err())
        {
            self.kill_all()?;
        }
        self.remove()
    }

    /// What the container uses.
    pub(crate) fn stats(&self) -> Result<Stats> {
        if self.is_empty() {
            return Err(CgroupError::NotDelegated.into());
        }
        Ok(stats::read(&|controller| {
            self.find_any(controller)
                .map(|group| (group.version, group.path.clone()))
        }))
    }

    /// Whether this is cgroup v1, and the soft limit of memory reads as unlimited.
    pub(crate) fn lacks_soft_limit(&self) -> bool {
        // The kernel prints `i64::MAX`, rounded down to a page.
        self.find_any(Controller::Memory)
            .and_then(|group| files::number(&group.path.join("memory.soft_limit_in_bytes")))
            .is_some_and(|limit| limit >= 1 << 62)
    }

    /// Whether the OOM killer has killed a process of the container.
    pub(crate) fn oom_killed(&self) -> bool {
        let Some(group) = self.find_any(Controller::Memory) else {
            return false;
        };
        match group.version {
            Version::V1 => files::tree(&group.path).iter().any(|directory| {
                files::read_key(&directory.join("memory.oom_control"), "oom_kill")
                    .is_some_and(|kills| kills > 0)
            }),
            Version::V2 => files::read_key(&group.path.join("memory.events"), "oom_kill")
                .is_some_and(|kills| kills > 0),
        }
    }

    /// The v1 directory of a controller.
    fn find(&self, controller: Controller) -> Option<&Group> {
        self.groups
            .iter()
            .find(|group| group.version == Version::V1 && group.controllers().contains(&controller))
    }

    fn unified(&self) -> Option<&Group> {
        self.groups
            .iter()
            .find(|group| group.version == Version::V2)
    }

    /// The directory with a controller's files.
    fn find_any(&self, controller: Controller) -> Option<&Group> {
        self.find(controller).or_else(|| self.unified())
    }

    fn directory(&self, controller: Controller) -> Option<PathBuf> {
        self.find_any(controller).map(|group| group.path.clone())
    }

    /// The layout of these cgroups.
    fn layout(&self) -> Layout {
        let mut layout = Layout::default();
        for group in &self.groups {
            match group.version {
                Version::V1 => layout.v1.push(layout::V1 {
                    mount: group.path.clone(),
                    controllers: group.controllers(),
                    names: group.names.clone(),
                }),
                Version::V2 => layout.v2 = Some(layout::V2::at(group.path.clone())),
            }
        }
        layout
    }
}

impl Layout {
    /// The hierarchies in which this process can create the cgroup `relative`.
    fn usable_for(relative: &Path) -> Result<Layout, CgroupError> {
        let layout = Layout::of_this_machine()?;
        Ok(if is_rootless() {
            layout.delegated(relative)
        } else {
            layout
        })
    }

    fn of_this_machine() -> Result<Layout, CgroupError> {
        let path = Path::new("/proc/self/mountinfo");
        let text = files::read(path).map_err(CgroupError::io("read", path))?;
        Ok(Layout::parse(&text, layout::controllers_at))
    }
}
