//! Who may write to a volume at the same time.
//!
//! The writers of a volume are the services of one version of one project or stack. The engine
//! applies [`judge`] whenever it starts a container. Plans apply it earlier, to refuse a deployment
//! before it changes anything.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The application that a service belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Owner {
    /// The compose project with this name, on one host.
    Project(String),
    /// The stack with this name.
    Stack(String),
    /// The services of a cluster that are in no stack. They count as one application.
    Cluster,
}

/// A service, as a writer of one volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// The application that the service belongs to.
    pub owner: Owner,
    /// The name of the service.
    pub service: String,
    /// Whether it asks to share the volume with other applications, by `external: true`.
    pub external: bool,
    /// The services that write to the volume in its version of the application. `None` if its file
    /// is unknown, because another tool has created the container.
    pub version: Option<BTreeSet<String>>,
}

/// Why a container may write to a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WriteAccess {
    /// Its service mounts the volume.
    Service(Writer),
    /// A person has named the volume on the command line, and so has asked to share it.
    ByHand,
}

/// Whether two writers may run at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The writers belong together, or one has asked to share the volume.
    Allowed,
    /// The writers must not run at the same time.
    Refused(Conflict),
}

/// Why two writers must not run at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    /// The writers are in different versions of one application: one was renamed, or has left the
    /// file.
    OtherVersion,
    /// One application runs twice: as a project, and as a stack.
    ProjectAndStack,
    /// The writers belong to different applications.
    OtherOwner,
}

/// Decides whether two services may write to one volume at the same time. `newer` is the one whose
/// container was created later, so the verdict doesn't depend on which of them starts first.
pub fn judge(newer: &Writer, older: &Writer) -> Verdict {
    match (&newer.owner, &older.owner) {
        (one, other) if one == other => {
            // A writer that was added later is unknown to the earlier ones, but knows them.
            let knows_older = newer.version.is_none() || newer.knows(older);
            if knows_older || older.knows(newer) {
                Verdict::Allowed
            } else {
                Verdict::Refused(Conflict::OtherVersion)
            }
        }
        (Owner::Project(project), Owner::Stack(stack))
        | (Owner::Stack(stack), Owner::Project(project))
            if project == stack =>
        {
            Verdict::Refused(Conflict::ProjectAndStack)
        }
        _ if newer.external || older.external => Verdict::Allowed,
        _ => Verdict::Refused(Conflict::OtherOwner),
    }
}

impl Writer {
    fn knows(&self, other: &Writer) -> bool {
        let mut version = self.version.iter().flatten();
        self.service == other.service || version.any(|service| *service == other.service)
    }
}

impl fmt::Display for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "service {}", self.service)?;
        match &self.owner {
            Owner::Project(name) => write!(f, " of project {name}"),
            Owner::Stack(name) => write!(f, " of stack {name}"),
            Owner::Cluster => Ok(()),
        }
    }
}

impl Conflict {
    /// Says that `other` is in the way, and what to do. The text follows the name of the volume.
    pub fn explain(self, other: &Writer) -> String {
        let advice = match (self, &other.owner) {
            (Conflict::OtherVersion, Owner::Project(_)) => {
                ", and belongs to another version of the compose file; if it has left the file, repeat `up` with --remove-orphans".to_owned()
            }
            (Conflict::OtherVersion, _) => {
                ", and belongs to another version of the compose file; if it has left the file, repeat `stack up` with --prune".to_owned()
            }
            (Conflict::ProjectAndStack, Owner::Project(name)) => format!(
                "; an application can't run as a project and as a stack, so first run `minictl compose -p {name} down` on its host"
            ),
            (Conflict::ProjectAndStack, _) => format!(
                "; an application can't run as a project and as a stack, so use `minictl stack up` and `minictl service exec {}`",
                other.service
            ),
            (Conflict::OtherOwner, _) => {
                "; use a volume with another name, or mount it read-only; `external: true` shares it, but two databases on the same files destroy them".to_owned()
            }
        };
        format!("{other} writes to it{advice}")
    }
}

#[cfg(test)]
mod tests {
    use super::Conflict::{OtherOwner, OtherVersion, ProjectAndStack};
    use super::Verdict::{Allowed, Refused};
    use super::*;

    /// Reads `KIND NAME SERVICE VERSION [external]`. The version is `?`, or services with commas.
    fn writer(text: &str) -> Writer {
        let words: Vec<&str> = text.split(' ').collect();
        let name = words[1].to_owned();
        Writer {
            owner: match words[0] {
                "project" => Owner::Project(name),
                "stack" => Owner::Stack(name),
                _ => Owner::Cluster,
            },
            service: words[2].to_owned(),
            version: (words[3] != "?").then(|| words[3].split(',').map(str::to_owned).collect()),
            external: words.len() > 4,
        }
    }

    #[test]
    fn only_one_version_of_one_application_writes() {
        for (newer, older, expected) in [
            ("stack a db db", "stack a db db", Allowed),
            ("stack a db db", "stack a db ?", Allowed),
            ("stack a cron cron,db", "stack a db db", Allowed),
            ("stack a db db", "stack a cron cron,db", Allowed),
            ("stack a new new", "stack a db db", Refused(OtherVersion)),
            (
                "stack a new new external",
                "stack a db db external",
                Refused(OtherVersion),
            ),
            ("project a new new", "project a db ?", Refused(OtherVersion)),
            ("project a cron ?", "project a db db", Allowed),
            ("stack b db db", "stack a db db", Refused(OtherOwner)),
            ("stack b db db external", "stack a db db", Allowed),
            ("stack b db db", "stack a db db external", Allowed),
            ("cluster - job ?", "stack a db db", Refused(OtherOwner)),
            ("cluster - job ?", "cluster - db ?", Allowed),
            ("project b db db", "stack a db db", Refused(OtherOwner)),
            ("project a db db", "stack a db db", Refused(ProjectAndStack)),
            (
                "stack a db db external",
                "project a db db external",
                Refused(ProjectAndStack),
            ),
            ("project b db db", "project a db db", Refused(OtherOwner)),
            ("project b db db external", "project a db db", Allowed),
        ] {
            assert_eq!(
                judge(&writer(newer), &writer(older)),
                expected,
                "{newer} beside {older}"
            );
        }
    }
}
