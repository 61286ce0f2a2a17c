//! Tells the `minid` of this host how far a shutdown is.

use std::time::Duration;

use api::v1::ShutDownRequest;
use checkup::Daemon;
use console::warn;
use model::ShutdownPhase;

use crate::failure::Failure;
use crate::invocation::Invocation;

/// How often to check that the daemon still answers while it works.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Waits until the daemon has done the work of a phase, if this host is a node. The host goes down
/// whatever happens, so failures are only printed. Returns whether there were none.
pub(super) fn enter(phase: ShutdownPhase, invocation: &Invocation) -> bool {
    if !invocation.is_member() {
        return true;
    }

    let warnings = request(phase, invocation).unwrap_or_else(|failure| {
        vec![format!("the cluster can't be told: {}", failure.message())]
    });
    for warning in &warnings {
        warn(warning);
    }
    warnings.is_empty()
}

fn request(phase: ShutdownPhase, invocation: &Invocation) -> Result<Vec<String>, Failure> {
    let client = invocation.client()?;
    let request = ShutDownRequest {
        phase: phase.into(),
    };
    let silence = async {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if let Daemon::Silent(status) = Daemon::ask(client.channel()).await {
                return status;
            }
        }
    };

    let reply = client.run(async {
        tokio::select! {
            reply = client.connection().shut_down(request) => reply,
            status = silence => Err(status),
        }
    });
    Ok(reply.map_err(|status| client.error(&status))?.warnings)
}
