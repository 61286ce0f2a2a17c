//! Decides whether a site answers after a rollback across a change of its data. A trial only asks
//! for what worked before, which is too little here: old code may run, and fail on every query.

use std::time::Duration;

use model::ResponseCounts;

use crate::rollout::trial::Verdict;

/// How long a site may answer with errors, for instance because its pool of connections is stale.
const ERROR_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a site may take to answer at all.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// Follows the probes of one site's front page.
#[derive(Debug, Default)]
pub struct FrontPage {
    last: Option<ResponseCounts>,
    has_answered: bool,
}

impl FrontPage {
    /// Takes the sum of the counters of the site's tasks, `waited` after the first call.
    pub fn judge(&mut self, site: &str, answers: ResponseCounts, waited: Duration) -> Verdict {
        let news = answers.since(self.last.replace(answers).unwrap_or(answers));
        self.has_answered |= news.good_probes > 0 && news.good_probes == news.probes();

        if self.has_answered {
            Verdict::Ready
        } else if news.failed_probes > 0 && waited >= ERROR_TIMEOUT {
            Verdict::Failed(format!("the front page of {site} answers with errors"))
        } else if waited >= START_TIMEOUT {
            Verdict::Failed(format!("the front page of {site} does not answer"))
        } else {
            Verdict::Waiting(format!("{site} does not answer yet"))
        }
    }
}
