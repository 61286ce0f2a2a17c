//! The seccomp agent: a program of the caller that answers system calls with the action
//! `SCMP_ACT_NOTIFY` (seccomp_unotify(2)).

use std::os::fd::OwnedFd;
use std::path::PathBuf;

use oci_spec::runtime::{LinuxSeccomp, LinuxSeccompAction};
use serde_json::{Value, json};

use crate::console;
use crate::error::{Error, Result};

/// Where the agent listens, and what the specification tells it.
#[derive(Clone, Debug)]
pub(crate) struct Agent {
    socket: PathBuf,
    metadata: Option<String>,
}

impl Agent {
    /// The agent of a profile; `None` if no rule notifies.
    pub(crate) fn of(profile: &LinuxSeccomp) -> Result<Option<Agent>> {
        const NOTIFY: LinuxSeccompAction = LinuxSeccompAction::ScmpActNotify;
        let rules = profile.syscalls().iter().flatten();
        let notifying = rules.filter(|rule| rule.action() == NOTIFY);
        let calls: Vec<_> = notifying.flat_map(|rule| rule.names()).collect();
        if profile.default_action() == NOTIFY || calls.iter().any(|call| *call == "sendmsg") {
            return Err(Error::invalid(
                "SCMP_ACT_NOTIFY can't be the default action or that of sendmsg, which is needed to reach the agent",
            ));
        }
        if calls.is_empty() {
            return Ok(None);
        }
        let socket = profile.listener_path().clone();
        let socket = socket.filter(|path| !path.as_os_str().is_empty());
        Ok(Some(Agent {
            socket: socket.ok_or_else(|| {
                Error::invalid("SCMP_ACT_NOTIFY needs linux.seccomp.listenerPath")
            })?,
            metadata: profile.listener_metadata().clone(),
        }))
    }

    /// Sends the agent the descriptor with the notifications of process `pid`, and the `state` of
    /// its container.
    pub(crate) fn hand_over(&self, listener: &OwnedFd, pid: i32, state: &Value) -> Result<()> {
        let mut message = json!({"ociVersion": state["ociVersion"], "fds": ["seccompFd"], "pid": pid, "state": state});
        if let Some(metadata) = &self.metadata {
            message["metadata"] = json!(metadata);
        }
        console::connect_to(&self.socket)
            .and_then(|socket| {
                console::send_with(&socket, message.to_string().as_bytes(), listener)
            })
            .map_err(|error| error.within("reach the seccomp agent"))
    }
}
