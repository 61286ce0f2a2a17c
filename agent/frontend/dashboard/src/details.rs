//! The details of sites and volumes, which the leader doesn't make. Pure.

use api::overview::Subject;
use api::v1::{Details, Fact, Link, ServiceSummary, VolumeSummary};
use console::instant::{age, last_verified};
use spec::Timestamp;
use telemetry::SiteInfo;

/// Describes a site. Its `service` is missing if the overview doesn't have that yet.
pub(crate) fn of_site(site: &SiteInfo, service: Option<&ServiceSummary>) -> Details {
    let name = &site.key.service;
    let mut details = Details {
        title: site.key.site.clone(),
        facts: vec![Fact::new("URL", site.url())],
        ..Details::default()
    };
    match service {
        Some(service) => details.links.push(Link::new(
            Subject::Service(service.id.clone()),
            format!("Service {name}"),
        )),
        None => details.facts.push(Fact::new("Service", name)),
    }
    details
}

pub(crate) fn of_volume(volume: &VolumeSummary) -> Details {
    let mut facts = vec![
        Fact::new("Status", &volume.status),
        Fact::new("Node", &volume.node),
        Fact::new("Used by", volume.users.join(", ")),
        Fact::new("Last backup", last_backup(volume)),
    ];
    facts.retain(|fact| !fact.value.is_empty());
    Details {
        title: volume.name.clone(),
        facts,
        ..Details::default()
    }
}

/// Describes the last verified backup, such as `2h ago, read back 2h ago`.
pub(crate) fn last_backup(volume: &VolumeSummary) -> String {
    let read_back_at = Timestamp::from_field(volume.verified_ms);
    match last_verified(read_back_at, Timestamp::from_field(volume.drilled_ms)) {
        Some(verified) => format!(
            "{} ago, {verified}",
            age(Timestamp::from_millis(volume.backup_ms))
        ),
        None if volume.has_backups => "none verified yet".to_owned(),
        None => "none scheduled".to_owned(),
    }
}
