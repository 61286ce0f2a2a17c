//! The steps of a monitor, from its fork to the exit command.

use std::time::{Instant, SystemTime};

use super::exit::{Exit, exec_command};
use super::lease::{self, Lease};
use super::oom_score::OomScore;
use super::options::Options;
use super::start::{self, Started};
use super::watchdog::Watchdog;
use super::{clients, event_loop, forward, memory, report};
use crate::sys::clone::Cloned;
use crate::{Result, detach};

/// Starts a monitor, which starts the container. Returns at once; `report_fd` gets the result. The
/// calling process must have one thread, because this forks.
///
/// # Errors
/// Only if the monitor can't be forked. This is reported to `report_fd` too.
pub fn run(options: Options) -> Result<()> {
    match detach::fork(&options.cgroup_parent) {
        Ok(Cloned::Parent(..)) => Ok(()),
        Ok(Cloned::Child) => run_monitor(options),
        Err(error) => {
            report::Report::take(options.report_fd).failed(&error);
            Err(error)
        }
    }
}

/// Runs in the monitor process.
fn run_monitor(options: Options) -> ! {
    let report = report::Report::take(options.report_fd);
    let started = Lease::check(&options).and_then(|lease| Ok((lease, start::start(&options)?)));
    let (mut lease, started) = match started {
        Ok(started) => started,
        Err(error) => {
            report.failed(&error);
            detach::end(&options.cgroup_parent);
            std::process::exit(1);
        }
    };
    // The container exists already, and doesn't inherit this.
    detach::lower_oom_score();
    let watchdog = Watchdog::start(&options, &started.lock);
    report.started(started.pid);
    let Started {
        runtime,
        id,
        pid,
        started_at,
        mut relay,
        mut prober,
        mut firewall,
        mut proxy,
        exit_file,
        lock,
        network,
    } = started;
    memory::release();
    let status = event_loop::run_until_exit(
        &mut relay,
        prober.as_mut(),
        firewall.as_mut(),
        proxy.as_mut(),
        &mut lease,
        OomScore::new(&options, Instant::now()),
        pid,
    );
    drop((prober, firewall));
    relay.drain();
    let mut exit = Exit::new(
        status,
        pid,
        started_at,
        SystemTime::now(),
        start::oom_killed(&runtime, &id),
    );
    exit.host_out_of_memory = exit.oom_killed && !start::has_reached_memory_limit(&runtime, &id);
    if lease.has_expired {
        exit.error = Some(lease::EXPIRED.to_owned());
    }
    if let Some(proxy) = proxy {
        forward::finish(proxy, &lock, &options.cgroup_parent);
    }
    // Before the exit is recorded, because a reader of the record may release the network if it
    // does not seem to be in use.
    let lingering = network.and_then(|network| network.linger(&lock));
    // If this fails, the next command finds a container without a recorded exit.
    let _ = exit_file.write(&exit);
    // If this fails, the next command removes the rest.
    let _ = runtime.delete(&id, true);
    let kept = relay.finish(exit.exit_code);
    if let Some(kept) = &kept {
        clients::keep_across_exec(kept);
    }
    drop(watchdog);
    let held = (kept, lingering, lock);
    exec_command(&options.exit_command, &options.cgroup_parent, held)
}
