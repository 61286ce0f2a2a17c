//! One viewer: answers its requests, and sends it the board and whatever else it is looking at.

use std::process::Stdio;
use std::time::Duration;

use api::overview::Subject;
use api::v1::Fact;
use diagnosis::Kind;
use telemetry::SiteInfo;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::access::Access;
use crate::actions::{self, Action, Plan};
use crate::board::Cursor;
use crate::error::{Error, Result};
use crate::feed::State;
use crate::feed::{Dashboard, Viewer};
use crate::listing::{Listing, Table};
use crate::panel::{Panel, shorten_digests};
use crate::protocol::{Reply, Request};
use crate::recorded::{self, Chart, Period, RequestFilter, RequestTables, Trends};
use crate::text::printable;
use crate::{details, logs, now, shell};

/// The longest time without a message, so that a view can tell a quiet cluster from a lost
/// connection.
const KEEP_ALIVE: Duration = Duration::from_secs(3);
/// The minimum pause between two versions of a panel.
const PANEL_PAUSE: Duration = Duration::from_millis(500);
const LISTING_TIMEOUT: Duration = Duration::from_secs(60);
/// How many inputs may wait for a shell that doesn't read.
const MAX_INPUTS: usize = 256;

/// The session of a viewer. Dropping it stops everything but actions that are running.
#[derive(Debug)]
pub struct Session {
    dashboard: Dashboard,
    access: Access,
    replies: mpsc::Sender<Reply>,
    _viewer: Viewer,
    _board: Job,
    panel: Option<Job>,
    logs: Option<Job>,
    trends: Option<Job>,
    plots: Option<Job>,
    requests: Option<Job>,
    listing: Option<Job>,
    shell: Option<(Job, mpsc::Sender<String>)>,
    answer: Option<Job>,
}

/// A task that is aborted when this is dropped.
#[derive(Debug)]
struct Job(JoinHandle<()>);

