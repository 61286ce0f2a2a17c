//! `minictl site ls`.

use api::v1::{CertificatesRequest, ListServicesRequest, ServiceView, SiteState};
use console::instant::{age, time};
use jiff::{SignedDuration, Timestamp};
use model::CertificateSummary;
use serde_json::{Value, json};
use telemetry::{Query, Resolution, SiteInfo, SiteLoad, Window, text};

use crate::arguments::site::SiteCommand;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};
use crate::output::one_line;
use crate::recorded::{Recorded, time_range};

const COLUMNS: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("URL", "URL"),
        ("Service", "SERVICE"),
        ("Mode", "MODE"),
        ("Status", "STATUS"),
        ("Answered", "ANSWERED"),
        ("Certificate", "CERTIFICATE"),
        ("Requests", "REQUESTS"),
        ("Failed", "FAILED"),
        ("Rate", "REQ/S"),
        ("Errors", "ERRORS"),
        ("P50", "P50"),
        ("P99", "P99"),
    ],
    shown: &[
        "URL",
        "Service",
        "Mode",
        "Status",
        "Answered",
        "Certificate",
        "Rate",
        "Errors",
        "P50",
        "P99",
    ],
};

pub(crate) fn perform(SiteCommand::Ls(args): SiteCommand, invocation: &Invocation) -> Outcome {
    let time = time_range(
        Some(&args.since),
        args.until.as_deref(),
        SignedDuration::ZERO,
        Resolution::Coarse.retention(),
    )?;
    let window = Window::whole(time, Timestamp::now());
    let recorded = Recorded::of(invocation)?;
    let names = match args.project_name.clone() {
        Some(application) => telemetry::Names::Applications([application].into()),
        None => telemetry::Names::All,
    };
    let reply = recorded.ask(&Query {
        selection: names.into(),
        windows: vec![window],
        lists_sites: true,
        ..Query::default()
    })?;
    let mut certificates = Vec::new();
    let mut services = Vec::new();
    if let Recorded::Cluster(client) = &recorded {
        certificates = client
            .certificates(CertificatesRequest::default())?
            .certificates;
        services = client
            .list_services(ListServicesRequest::default())?
            .services;
    }
    let steps = reply.steps(&window);
    let row = |site: &SiteInfo| {
        row(
            site,
            probed(site, &services),
            &certificates,
            steps[0].load(|key| key.site == site.key.site),
        )
    };
    let rows: Vec<Value> = reply.sites().into_iter().map(row).collect();
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    recorded.warn_of_missing(&reply);
    Ok(0)
}

fn probed<'a>(site: &SiteInfo, services: &'a [ServiceView]) -> Option<&'a SiteState> {
    let view = services.iter().find(|view| {
        view.service
            .as_ref()
            .is_some_and(|service| service.spec.name == site.key.service)
    })?;
    view.sites.iter().find(|state| state.site == site.key.site)
}

fn row(
    site: &SiteInfo,
    probed: Option<&SiteState>,
    certificates: &[CertificateSummary],
    load: Option<SiteLoad>,
) -> Value {
    let status = match probed {
        Some(state) if state.is_broken => "down",
        Some(state) if state.answers => "up",
        Some(_) => "failing",
        None => "unknown",
    };
    let answered = probed
        .and_then(|state| state.answered_ms)
        .map(spec::Timestamp::from_millis);
    let certificate = match site.certificate(certificates) {
        None if site.has_tls => "unknown here".to_owned(),
        None => "-".to_owned(),
        Some(own) if !own.problem.is_empty() => "has a problem".to_owned(),
        Some(own) if own.is_pending => "ordering".to_owned(),
        Some(own) => format!("until {:.10}", time(own.ends_at.unwrap_or_default())),
    };
    let shown = |value: fn(&SiteLoad) -> Option<String>| {
        load.as_ref()
            .and_then(value)
            .unwrap_or_else(|| "-".to_owned())
    };
    json!({
        "Name": one_line(&site.key.site),
        "URL": one_line(&site.url()),
        "Service": one_line(&site.key.service),
        "Mode": if site.is_in_maintenance { "maintenance" } else { "live" },
        "Status": status,
        "Answered": answered.map_or_else(|| "-".to_owned(), |time| format!("{} ago", age(time))),
        "Certificate": certificate,
        "Requests": load.as_ref().map(|load| load.traffic.requests()),
        "Failed": load.as_ref().map(|load| load.traffic.failed),
        "Rate": shown(|load| Some(text::rate(load.per_second))),
        "Errors": shown(|load| load.traffic.failed_share().map(text::percent)),
        "P50": shown(|load| load.traffic.p50().map(text::latency)),
        "P99": shown(|load| load.traffic.p99().map(text::latency)),
    })
}
