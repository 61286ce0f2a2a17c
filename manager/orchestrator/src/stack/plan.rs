//! What a deployment changes.

use model::release::{MemberRole, Phase};
use model::{Deployment, Release, ServiceSpec};
use store::change::Action;
use store::{Change, Kind};

use crate::groups;

/// What a deployment comes to.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DeploymentPlan {
    /// The changes, to be committed together; empty if nothing changes.
    pub changes: Vec<Change>,
    /// The changes as they are shown to people, in the order of execution.
    pub planned: Vec<PlannedChange>,
    /// What will not do what one might expect.
    pub warnings: Vec<String>,
    /// The stack, a new one too.
    pub stack_id: String,
    /// The number of the deployment: the newest existing one if nothing changes.
    pub deployment: u64,
}

impl DeploymentPlan {
    /// Returns the release that the plan begins.
    pub fn release(&self) -> Option<&Release> {
        self.new_deployment()?.release.as_ref()
    }

    fn new_deployment(&self) -> Option<&Deployment> {
        self.changes.iter().find_map(|change| match &change.action {
            Some(Action::Create(object)) => match &object.kind {
                Some(Kind::Deployment(deployment)) => Some(deployment.as_ref()),
                _ => None,
            },
            _ => None,
        })
    }

    /// Says how the release replaces the running tasks, in one line for each way.
    pub fn describe_release(&self) -> Vec<String> {
        let Some(release) = self.release() else {
            return Vec::new();
        };
        let rolling = match &release.rolls_because {
            Some(reason) => format!("replaced task by task, because {reason}"),
            None => "replaced task by task".to_owned(),
        };
        let ways = [
            (
                MemberRole::Displaced,
                Phase::Start,
                "removed before the new services start",
            ),
            (
                MemberRole::Beside,
                Phase::Start,
                "started beside the old version",
            ),
            (MemberRole::Rolling, Phase::Start, &rolling),
            (MemberRole::InPlace, Phase::Start, "stopped first"),
            (
                MemberRole::InPlace,
                Phase::Replace,
                "stopped first, when the others run",
            ),
            (
                MemberRole::InPlace,
                Phase::Switch,
                "stopped first, at the switch",
            ),
        ];

        let line = |(role, phase, way): (MemberRole, Phase, &str)| {
            let names: Vec<&str> = release
                .members_with(role)
                .filter(|member| member.starts_in() == phase)
                .map(|member| member.service.as_str())
                .collect();
            (!names.is_empty()).then(|| format!("{way}: {}", names.join(", ")))
        };
        let mut lines: Vec<String> = ways.into_iter().filter_map(line).collect();

        let probes = release.probe_tasks.iter();
        let sites: Vec<&str> = probes.map(|probe| probe.site.as_str()).collect();
        if !sites.is_empty() {
            let sites = sites.join(", ");
            lines.push(format!(
                "unchanged, with one more task to probe the new version: {sites}"
            ));
        }

        let cramped = release.members.iter().filter(|member| member.lacks_room);
        let names: Vec<&str> = cramped.map(|member| member.service.as_str()).collect();
        if !names.is_empty() {
            let names = names.join(", ");
            lines.push(format!(
                "stopped first, because no node has room for another task: {names}"
            ));
        }

        lines.extend(self.describe_groups());
        lines
    }

    /// Names the services of each group that gets new tasks.
    fn describe_groups(&self) -> Vec<String> {
        let deployment = self.new_deployment().into_iter();
        let application: Vec<&ServiceSpec> = deployment
            .flat_map(|deployment| &deployment.spec.services)
            .collect();

        let mut lines = Vec::new();
        for group in groups::of_application(&application) {
            let names: Vec<&str> = group.services.iter().map(|spec| &*spec.name).collect();
            let has_new_tasks = self.planned.iter().any(|change| {
                change.noun == "service"
                    && change.kind <= ChangeKind::Update
                    && names.contains(&&*change.name)
            });
            if has_new_tasks {
                let names = names.join(", ");
                lines.push(format!(
                    "a group, whose members stop one at a time: {names}"
                ));
            }
        }
        lines
    }
}

/// One thing that a deployment does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedChange {
    /// The kind of the change.
    pub kind: ChangeKind,
    /// The kind of the object: service, network, secret, config or volume.
    pub noun: &'static str,
    /// The full name of the object.
    pub name: String,
    /// The details of the change, for people: `image: blog:v1 -> blog:v2`.
    pub details: Vec<String>,
    /// Services wait for those of earlier waves. The first wave is 1; 0 for anything but services.
    pub wave: u32,
}

/// What is done to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeKind {
    /// It comes to be.
    Create,
    /// It changes, and its tasks are replaced.
    Update,
    /// It changes, and no task is replaced.
    Adjust,
    /// The object is removed.
    Remove,
}
