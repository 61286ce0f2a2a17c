//! The errors of this crate.

use diagnosis::Problem;

/// Why alerts can't be changed or sent. No message contains a secret URL.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Alerts are not set up.
    #[error("alerts are off; set them up with `minictl alert set --webhook URL`")]
    Off,
    /// The stored settings are not valid.
    #[error("the settings of alerts are damaged; run `minictl alert off`, and set them again")]
    Damaged,
    /// A receiver has not accepted a request. The text is the stored reason.
    #[error("{0}")]
    Undelivered(String),
    /// No problem is selected, and only these could be acknowledged.
    #[error("there is no such problem now")]
    NoSuchProblem(Vec<Problem>),
    /// The leader has not sent a test message in time.
    #[error("the leader has not sent the test message; see `journalctl -u minid` there")]
    TestNotSent,
    /// The subject with this name has no such acknowledgement.
    #[error("{0} has no such acknowledgement; see `minictl doctor`")]
    NotAcknowledged(String),
    /// Something needs a webhook, and none is set.
    #[error("there is no webhook yet; add --webhook URL")]
    NoWebhook,
    /// A request to the managers has failed.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// The acknowledgements can't be read.
    #[error(transparent)]
    Acknowledgements(#[from] client::acknowledged::Error),
    /// The state can't be encoded.
    #[error(transparent)]
    Encode(serde_json::Error),
}
