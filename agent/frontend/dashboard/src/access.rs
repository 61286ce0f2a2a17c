//! What a viewer may do.

use api::overview::Subject;

/// The permissions of a viewer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Look at everything, including logs.
    ReadOnly,
    /// Run the actions of applications, as a deploy key may.
    Applications {
        /// Whether it may also open shells.
        has_shell: bool,
    },
    /// Look at everything, run actions and open shells.
    Full,
}

impl Access {
    /// Returns what is left of these permissions for the holder of a key. The managers enforce
    /// that; it only keeps the views from offering what would fail.
    pub(crate) fn with_key(self, key: Option<&model::DeployKey>) -> Access {
        match key {
            None => self,
            Some(key) if key.read_only || self == Access::ReadOnly => Access::ReadOnly,
            Some(key) => Access::Applications {
                has_shell: key.has_shell(),
            },
        }
    }

    /// Whether the viewer can run the actions of a subject.
    pub(crate) fn may_act_on(self, subject: &Subject) -> bool {
        match self {
            Access::ReadOnly => false,
            Access::Applications { .. } => {
                matches!(subject, Subject::Stack(_) | Subject::Service(_))
            }
            Access::Full => true,
        }
    }

    pub(crate) fn has_shell(self) -> bool {
        matches!(
            self,
            Access::Full | Access::Applications { has_shell: true }
        )
    }
}
