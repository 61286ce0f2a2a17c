//! `minictl version`.

use std::env::consts;

use engine::system::{self, architecture};
use serde_json::json;

use crate::arguments::system::VersionArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::table::Table;
use crate::output::template::Template;

/// Prints the versions of the programs, the kernel and the platform.
pub(crate) fn version(args: VersionArgs, invocation: &Invocation) -> Outcome {
    let own = sys::VERSION;
    let minirun = invocation.config()?.minirun;
    let runtime = system::minirun_version(&minirun).unwrap_or_else(|error| error.to_string());
    let platform = format!("{}/{}", consts::OS, architecture());
    let object = json!({
        "Version": own,
        "Runtime": runtime,
        "RuntimePath": minirun,
        "Kernel": system::kernel(),
        "Cgroup": system::cgroup_version(),
        "Platform": platform,
        "Client": { "Version": own },
        "Server": { "Version": own, "Os": consts::OS, "Arch": architecture(), "KernelVersion": system::kernel() },
    });
    let text = match args.format.as_deref() {
        None | Some("") => {
            let mut table = Table::bare();
            table.row(["minictl:", own]);
            table.row(["minirun:", &runtime]);
            table.row(["Kernel:", &system::kernel()]);
            table.row(["Cgroup version:", system::cgroup_version()]);
            table.row(["Platform:", &platform]);
            table.to_string()
        }
        Some("json") => format!("{object}\n"),
        Some(template) => format!("{}\n", Template::parse(template)?.render(&object)?),
    };
    print(&text)?;
    Ok(0)
}
