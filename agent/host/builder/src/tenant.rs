//! A party that builds on a host on which it has no rights: the authors of a followed stack.

use std::fmt::Debug;
use std::io;

use spec::resources::Resources;

/// Such a party. Its builds share no cache with others, get their base images from registries
/// rather than from this host, and can't make this host download anything else.
pub trait Tenant: Debug + Send + Sync {
    /// Returns the name that keeps its caches apart from those of others.
    fn name(&self) -> &str;

    /// Returns the limits of its `RUN` steps.
    fn limits(&self) -> &StepLimits;

    /// Fails unless it may pull the image with this name. This may block.
    fn check_image(&self, name: &str) -> io::Result<()>;
}

/// The limits of the `RUN` steps of a build.
#[derive(Clone, Debug)]
pub struct StepLimits {
    /// The limits of each step.
    pub resources: Resources,
    /// Whether the steps take turns, so that the limits hold for the whole build.
    pub one_at_a_time: bool,
}
