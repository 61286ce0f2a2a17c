//! The list of sites, services and volumes, as lines. Pure.

use api::v1::{ServiceSummary, VolumeSummary};
use console::order::natural;
use crossterm::style::Color;
use spec::units::binary;
use telemetry::text;

use super::board::{matches, stack_line};
use super::line::{Column, Line, Target};
use crate::board::is_project_service;
use crate::details::last_backup;
use crate::{Objects, ServiceUsage, SiteRow, SiteStatus, Subject, Trends, printable};

/// The widest column of names.
const MAX_NAME_WIDTH: usize = 40;

/// The order of the services.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Order {
    #[default]
    Name,
    Cpu,
    Memory,
}

pub(super) fn list(objects: &Objects, trends: &Trends, filter: &str, order: Order) -> Column {
    let mut parts = vec![
        sites(trends, filter),
        services(objects, trends, filter, order),
        volumes(objects, filter),
        warnings(trends),
    ];
    parts.retain(|part| !part.is_empty());
    parts.join(&Line::default())
}

/// Says what the numbers lack.
pub(super) fn warnings(trends: &Trends) -> Column {
    let line = |warning| Line::coloured(format!("! {warning}"), Color::DarkYellow);
    trends.warnings.iter().map(line).collect()
}

/// Returns a row for each site, the worst first.
pub(super) fn sites(trends: &Trends, filter: &str) -> Column {
    let mut sites: Vec<&SiteRow> = trends.sites.iter().collect();
    sites.retain(|site| matches(filter, &[&site.name, &site.service_name]));
    let width = width_of(sites.iter().map(|site| &site.name));

    let line = |site: &SiteRow| {
        let (status, colour) = match site.status {
            SiteStatus::Down => ("✕ down", Color::DarkRed),
            SiteStatus::Failing => ("✕ failing", Color::DarkRed),
            SiteStatus::Errors => ("! errors", Color::DarkYellow),
            SiteStatus::Stopped => ("■ stopped", Color::Reset),
            SiteStatus::Maintenance => ("‖ maintenance", Color::DarkCyan),
            SiteStatus::Unknown => ("? unknown", Color::DarkYellow),
            SiteStatus::Up => ("● up", Color::DarkGreen),
        };
        let answered = site.answered_ms.map_or(String::new(), |time| {
            format!(
                "  answered {} ago",
                console::instant::age(spec::Timestamp::from_millis(time))
            )
        });
        Line::coloured(format!("  {status:13} "), colour)
            .and(Line::new(format!(
                "{:width$} {:>7} {:>5} errors  p99 {}{answered}",
                site.name, site.rate, site.errors, site.p99
            )))
            .leading_to(Target::Open(Subject::Site(site.name.clone())))
    };
    titled("Sites", sites.into_iter().map(line).collect())
}

fn services(objects: &Objects, trends: &Trends, filter: &str, order: Order) -> Column {
    let mut services: Vec<&ServiceSummary> = objects.services.values().collect();
    services.retain(|service| matches(filter, &[&service.stack, &service.name, &service.ports]));
    if services.is_empty() {
        return vec![Line::new("No services.")];
    }
    services.sort_by_key(|service| (&service.stack, natural(&service.name)));
    // Without the line of its project, the name of a project's service would be ambiguous.
    let name = |service: &ServiceSummary| {
        let shows_id = order != Order::Name && is_project_service(&service.id);
        printable(if shows_id { &service.id } else { &service.name })
    };
    let width = width_of(services.iter().map(|service| name(service)));
    let line = |service: &ServiceSummary| {
        service_line(
            &format!("{:width$}", name(service)),
            service,
            trends.usage.get(&service.id),
        )
    };
    let (title, amount): (_, fn(&ServiceUsage) -> f64) = match order {
        Order::Cpu => ("Services by CPU", |usage| usage.cpus),
        Order::Memory => ("Services by memory", |usage| usage.memory_bytes),
        Order::Name => {
            let mut lines = Vec::new();
            for group in services.chunk_by(|one, other| one.stack == other.stack) {
                let ServiceSummary { stack, follows, .. } = group[0];
                let branch = Line::new(if follows.is_empty() {
                    String::new()
                } else {
                    printable(&format!("  follows {follows}"))
                });
                lines.extend((!stack.is_empty()).then(|| stack_line(stack).and(branch)));
                lines.extend(group.iter().copied().map(line));
            }
            return lines;
        }
    };
    let used = |service: &ServiceSummary| trends.usage.get(&service.id).map_or(0.0, amount);
    services.sort_by(|one, other| used(other).total_cmp(&used(one)));
    titled(title, services.into_iter().map(line).collect())
}

