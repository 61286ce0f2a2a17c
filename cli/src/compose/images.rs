//! Gets the images of services onto this host.

use std::collections::BTreeSet;
use std::thread;

use compose::Service;
use engine::Engine;
use project::Event;
use spec::mode::PullPolicy;

use super::source::report;
use crate::failure::Failure;
use crate::image::pull;
use crate::progress::{Reporter, Target};

/// How many images are pulled at the same time.
const PARALLEL_PULLS: usize = 4;

/// Options that say when images are pulled and built.
#[derive(Debug, Default, clap::Args)]
pub(super) struct ImageArgs {
    /// Pull images: always, missing or never (default: the pull_policy of each service, or missing)
    #[arg(long, value_name = "WHEN", value_parser = str::parse::<PullPolicy>)]
    pull: Option<PullPolicy>,
    /// Don't show the progress of pulls
    #[arg(long)]
    quiet_pull: bool,
}

impl ImageArgs {
    /// Pulls the images of services, as their policies say.
    pub(super) fn ensure(&self, engine: &Engine, services: &[&Service]) -> Result<(), Failure> {
        let mut wanted = Vec::new();
        for &service in services {
            let container = &service.spec.task.container;
            let policy = self.pull.or(container.pull_policy().ok());
            match (policy.unwrap_or_default(), engine.image(&container.image)) {
                (PullPolicy::Always, _) | (PullPolicy::Missing, Err(_)) => wanted.push(service),
                (_, found) => drop(found?),
            }
        }
        let failures = pull_all(engine, &wanted, self.quiet_pull);
        failures.into_iter().next().map_or(Ok(()), Err)
    }
}

/// Pulls the images of services, several at a time. Returns a failure for each that can't be pulled.
pub(super) fn pull_all(engine: &Engine, services: &[&Service], quiet: bool) -> Vec<Failure> {
    let images: BTreeSet<(&str, Option<&str>)> = services
        .iter()
        .map(|one| {
            (
                &*one.spec.task.container.image,
                one.host.platform.as_deref(),
            )
        })
        .collect();
    let count = images.len();
    let queue = std::sync::Mutex::new(images.into_iter());
    let next = || queue.lock().ok()?.next();
    let pull_one = |(name, platform): (&str, Option<&str>)| {
        let tell = |text| {
            if !quiet {
                report(Event::Progress {
                    kind: "Image",
                    name,
                    text,
                });
            }
        };
        // The progress of several pulls would overwrite each other.
        let progress = match count == 1 && !quiet {
            true => Reporter::on(Target::Stderr),
            false => Reporter::silent(),
        };
        tell("Pulling");
        let pulled = pull::fetch(engine, name, platform, &progress);
        pulled.inspect(|_| tell("Pulled")).err().map(Failure::from)
    };
    thread::scope(|scope| {
        let work = || {
            std::iter::from_fn(next)
                .filter_map(pull_one)
                .collect::<Vec<_>>()
        };
        let threads: Vec<_> = (0..count.min(PARALLEL_PULLS))
            .map(|_| scope.spawn(work))
            .collect();
        let results = threads.into_iter().map(|thread| thread.join());
        results
            .flat_map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}