impl Job {
    fn spawn(work: impl Future<Output = ()> + Send + 'static) -> Job {
        Job(tokio::spawn(work))
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Session {
    /// Starts to send the board. Nothing is prepared for a viewer until it has taken the reply
    /// before. Must be called within a tokio runtime.
    pub fn open(dashboard: &Dashboard, access: Access) -> (Session, mpsc::Receiver<Reply>) {
        let access = access.with_key(dashboard.key());
        let (replies, receiver) = mpsc::channel(1);
        let session = Session {
            dashboard: dashboard.clone(),
            access,
            _viewer: dashboard.add_viewer(),
            _board: Job::spawn(send_board(dashboard.clone(), access, replies.clone())),
            replies,
            panel: None,
            logs: None,
            trends: None,
            plots: None,
            requests: None,
            listing: None,
            shell: None,
            answer: None,
        };
        (session, receiver)
    }

    /// Begins to answer a request.
    pub fn handle(&mut self, request: Request) {
        let dashboard = self.dashboard.clone();
        let replies = self.replies.clone();
        match request {
            Request::Select { subject } => {
                self.panel = subject.map(|subject| {
                    Job::spawn(send_panel(dashboard, subject, self.access, replies))
                });
            }
            Request::Logs {
                subject,
                search,
                period,
            } => {
                self.logs = subject.map(|subject| {
                    Job::spawn(logs::follow(dashboard, subject, search, period, replies))
                });
            }
            Request::Trends { period } => {
                self.trends = Some(Job::spawn(send_trends(dashboard, period, replies)));
            }
            Request::Plots { subject, period } => {
                self.plots = subject
                    .map(|subject| Job::spawn(send_plots(dashboard, subject, period, replies)));
            }
            Request::Requests {
                subject,
                period,
                filter,
            } => {
                self.requests = Some(Job::spawn(send_requests(
                    dashboard, subject, period, filter, replies,
                )));
            }
            Request::List { listing } => {
                self.listing = Some(Job::spawn(send_table(
                    dashboard,
                    listing,
                    self.access,
                    replies,
                )));
            }
            Request::Shell { subject: None, .. } => self.shell = None,
            _ if self.access == Access::ReadOnly => self.fail("this dashboard is read-only"),
            Request::Plan { subject, action } => match self.plan(&subject, action) {
                Some(plan) => {
                    self.answer = Some(Job::spawn(async move {
                        let reply = match preview(&dashboard, &plan).await {
                            Ok(preview) => Reply::Plan(Plan { preview, ..plan }),
                            Err(error) => Reply::Failed {
                                reason: error.to_string(),
                            },
                        };
                        let _ = replies.send(reply).await;
                    }));
                }
                None => self.fail("this action is no longer possible"),
            },
            Request::Run {
                subject,
                action,
                command,
            } => match self
                .plan(&subject, action)
                .filter(|plan| plan.command == command)
            {
                // An action is finished even if its viewer leaves.
                Some(plan) => drop(tokio::spawn(async move {
                    drop(replies.send(run(&dashboard, plan).await).await)
                })),
                None => self.fail("this action is no longer possible"),
            },
            Request::Shell {
                subject: Some(subject),
                columns,
                rows,
            } => self.open_shell(&subject, (columns, rows)),
            Request::Input { text } => {
                if let Some((_, input)) = &self.shell {
                    // As on a terminal, input is lost when too much of it is unread.
                    let _ = input.try_send(text);
                }
            }
        }
    }

    fn plan(&self, subject: &Subject, action: Action) -> Option<Plan> {
        actions::plan(
            &self.dashboard.state().borrow().board.objects,
            subject,
            action,
        )
    }

    fn open_shell(&mut self, subject: &Subject, size: (u16, u16)) {
        let arguments =
            actions::shell_arguments(&self.dashboard.state().borrow().board.objects, subject);
        let Some(arguments) = arguments else {
            return self.fail("a shell needs a task that is running");
        };
        tracing::info!(?subject, "a viewer of the dashboard opens a shell");
        let command = self.dashboard.minictl(&arguments);
        let replies = self.replies.clone();
        let (input, typed) = mpsc::channel(MAX_INPUTS);
        let job = Job::spawn(async move {
            if let Err(error) = shell::run(command, size, typed, &replies).await {
                let reason = format!("open a shell: {error}");
                let _ = replies.send(Reply::Failed { reason }).await;
            }
        });
        self.shell = Some((job, input));
    }

    /// Sends the reason in place of an earlier answer that the viewer has not taken yet.
    fn fail(&mut self, reason: &str) {
        let replies = self.replies.clone();
        let reason = reason.to_owned();
        self.answer = Some(Job::spawn(async move {
            drop(replies.send(Reply::Failed { reason }).await)
        }));
    }
}

async fn send_board(dashboard: Dashboard, access: Access, replies: mpsc::Sender<Reply>) {
    let mut state = dashboard.state();
    let mut cursor = Cursor::default();
    while let Ok(room) = replies.reserve().await {
        let has_more = {
            let state = state.borrow_and_update();
            let (mut overview, has_more) = state.board.next(&mut cursor);
            overview.now_ms = now().as_millis() + state.clock_offset_ms;
            room.send(Reply::Board {
                overview,
                headline: state.headline.as_ref().filter(|_| !has_more).cloned(),
                stale: state.stale.clone(),
                may_act: access != Access::ReadOnly,
                key: dashboard.key().map(|key| key.name.clone()),
            });
            has_more
        };
        if !has_more {
            let _ = timeout(KEEP_ALIVE, state.changed()).await;
        }
    }
}

/// Asks for the details again whenever the board has changed, and sends them if they differ.
async fn send_panel(
    dashboard: Dashboard,
    subject: Subject,
    access: Access,
    replies: mpsc::Sender<Reply>,
) {
    let mut state = dashboard.state();
    let mut sent = None;
    let mut site = None;
    dashboard.loaded().await;
    loop {
        let reply = match panel(&dashboard, &subject, &mut site, access).await {
            Ok(panel) => Reply::Panel(Box::new(panel)),
            Err(reason) => Reply::NoPanel {
                subject: subject.clone(),
                reason: printable(&reason.to_string()),
            },
        };
        if sent.as_ref() != Some(&reply) && replies.send(sent.insert(reply).clone()).await.is_err()
        {
            return;
        }
        sleep(PANEL_PAUSE).await;
        let _ = state.changed().await;
    }
}

/// Makes the panel of a subject. If that is a site, it is looked up once, and kept in `site`.
async fn panel(
    dashboard: &Dashboard,
    subject: &Subject,
    site: &mut Option<SiteInfo>,
    access: Access,
) -> Result<Panel> {
    let state = dashboard.state();
    let mut target = subject.clone();
    let mut service_id = None;
    let mut details = match subject {
        Subject::Site(name) => {
            let site = match site {
                Some(known) => known,
                None => site.insert(recorded::find_site(dashboard, name).await?),
            };
            let state = state.borrow();
            let service = recorded::service_named(&state.board.objects, &site.key.service);
            if let Some(service) = service {
                service_id = Some(service.id.clone());
                target = match service.stack.as_str() {
                    "" => Subject::Service(service.id.clone()),
                    stack => Subject::Stack(stack.to_owned()),
                };
            }
            details::of_site(site, service)
        }
        Subject::Service(id) => {
            service_id = Some(id.clone());
            dashboard.details(subject).await?
        }
        _ => dashboard.details(subject).await?,
    };
    // A site has the actions of its stack, so it shows the deployments that they refer to.
    let is_local = state.borrow().board.objects.is_local(&target);
    if target != *subject && matches!(target, Subject::Stack(_)) && !is_local {
        details.history = dashboard.details(&target).await?.history;
    }

    let state = state.borrow();
    for problem in &state.problems {
        let is_measured = matches!(problem.kind, Kind::Slow | Kind::Requests | Kind::Incident);
        if is_measured && service_id.as_ref().is_some_and(|id| problem.concerns(id)) {
            let name = if problem.needs_action() {
                "Problem"
            } else {
                "Note"
            };
            details.facts.push(Fact::new(name, &problem.cause));
        }
    }
    Ok(Panel::of(
        subject,
        target,
        details,
        &state.board.objects,
        access,
    ))
}

async fn send_trends(dashboard: Dashboard, period: Period, replies: mpsc::Sender<Reply>) {
    dashboard.loaded().await;
    let mut trends = Trends::default();
    let mut state = dashboard.state();
    let problem_count = |state: &State| state.headline.as_ref().map(|top| top.problem_count);
    loop {
        let shown = problem_count(&state.borrow());
        match recorded::trends(&dashboard, period).await {
            Ok(current) => trends = current,
            Err(error) => {
                trends.warnings = vec![printable(&format!("the numbers are out of date: {error}"))]
            }
        }
        if replies.send(Reply::Trends(trends.clone())).await.is_err() {
            return;
        }

        // The status of a site must not lag behind the list of problems.
        let problems_change = async {
            tokio::time::sleep(PANEL_PAUSE).await;
            drop(state.wait_for(|state| problem_count(state) != shown).await);
        };
        tokio::select! {
            () = recorded::wait_for_next_frame() => {}
            () = problems_change => {}
        }
    }
}

async fn send_plots(
    dashboard: Dashboard,
    subject: Subject,
    period: Period,
    replies: mpsc::Sender<Reply>,
) {
    dashboard.loaded().await;
    loop {
        let made = recorded::plots_of(&dashboard, &subject, period).await;
        let (chart, notes) = made.unwrap_or_else(|error| {
            (
                Chart::default(),
                vec![printable(&format!("no plots: {error}"))],
            )
        });
        let subject = subject.clone();
        if replies
            .send(Reply::Plots {
                subject,
                chart,
                notes,
            })
            .await
            .is_err()
        {
            return;
        }
        recorded::wait_for_next_frame().await;
    }
}

async fn send_requests(
    dashboard: Dashboard,
    subject: Subject,
    period: Period,
    filter: RequestFilter,
    replies: mpsc::Sender<Reply>,
) {
    dashboard.loaded().await;
    let made = recorded::requests_of(&dashboard, &subject, period, filter).await;
    let tables = made.unwrap_or_else(|error| {
        let mut failed = RequestTables::default();
        failed.paths.note = printable(&format!("not available: {error}"));
        failed
    });
    let _ = replies.send(Reply::Requests { subject, tables }).await;
}

async fn send_table(
    dashboard: Dashboard,
    listing: Listing,
    access: Access,
    replies: mpsc::Sender<Reply>,
) {
    dashboard.loaded().await;
    let made = async {
        let _guard = dashboard.lock_listing().await;
        let arguments = listing.arguments(&dashboard.state().borrow().board.objects)?;
        let (output, warnings) =
            timeout(LISTING_TIMEOUT, minictl(&dashboard, &arguments, &[0])).await??;
        listing.table(&output, warnings, access != Access::ReadOnly)
    };
    let table = made.await.unwrap_or_else(|error| Table {
        note: format!("Not available: {error}"),
        ..Table::default()
    });
    let _ = replies.send(Reply::List { listing, table }).await;
}

/// Lists the changes of a rollback; empty for other actions.
async fn preview(dashboard: &Dashboard, plan: &Plan) -> Result<Vec<String>> {
    let mut lines: Vec<String> = match (&plan.subject, plan.action) {
        (Subject::Stack(_), _) => {
            let arguments = [plan.arguments.clone(), vec!["--dry-run".to_owned()]].concat();
            // It exits with 2 if something would change.
            let (changes, _) = minictl(dashboard, &arguments, &[0, 2]).await?;
            changes
                .lines()
                .filter(|line| !line.is_empty())
                .map(printable)
                .collect()
        }
        (Subject::Service(_), Action::RollBack | Action::Cancel) => {
            let changes = dashboard.details(&plan.subject).await?.rollback;
            changes.iter().map(|line| printable(line)).collect()
        }
        _ => Vec::new(),
    };
    lines.iter_mut().for_each(shorten_digests);
    Ok(lines)
}

async fn run(dashboard: &Dashboard, plan: Plan) -> Reply {
    tracing::info!(
        command = plan.command,
        "a viewer of the dashboard runs an action"
    );
    match minictl(dashboard, &plan.arguments, &[0]).await {
        Ok((_, warnings)) => Reply::Done { plan, warnings },
        Err(reason) => Reply::Failed {
            reason: format!("{} failed: {reason}", plan.title),
        },
    }
}

/// Runs `minictl`, and returns its output and its warnings. With an exit code that is not
/// `expected`, these are the error.
async fn minictl(
    dashboard: &Dashboard,
    arguments: &[String],
    expected: &[i32],
) -> Result<(String, String)> {
    let mut command = tokio::process::Command::from(dashboard.minictl(arguments));
    let output = command
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await;
    let output = output.map_err(Error::Spawn)?;
    let stderr = printable(&String::from_utf8_lossy(&output.stderr).replace("minictl: ", ""));
    match output.status.code().filter(|code| expected.contains(code)) {
        Some(_) => Ok((String::from_utf8_lossy(&output.stdout).into_owned(), stderr)),
        None => Err(Error::Command(stderr)),
    }
}
