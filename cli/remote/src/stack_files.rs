//! The compose files of a stack, after they were loaded.

use compose::{Project, Request, encoded};
use model::{MountSpec, StackSpec};
use serde::{Deserialize, Serialize};

use crate::{Caller, Error, binds, build_inputs};

/// All that a deployment needs to know of the compose files of a stack.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StackFiles {
    /// The stack, with the names of its images and the paths of its mounts as they are written.
    #[serde(with = "encoded::one")]
    pub stack: StackSpec,
    /// What is needed to build its images and to send its files.
    pub sources: Project,
    /// The relative bind mounts of all profiles. They decide which files are data, which must not
    /// depend on the profiles that are active.
    #[serde(with = "encoded::list")]
    pub of_all_profiles: Vec<MountSpec>,
}

impl StackFiles {
    /// Completes what `request` has loaded.
    pub fn new(stack: StackSpec, sources: Project, request: &Request) -> StackFiles {
        let of_all_profiles = if binds::of_stack(&stack, &sources).is_empty() {
            Vec::new()
        } else {
            binds::of_all_profiles(request)
        };
        StackFiles {
            stack,
            sources,
            of_all_profiles,
        }
    }

    /// Returns the relative bind mounts of the stack, and those of all profiles.
    pub fn relative_mounts(&self) -> Vec<&MountSpec> {
        let mut mounts = binds::of_stack(&self.stack, &self.sources);
        mounts.extend(&self.of_all_profiles);
        mounts
    }

    /// Lets the other side read the files that the builds and the mounts need.
    pub(crate) fn offer(&self, caller: &Caller) -> Result<(), Error> {
        build_inputs::offer_project(&self.sources, caller);
        binds::offer(&self.relative_mounts(), caller)
    }
}
