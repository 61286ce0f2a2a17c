//! Docker's credential helpers: `docker-credential-NAME get`, `store` and `erase`.

use std::io::{self, Write};
use std::process::{Command, Stdio};

use serde::Deserialize;
use sys::debug_log::Logged;

use crate::auth::Credentials;

/// A credential helper that fails. The message follows the name of the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum HelperError {
    #[error("names the credential helper {0:?}, which is not a valid program name")]
    Name(String),
    #[error(
        "names the credential helper {0}, which can't be run: {1}; install it, or remove it from the file"
    )]
    Start(String, String),
    #[error("names the credential helper {0}, which failed: {1}")]
    Failed(String, String),
    #[error("names the credential helper {0}, whose output is not valid: {1}")]
    Output(String, String),
}

/// The user name that marks the secret as an identity token.
const TOKEN_USER: &str = "<token>";

/// Gets the credentials for a registry, given by its key in Docker's file.
pub(super) fn get(name: &str, registry: &str) -> Result<Credentials, HelperError> {
    let output = run(name, "get", registry)?;
    if !output.success && output.stdout.contains("credentials not found") {
        return Ok(Credentials::Anonymous);
    }
    if !output.success {
        return Err(output.error());
    }
    let credentials: HelperCredentials = serde_json::from_str(&output.stdout)
        .map_err(|error| HelperError::Output(output.program.clone(), error.to_string()))?;
    Ok(match credentials.username.as_str() {
        "" if credentials.secret.is_empty() => Credentials::Anonymous,
        TOKEN_USER => Credentials::IdentityToken(credentials.secret),
        _ => Credentials::Basic {
            username: credentials.username,
            password: credentials.secret,
        },
    })
}

/// Stores credentials: JSON with `ServerURL`, `Username` and `Secret`.
pub(super) fn store(name: &str, credentials: &str) -> Result<(), HelperError> {
    run(name, "store", credentials).and_then(HelperOutput::into_result)
}

/// Erases the credentials for a registry.
pub(super) fn erase(name: &str, registry: &str) -> Result<(), HelperError> {
    run(name, "erase", registry).and_then(HelperOutput::into_result)
}

/// The JSON that `get` prints.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperCredentials {
    username: String,
    secret: String,
}

struct HelperOutput {
    program: String,
    success: bool,
    stdout: String,
    stderr: String,
}

impl HelperOutput {
    fn into_result(self) -> Result<(), HelperError> {
        if self.success {
            Ok(())
        } else {
            Err(self.error())
        }
    }

    fn error(&self) -> HelperError {
        let text = format!("{}{}", self.stdout, self.stderr);
        HelperError::Failed(self.program.clone(), text.trim().to_owned())
    }
}

/// Runs `docker-credential-NAME ACTION`, which reads `input`.
fn run(name: &str, action: &str, input: &str) -> Result<HelperOutput, HelperError> {
    let program = format!("docker-credential-{name}");
    if name.is_empty() || name.contains('/') {
        return Err(HelperError::Name(name.to_owned()));
    }
    let run = || -> io::Result<std::process::Output> {
        let mut command = Command::new(&program);
        #[cfg(target_os = "linux")]
        sys::user_namespace::start_as_ordinary_user(&mut command);
        let mut child = command
            .arg(action)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .logged()
            .spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // A helper that does not read its input fails or does not need it.
            let _ = stdin.write_all(input.as_bytes());
        }
        child.wait_with_output()
    };
    let output = run().map_err(|error| HelperError::Start(program.clone(), error.to_string()))?;
    Ok(HelperOutput {
        program,
        success: output.status.success(),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}
