//! What the routine probes of a site have found, and what they are compared with.

use serde::{Deserialize, Serialize};
use spec::Timestamp;

use super::Page;

/// The last routine probes of one page at one task. The ingress of the task's node sends them.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
#[prost(prost_path = "crate::wire")]
pub struct PageProbes {
    /// The ID of the task.
    #[prost(string, tag = "1")]
    pub task_id: String,
    /// The [name](super::Site::name) of the site.
    #[prost(string, tag = "2")]
    pub site: String,
    /// The path that the label `probe-path` names; `None` for the front page.
    #[prost(string, optional, tag = "3")]
    pub path: Option<String>,
    /// The last results, the oldest first: at most [`CONFIRMED`](Self::CONFIRMED), and only one
    /// while the task is new.
    #[prost(message, repeated, tag = "4")]
    pub recent: Vec<Page>,
    /// When a probe has last got a page that [is no error](Page::is_error).
    #[prost(message, optional, tag = "5")]
    pub answered_at: Option<Timestamp>,
}

impl PageProbes {
    /// The number of probes in a row that are needed to conclude anything.
    pub const CONFIRMED: usize = 3;

    /// Returns the page that the last probes agree on, if there are enough of them.
    pub fn settled(&self) -> Option<Page> {
        let last = *self.recent.last()?;
        let agree = self.recent.iter().all(|page| *page == last);
        (agree && self.recent.len() >= Self::CONFIRMED).then_some(last)
    }
}

/// The front page that a site has when it works.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct UsualPage {
    /// The page.
    #[prost(message, required, tag = "1")]
    pub page: Page,
    /// The revision of the service from which it was learned.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// Whether the site has been worse since, and has not recovered.
    #[prost(bool, tag = "3")]
    pub is_missed: bool,
}
