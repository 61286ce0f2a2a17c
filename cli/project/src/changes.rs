//! Says what a deployment of a project has changed, in the words that a stack's history has.

use compose::Service;
use orchestrator::stack::summary;

use crate::history::Deployment;
use crate::labels;

impl Deployment {
    /// Returns a line for each service that it has changed, or has tried to: `web: image, env`.
    pub(crate) fn changes_since(&self, old: Option<&Deployment>) -> Vec<String> {
        let before = old.map_or(&[][..], |old| &old.project.services);
        let mut lines = Vec::new();
        for service in &self.project.services {
            let name = &service.name;
            let Some(known) = before.iter().find(|known| known.name == *name) else {
                lines.push(format!("{name}: added"));
                continue;
            };

            let mut details = of_settings(known, service);
            let mut is_replaced = false;
            if let Some(was) = old.and_then(|old| old.versions.get(name))
                && let Some(is) = self.versions.get(name)
            {
                details.extend((was.image_id != is.image_id).then(|| "image".to_owned()));
                details.extend((was.replicas != is.replicas).then(|| "replicas".to_owned()));
                is_replaced = was.hash != is.hash;
            }
            if is_replaced || !details.is_empty() {
                lines.push(summary(name, &details));
            }
        }

        let earlier = old.iter().flat_map(|old| old.versions.keys());
        let removed = earlier.filter(|name| !self.versions.contains_key(*name));
        lines.extend(removed.map(|name| format!("{name}: removed")));
        lines
    }
}

fn of_settings(old: &Service, new: &Service) -> Vec<String> {
    let [(old_files, old_spec), (new_files, new_spec)] = [old, new].map(|service| {
        let mut spec = service.spec.clone();
        (spec.task.container.labels.remove(labels::SENT_FILES), spec)
    });

    let mut details = orchestrator::service::changes(&old_spec, &new_spec);
    details.extend((old_files != new_files).then(|| "files".to_owned()));
    details.extend((old.host.ports != new.host.ports).then(|| "ports".to_owned()));
    details
}
