//! Checks that the alerts of this host are delivered.

use std::fs;
use std::path::PathBuf;

use diagnosis::{Advice, Kind, Problem, Subject};
use engine::Config;
use serde::Deserialize;
use sys::files::if_there;

const FILE: &str = "alerts.json";

/// The part of the stored state of alerts that says how the last delivery went.
#[derive(Deserialize)]
struct Delivery {
    error: Option<String>,
}

/// Returns the two copies of the settings and state of a host's alerts. The first is in memory, so
/// that a full disk can be reported. The second is read after a reboot.
pub fn alert_files(config: &Config) -> [PathBuf; 2] {
    [config.run_root.join(FILE), config.data_root.join(FILE)]
}

pub(crate) fn check(config: &Config) -> Option<Problem> {
    let problem = |cause: &str| Problem::new(Subject::Host, Kind::Webhook, cause);
    for path in alert_files(config) {
        let text = match if_there(fs::read_to_string(&path)) {
            Ok(Some(text)) => text,
            Ok(None) => continue,
            Err(error) => return Some(problem(&format!("read {}: {error}", path.display()))),
        };
        // The parser's message may quote a secret URL.
        let Ok(delivery) = serde_json::from_str::<Delivery>(&text) else {
            let advice = Advice::run("run {}, and set them again", "minictl alert off --local");
            return Some(problem("the settings of alerts are damaged").with_advice(advice));
        };
        return delivery.error.map(|cause| problem(&cause));
    }
    None
}
