//! Converts the limits of a container to writes, without accessing cgroups.

use oci_spec::runtime::LinuxResources;

use super::error::{CgroupError, NEEDS_DELEGATION, Result};
use super::layout::{Controller, Layout, Version};
use super::{v1, v2};
use crate::sys::is_rootless;

/// A value for a file of the container's cgroup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Write {
    pub(super) controller: Controller,
    /// Possible names of the file, newest first. The first that exists is written.
    pub(super) files: Vec<String>,
    pub(super) value: String,
    /// The limit, for messages.
    pub(super) limit: String,
    pub(super) if_missing: IfMissing,
    /// What the user can do if the kernel refuses the value.
    pub(super) hint: &'static str,
}

/// What to do if the kernel does not have the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IfMissing {
    /// Fail, because the limit can't be enforced.
    Refuse(&'static str),
    /// Ignore it, because the limit holds anyway.
    Ignore,
    /// Ignore it if the machine has no swap.
    IgnoreWithoutSwap,
}

impl Write {
    pub(super) fn new(
        controller: Controller,
        file: &str,
        value: impl ToString,
        limit: &str,
    ) -> Write {
        let value = value.to_string();
        Write {
            controller,
            files: vec![file.to_owned()],
            limit: format!("{limit} {value}"),
            value,
            if_missing: IfMissing::Refuse("this kernel is built without it"),
            hint: "the value is not allowed by this kernel or the parent cgroup",
        }
    }

    pub(super) fn or_file(mut self, file: &str) -> Write {
        self.files.push(file.to_owned());
        self
    }

    pub(super) fn if_missing(self, if_missing: IfMissing) -> Write {
        Write { if_missing, ..self }
    }

    pub(super) fn hint(self, hint: &'static str) -> Write {
        Write { hint, ..self }
    }
}

/// The writes for one cgroup version, and the limits that it does not support.
#[derive(Debug, Default)]
pub(super) struct LimitWrites {
    pub(super) writes: Vec<Write>,
    pub(super) refused: Vec<(Controller, CgroupError)>,
}

impl LimitWrites {
    /// Adds the limits of huge pages. The versions differ in the suffix of the files, and in the
    /// value that means "no limit".
    pub(super) fn huge_pages(&mut self, resources: &LinuxResources, suffix: &str, unlimited: &str) {
        for page in resources.hugepage_limits().iter().flatten() {
            let size = page.page_size();
            let name = format!("limit of {size} huge pages");
            let value = if page.limit() < 0 {
                unlimited.to_owned()
            } else {
                page.limit().to_string()
            };
            let write = |file: String| Write::new(Controller::Hugetlb, &file, &value, &name);
            let refuse = IfMissing::Refuse("this host has no huge pages of this size");
            self.writes.extend([
                write(format!("hugetlb.{size}.{suffix}")).if_missing(refuse),
                write(format!("hugetlb.{size}.rsvd.{suffix}")).if_missing(IfMissing::Ignore),
            ]);
        }
    }

    pub(super) fn refuse(
        &mut self,
        controller: Controller,
        limit: impl Into<String>,
        reason: impl Into<String>,
    ) {
        self.refused.push((
            controller,
            CgroupError::Unsupported {
                limit: limit.into(),
                reason: reason.into(),
            },
        ));
    }
}

/// Returns all writes for these limits, each for the version that has its controller.
pub(super) fn writes(resources: &LinuxResources, layout: &Layout) -> Result<Vec<Write>> {
    let mut writes = Vec::new();
    for (version, limits) in [
        (Version::V1, v1::writes(resources)),
        (Version::V2, v2::writes(resources)),
    ] {
        for (controller, error) in limits.refused {
            if layout.version(controller) == Some(version) {
                return Err(error);
            }
        }
        for write in limits.writes {
            match layout.version(write.controller) {
                Some(at) if at == version => writes.push(write),
                Some(_) => {}
                None if write.if_missing == IfMissing::Ignore => {}
                None => return Err(missing(write)),
            }
        }
    }
    writes.extend(v2::unified(resources, layout)?);
    Ok(writes)
}

fn missing(write: Write) -> CgroupError {
    let name = write.controller.v1_name();
    let reason = if is_rootless() {
        format!(
            "the {name} cgroup controller is not delegated to you ({NEEDS_DELEGATION}); remove the limit, or add the controller to Delegate= of user@.service"
        )
    } else {
        format!(
            "this host has no {name} cgroup controller; remove the limit, or enable the controller in the kernel"
        )
    };
    CgroupError::Unsupported {
        limit: write.limit,
        reason,
    }
}

/// Returns a limit if it is given. In the specification, -1 means "no limit" and 0 means "not
/// given".
pub(super) fn given(value: Option<i64>) -> Option<i64> {
    value.filter(|value| *value != 0)
}
