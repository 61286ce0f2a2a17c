//! Why a stack cannot be deployed.

/// A job that is not stopped for a release, because it may be migrating data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "job {job} of stack {stack} is still running; if it hangs, stop it with `minictl compose -p {stack} stop {job}`"
)]
pub struct RunningJob {
    stack: String,
    /// The name of the job in its file.
    job: String,
}

impl RunningJob {
    pub(super) fn new(stack: &str, full_name: &str) -> RunningJob {
        RunningJob {
            stack: stack.to_owned(),
            job: model::short_name(stack, full_name).to_owned(),
        }
    }
}

/// Why a stack cannot be deployed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StackError {
    /// An automatic update of the stack with this name has met another change.
    #[error("stack {0} is being deployed, or has just changed")]
    Busy(String),
    /// Visitors are trying the newest deployment.
    #[error(
        "deployment {number} of stack {stack} is being watched, and the next one has to wait for its result; `minictl rollback -p {stack}` undoes it now"
    )]
    Watching {
        /// The name of the stack.
        stack: String,
        /// The number of the deployment.
        number: u64,
    },
    /// The deployment would stop a job that other services wait for.
    #[error("the deployment can't begin yet, because {0}")]
    Migrating(RunningJob),
    /// The stack has no name that can be one.
    #[error(
        "`{0}` is not a valid stack name: use letters, digits, `-` and `_`, and begin with a letter or a digit"
    )]
    Name(String),
    /// Two stacks could have objects with the same name, and one of them has a deploy key.
    #[error(
        "a deploy key can't keep the stacks `{0}` and `{1}` apart, because their objects can have the same names; use `-` instead of `_` in the longer name"
    )]
    Overlap(String, String),
    /// Nobody would read these warnings about data.
    #[error(
        "nothing was changed, to protect your data: {}\nIf that is intended, run `minictl follow now --ignore-warnings {stack}`.",
        .warnings.join("; ")
    )]
    Unwatched {
        /// The name of the stack.
        stack: String,
        /// The warnings.
        warnings: Vec<String>,
    },
    /// A node has a project with the name of a new stack.
    #[error(
        "`{name}` is a project on {node}, and an application can't run as a project and as a stack; update it there with `minictl up`, or make it a stack there with `minictl compose adopt`"
    )]
    IsProject {
        /// The name of the application.
        name: String,
        /// The name of the node.
        node: String,
    },
    /// A project is to become a stack, but one with its name exists.
    #[error("there is a stack `{0}` already")]
    Exists(String),
    /// The node of a project that is to become a stack is unknown.
    #[error("no such node: {0}")]
    NoNode(String),
    /// A name is used twice.
    #[error("{noun} `{name}` is in the stack twice")]
    Twice {
        /// The kind of object that has the name.
        noun: &'static str,
        /// The name.
        name: String,
    },
    /// A dependency cycle; the last service is the first one again.
    #[error("dependency cycle detected: {}", .0.join(" -> "))]
    Cycle(Vec<String>),
    /// A service depends on an unknown one.
    #[error(
        "service `{service}` depends on `{dependency}`, which does not exist; use a service of the stack, or set `required: false`"
    )]
    UnknownDependency {
        /// The dependent service.
        service: String,
        /// The service that it depends on.
        dependency: String,
    },
    /// A dependency has to become healthy, but its health check is disabled.
    #[error(
        "service `{service}` waits for `{dependency}` to be healthy, but `{dependency}` has its health check disabled; enable it, or use service_started"
    )]
    NoHealthCheck {
        /// The waiting service.
        service: String,
        /// The service that it waits for.
        dependency: String,
    },
    /// A dependency has to complete, but is always restarted.
    #[error(
        "service `{service}` waits for `{dependency}` to complete, but `{dependency}` is restarted whenever it exits; make it a job, or set its restart condition to `on-failure` or `none`"
    )]
    NeverCompletes {
        /// The waiting service.
        service: String,
        /// The service that it waits for.
        dependency: String,
    },
    /// The specification of a service is invalid; the text names the service.
    #[error("{0}")]
    Service(String),
    /// A start-first update needs room for one more task.
    #[error(
        "service `{service}` can't be updated start-first: {reason}; add a node, use stop-first, or allow fewer running tasks with --allow-dip"
    )]
    Infeasible {
        /// The name of the service.
        service: String,
        /// Why there is no room.
        reason: String,
    },
    /// A name belongs to something else.
    #[error(
        "{noun} `{name}` already exists and does not belong to stack `{stack}`; remove it, or use another name"
    )]
    Taken {
        /// The kind of object that has the name.
        noun: &'static str,
        /// The name.
        name: String,
        /// The stack that wants it.
        stack: String,
    },
    /// It exists with different content, and can't be changed.
    #[error(
        "{noun} `{name}` already exists with different content, which can't be changed; use another name"
    )]
    Unchangeable {
        /// The kind of the object.
        noun: &'static str,
        /// The name of the object.
        name: String,
    },
    /// A secret or a config holds too much.
    #[error("{noun} `{name}` is larger than {most} KiB; use a volume, or put it into the image")]
    TooLarge {
        /// The kind of the object.
        noun: &'static str,
        /// The name of the object.
        name: String,
        /// How much it may hold, in KiB.
        most: usize,
    },
    /// The stack uses something that does not exist.
    #[error("service `{service}` uses {noun} `{name}`, which does not exist; create it first")]
    Missing {
        /// The service that uses it.
        service: String,
        /// The kind of the missing object.
        noun: &'static str,
        /// The name of the missing object.
        name: String,
    },
    /// Something that an earlier deployment used has been removed.
    #[error("{noun} `{name}` has been removed since; deploy the stack from its file again")]
    Gone {
        /// The kind of the object.
        noun: &'static str,
        /// The name of the object.
        name: String,
    },
    /// It is on its way out.
    #[error("{noun} `{name}` is being removed; wait until it is gone, then try again")]
    Removing {
        /// The kind of the object.
        noun: &'static str,
        /// The name of the object.
        name: String,
    },
    /// The stack was deployed through Docker's API, one service at a time.
    #[error(
        "stack `{stack}` was not deployed by `minictl stack up`; roll back its services with `minictl service rollback`"
    )]
    NoHistory {
        /// The stack.
        stack: String,
    },
    /// The author of a service's automatic updates has no rights any more.
    #[error("service `{service}` gets no automatic updates: {why}")]
    NoUpdates {
        /// The service.
        service: String,
        /// What has become of the author.
        why: crate::author::AuthorGone,
    },
    /// Its data can't be copied or returned.
    #[error(transparent)]
    Data(#[from] crate::release::Refusal),
    /// There is no such deployment to return to.
    #[error("stack `{stack}` has no {wanted} to roll back to; its history has: {known}")]
    NoDeployment {
        /// The stack.
        stack: String,
        /// What was asked for: `deployment 3`.
        wanted: String,
        /// The deployments that are kept.
        known: String,
    },
}

impl StackError {
    /// Whether the request itself is invalid. Otherwise, the state of the cluster forbids it for
    /// now.
    pub fn is_invalid(&self) -> bool {
        !matches!(
            self,
            StackError::Infeasible { .. }
                | StackError::Data(_)
                | StackError::Taken { .. }
                | StackError::Unchangeable { .. }
                | StackError::Missing { .. }
                | StackError::Gone { .. }
                | StackError::Removing { .. }
        )
    }
}
