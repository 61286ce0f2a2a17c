//! Lets a new cluster take over what its host has set up by itself: certificates and alerts.
//!
//! `minictl internal inherit` does that, because only `minictl` reads the settings of alerts.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use api::v1::InitReply;
use tokio::process::Command;
use tokio::time::timeout;

use crate::options::Options;
use crate::work;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Adds to the reply what was taken over, or why that has failed. The cluster exists either way.
pub(super) async fn from_host(options: &Options, reply: &mut InitReply) {
    let config = work::config(options);
    let mut files = checkup::alert_files(&config).to_vec();
    files.push(config.certificates_file());
    if !files.iter().any(|file| file.exists()) {
        return;
    }
    match run(options).await {
        Ok(report) => reply.inherited = report,
        Err(error) => reply.warnings.push(format!(
            "the cluster lacks certificates or alerts of this host: {error}\n`minictl compose adopt` takes the certificates along; check the alerts with `minictl alert status`."
        )),
    }
}

async fn run(options: &Options) -> io::Result<String> {
    let mut command = Command::new(&options.minictl);
    command
        .args(crate::ui::minictl(options).iter().skip(1))
        .args(["internal", "inherit"])
        .env_remove("NOTIFY_SOCKET")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = timeout(TIMEOUT, command.output()).await??;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(message.trim().to_owned()))
}
