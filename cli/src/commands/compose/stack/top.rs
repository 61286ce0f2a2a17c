//! `minictl compose top` for a stack.

use std::io::Read;

use api::v1::task_access::What;
use api::v1::{ProcessList, TaskProcesses};
use engine::ProcessTable;
use prost::Message;

use super::access::TaskOutput;
use super::deployed::{Replica, Stack};
use crate::arguments::compose::information::TopArgs;
use crate::commands::container::top::table;
use crate::failure::{Failure, Outcome, print};

/// Goes on after a task whose node doesn't answer, and then exits with 1.
pub(super) fn top(args: TopArgs, stack: &Stack) -> Outcome {
    let TopArgs { services } = args;
    let replicas = stack.replicas(&services)?;
    let mut texts = Vec::new();
    let mut code = 0;
    for replica in replicas.iter().filter(|replica| replica.is_running()) {
        let name = format!("{} on {}", replica.view.name, replica.view.node_name);
        match processes(stack, replica) {
            Ok(processes) => texts.push(format!("{name}\n{}", table(processes))),
            Err(failure) => code = Failure::new(format!("{name}: {failure}")).report(),
        }
    }
    print(&texts.join("\n"))?;
    Ok(code)
}

fn processes(stack: &Stack, replica: &Replica) -> Result<ProcessTable, Failure> {
    let what = What::Processes(TaskProcesses {});
    let mut encoded = Vec::new();
    TaskOutput::of(&stack.client, &replica.task, what, None)?.read_to_end(&mut encoded)?;
    let list = ProcessList::decode(&encoded[..]).map_err(|error| Failure::of(&error))?;
    Ok(ProcessTable {
        titles: list.titles,
        rows: list.rows.into_iter().map(|row| row.cells).collect(),
    })
}