fn service_line(name: &str, service: &ServiceSummary, usage: Option<&ServiceUsage>) -> Line {
    let state = if service.is_job {
        "completed"
    } else {
        "running"
    };
    let usage = usage.map(|usage| {
        format!(
            "cpu {:>5}  mem {:>8}  ",
            text::percent(usage.cpus),
            binary(usage.memory_bytes as u64)
        )
    });
    let is_down = !service.is_job && service.running == 0 && service.wanted > 0;
    let colour = if is_down || !service.problem.is_empty() {
        Color::DarkRed
    } else {
        Color::Reset
    };

    Line::coloured(
        format!("  {name}  {}/{} {state}", service.running, service.wanted),
        colour,
    )
    .and(Line::new(format!(
        "  {}{} ",
        usage.unwrap_or_default(),
        service.ports
    )))
    .and(Line::coloured(&service.problem, Color::DarkRed))
    .leading_to(Target::Open(Subject::Service(service.id.clone())))
}

fn volumes(objects: &Objects, filter: &str) -> Column {
    let mut volumes: Vec<&VolumeSummary> = objects.volumes.values().collect();
    volumes.retain(|volume| matches(filter, &[&volume.name]));
    volumes.sort_by_key(|volume| natural(&volume.name));
    let width = width_of(volumes.iter().map(|volume| &volume.name));
    let line = |volume: &VolumeSummary| {
        let text = format!(
            "  {:width$}  {}  backup: {}",
            volume.name,
            volume.node,
            last_backup(volume)
        );
        Line::new(printable(&text)).leading_to(Target::Open(Subject::Volume(volume.id.clone())))
    };
    titled("Volumes", volumes.into_iter().map(line).collect())
}

fn width_of(names: impl Iterator<Item = impl AsRef<str>>) -> usize {
    names
        .map(|name| name.as_ref().len())
        .max()
        .unwrap_or(0)
        .min(MAX_NAME_WIDTH)
}

fn titled(title: &str, mut lines: Column) -> Column {
    if !lines.is_empty() {
        lines.insert(0, Line::bold(title));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_are_sorted_by_name_cpu_or_memory() {
        let mut objects = Objects::default();
        let mut trends = Trends::default();
        for (name, cpus, memory_bytes) in [("a", 0.2, 1e6), ("b", 0.1, 3e6), ("c", 0.3, 2e6)] {
            let service = ServiceSummary {
                id: name.to_owned(),
                name: name.to_owned(),
                ..ServiceSummary::default()
            };
            objects.services.insert(name.to_owned(), service);
            trends
                .usage
                .insert(name.to_owned(), ServiceUsage { cpus, memory_bytes });
        }
        for (order, expected) in [
            (Order::Name, "abc"),
            (Order::Cpu, "cab"),
            (Order::Memory, "bca"),
        ] {
            let lines = list(&objects, &trends, "", order).into_iter();
            let ids = lines.filter_map(|line| match line.target {
                Some(Target::Open(Subject::Service(id))) => Some(id),
                _ => None,
            });
            assert_eq!(ids.collect::<String>(), expected);
        }
    }
}
