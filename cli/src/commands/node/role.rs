//! The roles that people can give to a node.

use std::fmt;

use model::{NodeRole, NodeSpec};

use crate::failure::Failure;

/// The role of a node. To the managers, a witness is a manager with a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Worker,
    Manager,
    Witness,
}

impl Role {
    pub(super) fn parse(word: &str) -> Result<Role, Failure> {
        match word.to_ascii_lowercase().as_str() {
            "worker" => Ok(Role::Worker),
            "manager" => Ok(Role::Manager),
            "witness" => Ok(Role::Witness),
            _ => Err(Failure::new(format!(
                "`{word}` is not a role: use worker, manager or witness"
            ))),
        }
    }

    pub(super) fn of(spec: &NodeSpec) -> Role {
        match spec.role() {
            NodeRole::Worker => Role::Worker,
            NodeRole::Manager if spec.is_witness() => Role::Witness,
            NodeRole::Manager => Role::Manager,
        }
    }

    /// Gives this role to a node. One that was a witness stays drained.
    pub(super) fn give(self, spec: &mut NodeSpec) {
        match self {
            Role::Worker => spec.set_role(NodeRole::Worker),
            Role::Manager => {
                spec.set_role(NodeRole::Manager);
                spec.witness = Some(false);
            }
            Role::Witness => spec.make_witness(),
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Worker => "worker",
            Role::Manager => "manager",
            Role::Witness => "witness",
        })
    }
}
