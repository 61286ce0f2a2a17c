//! Reports the result of the start to the monitor's caller, as one line of JSON.

use std::fs::File;
use std::io::Write;
use std::os::fd::RawFd;

use serde::Serialize;

use crate::Error;
use crate::sys::descriptors;

/// The monitor's end of `--report-fd`.
pub(super) struct Report(Option<File>);

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Message<'a> {
    Pid(i32),
    Error { kind: &'a str, message: &'a str },
}

impl Report {
    pub(super) fn take(fd: RawFd) -> Report {
        Report(descriptors::inherited(fd).map(File::from))
    }

    pub(super) fn started(self, pid: i32) {
        self.send(&Message::Pid(pid));
    }

    pub(super) fn failed(self, error: &Error) {
        self.send(&Message::Error {
            kind: error.kind().as_str(),
            message: &error.chain(),
        });
    }

    fn send(self, line: &Message<'_>) {
        let Some(mut file) = self.0 else { return };
        let mut text = serde_json::to_vec(line).unwrap_or_default();
        text.push(b'\n');
        // The caller may have ended.
        let _ = file.write_all(&text);
    }
}
