//! Asks for the parts of the history that a viewer looks at.

use api::overview::Subject;
use jiff::{SignedDuration, Timestamp};
use telemetry::requests::{GroupBy, RequestQuery};
use telemetry::{Names, Query, Resolution, SiteInfo, UsageDetail, Window};

use super::period::Period;
use super::plots::{Chart, Timeline};
use super::requests::{self, RequestFilter, RequestTables};
use super::scope::Scope;
use super::trends::{Trends, warnings};
use crate::error::{Error, Result};
use crate::feed::Dashboard;

/// The most points of a plot on the first screen, and in a panel.
const ROW_POINTS: u16 = 90;
const PANEL_POINTS: u16 = 360;

/// Waits until the nodes have stored their next frame.
pub(crate) async fn wait_for_next_frame() {
    let now = Timestamp::now();
    let next = Resolution::Fine.floor(now) + Resolution::Fine.step() + SignedDuration::from_secs(1);
    tokio::time::sleep(now.duration_until(next).unsigned_abs()).await;
}

pub(crate) async fn trends(dashboard: &Dashboard, period: Period) -> Result<Trends> {
    let now = Timestamp::now();
    let window = Window::plotted(period.time(now), now, ROW_POINTS);
    let last_minute = Window::whole(Period::Last(60).time(now), now);
    let (of_period, recent) = tokio::try_join!(
        dashboard.history(Query {
            windows: vec![window],
            lists_sites: true,
            ..Query::default()
        }),
        dashboard.history(Query {
            windows: vec![last_minute],
            usage: UsageDetail::All,
            ..Query::default()
        }),
    )?;
    let state = dashboard.state();
    let state = state.borrow();
    let problems: Vec<_> = state.problems.iter().chain(&state.host_problems).collect();
    Ok(Trends::of(
        &state.board.objects,
        &problems,
        &of_period,
        &Timeline::new(&of_period, &window),
        &recent.steps(&last_minute)[0],
    ))
}

/// Returns the plots of a subject, and notes about them.
pub(crate) async fn plots_of(
    dashboard: &Dashboard,
    subject: &Subject,
    period: Period,
) -> Result<(Chart, Vec<String>)> {
    let scope = scope(dashboard, subject).await?;
    let now = Timestamp::now();
    let window = Window::plotted(period.time(now), now, PANEL_POINTS);
    let reply = dashboard
        .history(Query {
            windows: vec![window],
            usage: UsageDetail::All,
            ..scope.query()
        })
        .await?;
    let timeline = Timeline::new(&reply, &window);
    let mut plots = Vec::new();
    if scope.node.is_none() {
        plots = timeline.traffic(|key| scope.site.as_ref().is_none_or(|site| *site == key.site));
    }
    if scope.services.is_empty() {
        plots.extend(timeline.usage(|frame| vec![&frame.host]));
        plots.push(timeline.disk_space());
    } else {
        plots.extend(timeline.usage(|frame| frame.services.values().collect()));
    }
    plots.retain(|plot| plot.values().next().is_some());
    let mut notes = warnings(&reply);
    if plots.is_empty() {
        notes.push("nothing is recorded for this time yet; usage is sampled every 10 seconds while minid runs".to_owned());
    } else if matches!(subject, Subject::Task(_))
        && scope.services.iter().any(|name| !name.starts_with('/'))
    {
        notes.push("the plots show all replicas of its service on this host".to_owned());
    }
    Ok((timeline.chart(plots, &scope.query().selection.names), notes))
}

pub(crate) async fn requests_of(
    dashboard: &Dashboard,
    subject: &Subject,
    period: Period,
    filter: RequestFilter,
) -> Result<RequestTables> {
    let names = match subject {
        Subject::Site(name) => Names::Site(name.clone()),
        _ => Names::Services(scope(dashboard, subject).await?.services),
    };
    let time = period.time(Timestamp::now());
    let ask = |requests| {
        dashboard.history(Query {
            selection: names.clone().into(),
            requests: Some(requests),
            ..Query::default()
        })
    };
    let mut query = RequestQuery {
        since: Some(time.start),
        until: Some(time.end),
        ..RequestQuery::default()
    };
    let sums = ask(RequestQuery {
        group_by: Some(GroupBy::Path),
        ..query.clone()
    })
    .await?;
    filter.apply(&mut query);
    let listed = ask(query).await?;
    Ok(RequestTables {
        paths: requests::paths(&sums),
        newest: requests::newest(&listed),
    })
}

/// Returns the site with this name.
pub(crate) async fn find_site(dashboard: &Dashboard, name: &str) -> Result<SiteInfo> {
    let query = Query {
        selection: Names::Site(name.to_owned()).into(),
        lists_sites: true,
        ..Query::default()
    };
    let reply = dashboard.history(query).await?;
    reply.sites().pop_last().cloned().ok_or(Error::Gone)
}

async fn scope(dashboard: &Dashboard, subject: &Subject) -> Result<Scope> {
    if let Subject::Site(name) = subject {
        return find_site(dashboard, name).await.map(Scope::of_site);
    }
    Scope::of(&dashboard.state().borrow().board.objects, subject).ok_or(Error::Gone)
}
