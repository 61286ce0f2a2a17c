//! Errors as the person sees them: one line on standard error and an exit code. Classified here,
//! once.

use std::error::Error;
use std::fmt;
use std::io::{self, IsTerminal};

use console::{print_error, warn};
use spec::moment::InvalidTime;
use sys::error::chain;

/// Why a verb failed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    message: Option<String>,
    code: i32,
    not_found: bool,
}

/// What a verb ends in: the exit code, or why there is none.
pub(crate) type Outcome = Result<i32, Failure>;

/// The exit code of a shell's command that SIGPIPE ended.
const PIPE_CLOSED: i32 = 128 + libc::SIGPIPE;

impl Failure {
    /// A failure of an ordinary verb: exit code 1.
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Failure {
            message: Some(message.into()),
            code: 1,
            not_found: false,
        }
    }

    /// The error and its causes on one line; exit code 1.
    pub(crate) fn of(error: &(dyn Error + 'static)) -> Self {
        Failure::new(chain(error))
    }

    /// A failure already told, of which only the exit code is left.
    pub(crate) fn silent(code: i32) -> Self {
        Failure {
            message: None,
            code,
            not_found: false,
        }
    }

    pub(crate) fn with_code(mut self, code: i32) -> Self {
        self.code = code;
        self
    }

    /// Adds what to do to the message.
    pub(crate) fn with_advice(self, advice: &str) -> Self {
        let code = self.code;
        Failure::new(format!("{}; {advice}", self.into_message())).with_code(code)
    }

    /// The same, for an object that doesn't exist.
    pub(crate) fn with_not_found(mut self) -> Self {
        self.not_found = true;
        self
    }

    /// Whether an object was asked for that doesn't exist.
    pub(crate) fn is_not_found(&self) -> bool {
        self.not_found
    }

    pub(crate) fn code(&self) -> i32 {
        self.code
    }

    /// Returns the message, which is empty if the failure was reported already.
    pub(crate) fn message(&self) -> &str {
        self.message.as_deref().unwrap_or_default()
    }

    /// The message, for the caller to report.
    pub(crate) fn into_message(self) -> String {
        self.message.unwrap_or_default()
    }

    /// Prints the message and returns the exit code.
    pub(crate) fn report(self) -> i32 {
        if let Some(message) = &self.message {
            print_error(message);
        }
        self.code()
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message())
    }
}

impl Error for Failure {}

/// Lets `?` pass on errors that need no exit code of their own.
macro_rules! ordinary_failures {
    ($($error:ty),+ $(,)?) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Failure::of(&error)
            }
        }
    )+};
}

ordinary_failures!(
    InvalidTime,
    client::acknowledged::Error,
    model::ContainerError,
    model::HostIpError,
    provision::Error,
    provision::upgrade::Error,
    registries::config_file::Error,
    spec::ParseError,
    spec::fields::FieldError,
    spec::filter::FilterError,
    spec::port::PortError,
    spec::schedule::ScheduleError,
    spec::shell_words::SplitError,
    waiting::Error,
);

#[cfg(target_os = "linux")]
ordinary_failures!(alerts::Error, engine::Error, follow::Error);

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Failure::silent(PIPE_CLOSED);
        }
        Failure::of(&error)
    }
}

impl From<client::Error> for Failure {
    fn from(error: client::Error) -> Self {
        let failure = Failure::of(&error);
        if error.is(tonic::Code::NotFound) {
            failure.with_not_found()
        } else {
            failure
        }
    }
}

impl From<remote::Error> for Failure {
    fn from(error: remote::Error) -> Self {
        match error {
            remote::Error::Io(error) => error.into(),
            remote::Error::Refused(message) => Failure::new(message),
            remote::Error::Connection(message) => {
                Failure::new(message).with_code(client::ssh::CONNECTION_FAILED)
            }
        }
    }
}

impl From<String> for Failure {
    fn from(message: String) -> Self {
        Failure::new(message)
    }
}

/// An engine's error in a verb that starts a process (`run`, `create`, `exec`): 125, 126 or 127.
#[cfg(target_os = "linux")]
pub(crate) fn from_start(error: engine::Error) -> Failure {
    let code = error.exit_code();
    Failure::from(error).with_code(code)
}

/// For a detail that a command can do without, for example while there is no leader: warns that
/// `what` is missing from the output, and why.
pub(crate) fn or_warn<T: Default>(what: &str, result: Result<T, impl Into<Failure>>) -> T {
    result.unwrap_or_else(|failure| {
        let why = failure.into().into_message();
        warn(&format!("the output lacks {what}: {why}"));
        T::default()
    })
}

/// Text on standard output; a closed pipe ends the verb quietly.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    use io::Write as _;
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    out.flush()?;
    Ok(())
}

/// Prints the ID of what was made. Where that fails, `made` says on standard error what there is
/// now.
pub(crate) fn print_id(id: &str, made: &str) -> Result<(), Failure> {
    print(&format!("{id}\n")).map_err(|failure| {
        let code = failure.code();
        let why = match failure.into_message() {
            why if why.is_empty() => "standard output is closed".to_owned(),
            why => why,
        };
        Failure::new(format!("{made}, but its ID can't be printed: {why}")).with_code(code)
    })
}

/// Text on standard output; when it is `live` and that is a terminal, in place of what the screen
/// shows.
pub(crate) fn refresh(text: &str, live: bool) -> Result<(), Failure> {
    if live && io::stdout().is_terminal() {
        print(&format!("\x1b[H\x1b[2J{text}"))
    } else {
        print(text)
    }
}

/// Does `each` for every name and goes on after an error; 1 when one failed, else 0.
pub(crate) fn for_each(
    names: &[String],
    mut each: impl FnMut(&str) -> Result<(), Failure>,
) -> Outcome {
    let mut code = 0;
    for name in names {
        if let Err(failure) = each(name) {
            if failure.message.is_none() {
                return Err(failure);
            }
            failure.report();
            code = 1;
        }
    }
    Ok(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_names_are_tried() {
        let names: Vec<String> = ["a", "b", "c"].map(str::to_owned).into();
        let mut tried = Vec::new();
        let outcome = for_each(&names, |name| {
            tried.push(name.to_owned());
            if name == "b" {
                Err(Failure::new("no b"))
            } else {
                Ok(())
            }
        });
        assert_eq!(outcome.unwrap(), 1);
        assert_eq!(tried, names);
    }
}
