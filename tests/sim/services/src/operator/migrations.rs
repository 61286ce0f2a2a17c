//! The job that raises the schema of a stack's data. It reaches the data through the task that has
//! mounted it, as a migration reaches its database.

use model::TaskSpec;
use scenario::{Link, MIGRATION, Schema};

use super::Simulation;
use super::host::who;

impl Simulation {
    /// Completes the migrations of a host that are due, and that reach their database.
    pub(super) fn end_migrations(&mut self, index: usize) {
        for (id, revision) in self.hosts[index].due_migrations(self.now) {
            if self.hosts[index].link == Link::Up && self.migrate(&revision.task).is_some() {
                self.hosts[index].complete(&id, self.now);
            }
        }
    }

    /// Returns the schema of each stack whose database runs, and whose `web` runs the version of
    /// its migration.
    pub(super) fn schemas(&self) -> Vec<Schema> {
        let schema = |task: &TaskSpec| {
            let job =
                Some(who(task)).filter(|job| job.service == MIGRATION && !job.version.is_broken)?;
            let mut running = self.hosts.iter().flat_map(|host| host.containers());
            let web = running.find(|web| {
                web.owner == job.owner && web.service == "web" && web.version == job.version
            })?;
            let (index, volume) = self.database(task)?;
            Some(Schema {
                stack: job.owner.name().to_owned(),
                volume: volume.to_owned(),
                found: self.hosts[index].disk.live(volume)?.content.schema,
                needed: web.version.number,
            })
        };

        let services = self
            .state
            .services()
            .iter()
            .filter(|service| !service.removing);
        services
            .filter_map(|service| schema(&service.spec.task))
            .collect()
    }

    fn migrate(&mut self, task: &TaskSpec) -> Option<()> {
        let (index, name) = self.database(task)?;
        let disk = &mut self.hosts[index].disk;
        let volume = disk.live(name)?.volume.clone();

        let live = disk.writable_live(&volume).ok()?;
        live.content.schema = live.content.schema.max(who(task).version.number);
        live.matches_checksum = false;
        Some(())
    }

    /// Returns the host on which the database of a migration answers, and the name of its volume.
    fn database<'a>(&self, task: &'a TaskSpec) -> Option<(usize, &'a str)> {
        let mut variables = task.container.env.iter();
        let volume = variables.find_map(|variable| variable.strip_prefix("DATABASE="))?;
        let owner = who(task).owner;

        let index = self.hosts.iter().position(|host| {
            host.session().is_some()
                && host
                    .containers()
                    .any(|found| found.owner == owner && found.volume() == Some(volume))
        })?;
        Some((index, volume))
    }
}
