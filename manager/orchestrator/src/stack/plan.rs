//! What a deployment changes.

use store::Change;

/// What a deployment comes to.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DeploymentPlan {
    /// The changes, to be committed together; empty if nothing changes.
    pub changes: Vec<Change>,
    /// The changes as they are shown to people, in the order of execution.
    pub planned: Vec<PlannedChange>,
    /// What will not do what one might expect.
    pub warnings: Vec<String>,
    /// The stack, a new one too.
    pub stack_id: String,
    /// The number of the deployment: the newest existing one if nothing changes.
    pub deployment: u64,
}

/// One thing that a deployment does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedChange {
    /// The kind of the change.
    pub kind: ChangeKind,
    /// The kind of the object: service, network, secret, config or volume.
    pub noun: &'static str,
    /// The full name of the object.
    pub name: String,
    /// The details of the change, for people: `image: blog:v1 -> blog:v2`.
    pub details: Vec<String>,
    /// Services wait for those of earlier waves. The first wave is 1; 0 for anything but services.
    pub wave: u32,
}

/// What is done to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeKind {
    /// It comes to be.
    Create,
    /// It changes, and its tasks are replaced.
    Update,
    /// It changes, and no task is replaced.
    Adjust,
    /// The object is removed.
    Remove,
}
