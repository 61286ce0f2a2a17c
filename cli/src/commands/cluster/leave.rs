//! `minictl cluster leave`.

use api::v1::LeaveRequest;

use crate::commands::node::rm::{warn_of_data, while_node_empties};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Stop the tasks of this host and leave the cluster
///
/// Its tasks and the volumes of services move to other nodes first, as in a drain.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl cluster leave --force")]
pub(crate) struct Args {
    /// Leave even if this node is a manager, the cluster can't be told, or something can't move
    #[arg(short, long)]
    force: bool,
    /// Keep the volumes of services on this host; their tasks wait until it joins again
    #[arg(long)]
    without_volumes: bool,
}

pub(crate) fn leave(args: &Args, invocation: &Invocation) -> Outcome {
    let request = LeaveRequest {
        force: args.force,
        without_volumes: args.without_volumes,
    };
    let client = invocation.client()?;
    let leaving = while_node_empties("this node", client.connection().leave(request));
    let left = client
        .run(leaving)
        .map_err(|status| client.error(&status))?;
    warn_of_data("this host", &left.left_behind);
    print("Node left the cluster.\n")?;
    ended(&left.left_running)
}

/// Exit code 1 if tasks are still running, because the node hasn't left completely.
fn ended(left_running: &[String]) -> Outcome {
    if left_running.is_empty() {
        return Ok(0);
    }
    Err(Failure::new(format!(
        "some tasks of this node did not stop, and still run next to those that replace them: remove them with `minictl rm -f {}`",
        left_running.join(" ")
    )))
}

#[cfg(test)]
mod tests {
    use super::ended;

    #[test]
    fn a_host_that_still_runs_tasks_is_a_failure() {
        assert_eq!(ended(&[]).ok(), Some(0));
        let failure = ended(&["c1".to_owned(), "c2".to_owned()]).expect_err("they run");
        assert_eq!(failure.code(), 1);
        let message = failure.into_message();
        assert!(message.contains("`minictl rm -f c1 c2`"), "{message}");
    }
}
