//! The details of a subject, ready to be drawn. Pure.

use api::overview::Subject;
use api::v1::{DeploymentSummary, Details, Fact, HealthResult, Link};
use serde::Serialize;
use spec::units::binary;

use crate::access::Access;
use crate::actions::{self, AvailableAction};
use crate::board::Objects;
use crate::text::make_printable;

/// Everything about one subject, except its logs and its history.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Panel {
    /// The site, stack, service, task, volume or node.
    pub subject: Subject,
    /// The title of the panel, such as `Task web.1`.
    pub title: String,
    /// The facts about the subject, as names and values.
    pub facts: Vec<Fact>,
    /// The links to related subjects.
    pub links: Vec<Link>,
    /// The last results of a task's health check, the newest first.
    pub health: Vec<HealthResult>,
    /// The deployments of a stack, the newest first.
    pub history: Vec<DeploymentSummary>,
    /// The changes of a service's last update, one line each.
    pub last_change: Vec<String>,
    /// The last lines of a build.
    pub log: Vec<String>,
    /// The subject of the actions. For a site, that is its stack or its service.
    pub target: Subject,
    /// The actions that the viewer can run.
    pub offers: Vec<AvailableAction>,
    /// The arguments of `minictl` for a shell, if the viewer can open one.
    pub shell: Option<Vec<String>>,
}

impl Panel {
    /// Builds the panel of a subject. It offers only what the viewer may do.
    pub(crate) fn of(
        subject: &Subject,
        target: Subject,
        mut details: Details,
        objects: &Objects,
        access: Access,
    ) -> Panel {
        let noun = match (subject, objects.is_local(subject)) {
            (Subject::Node(_), false) => "Node",
            (Subject::Node(_), true) => "Host",
            (Subject::Stack(_), false) => "Stack",
            (Subject::Stack(_), true) => "Project",
            (Subject::Service(_), _) => "Service",
            (Subject::Task(_), false) => "Task",
            (Subject::Task(_), true) => "Container",
            (Subject::Site(_), _) => "Site",
            (Subject::Volume(_), _) => "Volume",
            (Subject::Build(_), _) => "Build",
        };
        if let Subject::Node(id) = subject
            && let Some(node) = objects.nodes.get(id)
        {
            let of = |used, total| format!("{} of {}", binary(used), binary(total));
            details.facts.extend(node.usage.iter().flat_map(|usage| {
                [
                    Fact::new("Memory", of(usage.memory_bytes, usage.memory_total_bytes)),
                    Fact::new("Disk", of(usage.disk_bytes, usage.disk_total_bytes)),
                ]
            }));
            if !node.problem.is_empty() {
                details.facts.insert(0, Fact::new("Problem", &node.problem));
            }
        }
        details.health.reverse();
        make_printable([&mut details.title]);
        make_printable(details.facts.iter_mut().map(|fact| &mut fact.value));
        make_printable(details.links.iter_mut().map(|link| &mut link.label));
        make_printable(details.health.iter_mut().map(|health| &mut health.output));
        details.last_change.iter_mut().for_each(shorten_digests);
        make_printable(details.last_change.iter_mut().chain(&mut details.log));
        details.history.iter_mut().for_each(tidy);

        Panel {
            subject: subject.clone(),
            title: format!("{noun} {}", details.title),
            facts: details.facts,
            links: details.links,
            health: details.health,
            history: details.history,
            last_change: details.last_change,
            log: details.log,
            offers: if access.may_act_on(&target) {
                actions::offers(objects, &target)
            } else {
                Vec::new()
            },
            shell: actions::shell_arguments(objects, subject).filter(|_| access.has_shell()),
            target,
        }
    }
}

fn tidy(deployment: &mut DeploymentSummary) {
    deployment.details.iter_mut().for_each(shorten_digests);
    make_printable(deployment.details.iter_mut().chain(&mut deployment.changes));
    make_printable([
        &mut deployment.subject,
        &mut deployment.author,
        &mut deployment.error,
        &mut deployment.actor,
        &mut deployment.commit,
    ]);
}

/// Keeps 12 of the 64 digits of each digest in a line.
pub(crate) fn shorten_digests(line: &mut String) {
    const PREFIX: &str = "@sha256:";
    let starts: Vec<usize> = line
        .rmatch_indices(PREFIX)
        .map(|(at, _)| at + PREFIX.len())
        .collect();
    for start in starts {
        if line
            .get(start..start + 64)
            .is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
        {
            line.replace_range(start + 12..start + 64, "");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_shortened() {
        let mut line = format!(
            "a@sha256:{0} -> b@sha256:{0} c@sha256:ü",
            "0123456789abcdef".repeat(4)
        );
        shorten_digests(&mut line);
        assert_eq!(
            line,
            "a@sha256:0123456789ab -> b@sha256:0123456789ab c@sha256:ü"
        );
    }
}
