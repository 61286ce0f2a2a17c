//! The messages between a view and its session. The page sends and receives them as JSON over a
//! WebSocket.

use api::overview::Subject;
use api::v1::Overview;
use serde::{Deserialize, Serialize};

use crate::actions::{Action, Plan};
use crate::headline::Headline;
use crate::listing::{Listing, Table};
use crate::logs::LogLine;
use crate::panel::Panel;
use crate::recorded::{Chart, Period, RequestFilter, RequestTables, Trends};
use crate::shell::Screen;

/// A message from a view to its session.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Request {
    /// Send the panel of this subject, now and when it changes.
    Select {
        /// The subject to show. `None` stops the updates.
        subject: Option<Subject>,
    },
    /// Send the last lines of a log, and all later ones.
    Logs {
        /// The subject whose log is sent. `None` stops the log.
        subject: Option<Subject>,
        /// The text that a line must contain to be sent, in upper or lower case.
        search: String,
        /// The time whose lines are sent, in place of the last and all later ones.
        period: Option<Period>,
    },
    /// Send the sites and the usage of the services, now and every ten seconds.
    Trends {
        /// The time that the plots of the sites show.
        period: Period,
    },
    /// Send the plots of a subject, now and every ten seconds.
    Plots {
        /// The subject. `None` stops the updates.
        subject: Option<Subject>,
        /// The time that the plots show.
        period: Period,
    },
    /// Send the HTTP requests of a site, a service or a stack once.
    Requests {
        /// The subject.
        subject: Subject,
        /// The time of the requests.
        period: Period,
        /// The requests to list.
        filter: RequestFilter,
    },
    /// Send a table once, in place of one that is still being made.
    List {
        /// The table.
        listing: Listing,
    },
    /// Say what an action would do.
    Plan {
        /// The target of the action.
        subject: Subject,
        /// The action.
        action: Action,
    },
    /// Run an action.
    Run {
        /// The target of the action.
        subject: Subject,
        /// The action.
        action: Action,
        /// The command that the viewer has confirmed. Nothing is run if the action has another one
        /// by now.
        command: String,
    },
    /// Open a shell in a task, in place of the last one.
    Shell {
        /// `None` only closes the last one.
        subject: Option<Subject>,
        /// The width of the terminal, in characters.
        columns: u16,
        /// The height of the terminal, in characters.
        rows: u16,
    },
    /// Type into the shell.
    Input {
        /// Keys, encoded as a terminal sends them.
        text: String,
    },
}

/// A message from a session to its view.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// Changes of nodes, services and tasks. It comes every few seconds even without any.
    Board {
        /// See [`Objects::apply`](crate::Objects::apply).
        overview: Overview,
        /// `None` if more changes follow at once, or if nothing is known yet.
        headline: Option<Headline>,
        /// Why the board is out of date; empty while it is live.
        stale: String,
        /// Whether this viewer can run actions.
        may_act: bool,
        /// The name of the viewer's deploy key, if it has one.
        key: Option<String>,
    },
    /// The selected subject.
    Panel(Box<Panel>),
    /// The selected subject can't be shown.
    NoPanel {
        /// The subject.
        subject: Subject,
        /// The reason why the subject can't be shown.
        reason: String,
    },
    /// Lines of a log.
    Logs {
        /// The subject whose log the lines belong to.
        subject: Subject,
        /// Whether they replace the earlier ones.
        reset: bool,
        /// The lines, the oldest first.
        lines: Vec<LogLine>,
    },
    /// An answer to [`Request::Trends`].
    Trends(Trends),
    /// An answer to [`Request::Plots`].
    Plots {
        /// The subject.
        subject: Subject,
        /// The plots. After a failure, there are none.
        chart: Chart,
        /// Sentences that say what the plots lack.
        notes: Vec<String>,
    },
    /// The answer to [`Request::Requests`].
    Requests {
        /// The subject.
        subject: Subject,
        /// After a failure, they have only a note.
        tables: RequestTables,
    },
    /// The answer to [`Request::List`].
    List {
        /// The requested table.
        listing: Listing,
        /// After a failure, it has only a note.
        table: Table,
    },
    /// The answer to [`Request::Plan`].
    Plan(Plan),
    /// An action has succeeded.
    Done {
        /// The plan that was run.
        plan: Plan,
        /// The warnings of the command.
        warnings: String,
    },
    /// A request has failed.
    Failed {
        /// The reason why the request has failed.
        reason: String,
    },
    /// The content of the shell's terminal.
    Screen(Screen),
}
