//! `minictl info`: this host, summed up.

use engine::system::{self, architecture};
use engine::{Status, rootless};
use serde_json::json;
use spec::units::binary;

use crate::arguments::system::InfoArgs;
use crate::commands::system::cluster;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::table::Table;
use crate::output::template::Template;

pub(crate) fn info(args: InfoArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let containers = engine.containers().list(true)?;
    let count = |status: Status| {
        containers
            .iter()
            .filter(|container| container.state.status == status)
            .count()
    };
    let running = count(Status::Running);
    let paused = count(Status::Paused);
    let stopped = containers.len() - running - paused;
    let images = engine.images().list()?.len();
    let networks = engine.networks().list()?.len();
    let volumes = engine.volumes().list()?.len();
    let cluster = cluster::fetch(invocation);
    let config = engine.config();
    let rootless = rootless::is_rootless();
    let has_cgroups = rootless::has_cgroups(config);
    let object = json!({
        "Containers": containers.len(),
        "ContainersRunning": running,
        "ContainersPaused": paused,
        "ContainersStopped": stopped,
        "Images": images,
        "Networks": networks,
        "Volumes": volumes,
        "ServerVersion": sys::VERSION,
        "Driver": "overlay",
        "LoggingDriver": "cri",
        "DataRoot": config.data_root,
        "DockerRootDir": config.data_root,
        "RunRoot": config.run_root,
        "CgroupParent": config.cgroup_parent,
        "Rootless": rootless,
        "CgroupDriver": if has_cgroups { "cgroupfs" } else { "none" },
        "CgroupVersion": system::cgroup_version(),
        "KernelVersion": system::kernel(),
        "OperatingSystem": system::distribution(),
        "OSType": "linux",
        "Architecture": architecture(),
        "NCPU": system::processors(),
        "MemTotal": system::memory(),
        "Name": system::name(),
        "Runtime": config.minirun,
        "Swarm": cluster::object(&cluster),
    });
    let text = match args.format.as_deref() {
        Some("json") => format!("{object}\n"),
        Some(template) if !template.is_empty() => {
            format!("{}\n", Template::parse(template)?.render(&object)?)
        }
        _ => {
            let mut table = Table::bare();
            let counts = format!(
                "{} ({running} running, {paused} paused, {stopped} stopped)",
                containers.len()
            );
            table.row(["Containers:", &counts]);
            table.row(["Images:", &images.to_string()]);
            table.row(["Networks:", &networks.to_string()]);
            table.row(["Volumes:", &volumes.to_string()]);
            table.row(["Version:", sys::VERSION]);
            table.row(["Runtime:", &config.minirun.display().to_string()]);
            table.row(["Data root:", &config.data_root.display().to_string()]);
            table.row(["Run root:", &config.run_root.display().to_string()]);
            table.row(["Rootless:", if rootless { "yes" } else { "no" }]);
            let parent = if has_cgroups {
                &config.cgroup_parent
            } else {
                "none (limits, pause and stats don't work)"
            };
            table.row(["Cgroup parent:", parent]);
            table.row(["Cgroup version:", system::cgroup_version()]);
            table.row(["Kernel:", &system::kernel()]);
            table.row(["Operating system:", &system::distribution()]);
            table.row(["Architecture:", architecture()]);
            table.row(["Processors:", &system::processors().to_string()]);
            table.row(["Memory:", &binary(system::memory())]);
            table.row(["Name:", &system::name()]);
            for (name, value) in cluster::lines(&cluster) {
                table.row([name, &value]);
            }
            table.to_string()
        }
    };
    print(&text)?;
    Ok(0)
}
