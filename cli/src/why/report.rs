//! The answer of `why`, and how it is printed. Pure.

use std::fmt;

use nix::sys::signal::Signal;

/// What was found about one container, service or task.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// The object and its state, such as `container web: Up 2 minutes`.
    pub(super) title: String,
    pub(super) findings: Vec<Finding>,
    /// The last lines of its log. They are printed only if there is a problem.
    pub(super) log: Vec<String>,
}

/// One sentence about the object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Finding {
    pub(super) text: String,
    /// What to do next; `None` if this is only a note.
    pub(super) advice: Option<String>,
}

impl Finding {
    pub(super) fn problem(text: impl Into<String>, advice: impl Into<String>) -> Finding {
        Finding {
            text: text.into(),
            advice: Some(advice.into()),
        }
    }

    pub(super) fn note(text: impl Into<String>) -> Finding {
        Finding {
            text: text.into(),
            advice: None,
        }
    }
}

impl Report {
    pub(super) fn has_problems(&self) -> bool {
        self.findings.iter().any(|finding| finding.advice.is_some())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.title)?;
        if !self.has_problems() {
            writeln!(f, "  no problem found")?;
        }
        for Finding { text, advice } in &self.findings {
            match advice {
                Some(advice) => writeln!(f, "  problem: {}\n     next: {advice}", plain(text))?,
                None => writeln!(f, "     note: {}", plain(text))?,
            }
        }
        if self.has_problems() && !self.log.is_empty() {
            writeln!(f, "  last lines of its log:")?;
            for line in &self.log {
                writeln!(f, "    {}", plain(line))?;
            }
        }
        Ok(())
    }
}

/// The output of a container as one line that can't control the terminal.
fn plain(text: &str) -> String {
    text.trim_end().replace(char::is_control, " ")
}

/// What an exit code means, for a sentence such as `it exited with code 127: …`.
pub(super) fn exit_meaning(code: i32) -> String {
    let signal = code
        .checked_sub(128)
        .and_then(|number| Signal::try_from(number).ok());
    match (code, signal) {
        (0, _) => "its command has finished".to_owned(),
        (126, _) => "a command could not be executed".to_owned(),
        (127, _) => "a command or a shared library was not found".to_owned(),
        (_, Some(Signal::SIGILL)) => {
            "SIGILL, the program needs another kind of processor".to_owned()
        }
        (_, Some(Signal::SIGSYS)) => "SIGSYS, the seccomp profile forbids a system call".to_owned(),
        (
            _,
            Some(signal @ (Signal::SIGSEGV | Signal::SIGABRT | Signal::SIGBUS | Signal::SIGFPE)),
        ) => {
            format!("{signal}, the program has crashed")
        }
        (_, Some(signal)) => format!("it was ended by {signal}"),
        (_, None) => "the program has reported an error".to_owned(),
    }
}
