//! `minictl login`: a registry's user name and password, checked and kept as Docker keeps them.

use std::io::{IsTerminal, Read, stdin};

use console::{print_error, print_stderr};
use registries::auth::{CredentialSource, Credentials};
use registries::config_file::{self, CredentialLocation};

use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::terminal::prompt;

/// Log in to a registry
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl login registry.example.com
  minictl login -u ci --password-stdin registry.example.com < token.txt

Nodes of a cluster get these credentials with 'minictl stack up --with-registry-auth'.")]
pub(crate) struct Args {
    /// User name
    #[arg(short, long, value_name = "NAME")]
    username: Option<String>,
    /// Password or access token
    #[arg(short, long, value_name = "PASSWORD")]
    password: Option<String>,
    /// Read the password from standard input
    #[arg(long, requires = "username", conflicts_with = "password")]
    password_stdin: bool,
    /// Address of the registry (default: Docker Hub)
    #[arg(value_name = "SERVER", default_value = "", hide_default_value = true)]
    server: String,
}

/// Asks for what was not given, checks it and keeps it.
pub(crate) fn login(args: &Args, invocation: &Invocation) -> Outcome {
    let registry = config_file::registry_of(&args.server)?;
    let file = config_file::path_of(&CredentialSource::DockerConfig)?;
    if args.username.is_none() && args.password.is_none() && is_known(&registry, invocation)? {
        return print("Login Succeeded\n").map(|()| 0);
    }
    if args.password.is_some() {
        print_error(
            "warning: other users can see a password on the command line; use --password-stdin",
        );
    }
    let username = match &args.username {
        Some(name) => name.clone(),
        None => {
            require_terminal()?;
            prompt::line("Username: ")?
        }
    };
    let password = match &args.password {
        Some(password) => password.clone(),
        None if args.password_stdin => {
            let mut text = String::new();
            stdin().lock().read_to_string(&mut text)?;
            without_line_end(&text).to_owned()
        }
        None => {
            require_terminal()?;
            prompt::hidden("Password: ")?
        }
    };
    if username.is_empty() || password.is_empty() {
        return Err(Failure::new("a user name and a password are required"));
    }
    if let Some(host) = invocation.this_host {
        let username = username.clone();
        let password = password.clone();
        host.check_login(
            &registry,
            &Credentials::Basic { username, password },
            invocation,
        )?;
    }
    if let CredentialLocation::File(path) =
        config_file::store(&file, &registry, &username, &password)?
    {
        print_error(&format!(
            "warning: the password is stored unencrypted in {}; a credential helper can store it safely",
            path.display()
        ));
    }
    print(match invocation.this_host {
        Some(_) => "Login Succeeded\n",
        None => {
            "Stored the credentials without checking them; the next pull or push will use them\n"
        }
    })?;
    Ok(0)
}

/// Whether the registry still takes what was kept for it.
fn is_known(registry: &str, invocation: &Invocation) -> Result<bool, Failure> {
    let known = config_file::find(registry, &CredentialSource::DockerConfig)?;
    let (Some(host), Credentials::Basic { username, .. }) = (invocation.this_host, &known) else {
        return Ok(false);
    };
    print_stderr(&format!(
        "Authenticating with the stored credentials of {username}\n"
    ));
    match host.check_login(registry, &known, invocation) {
        Ok(()) => Ok(true),
        Err(error) if stdin().is_terminal() => {
            print_error(&error.into_message());
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Removes one line end. Everything else, even spaces, is a part of the password.
fn without_line_end(text: &str) -> &str {
    let line = text.strip_suffix('\n').unwrap_or(text);
    line.strip_suffix('\r').unwrap_or(line)
}

fn require_terminal() -> Result<(), Failure> {
    if stdin().is_terminal() {
        Ok(())
    } else {
        Err(Failure::new(
            "can't ask for a user name and a password without a terminal; use --username and --password-stdin",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_loses_only_one_line_end() {
        for (given, expected) in [
            ("a", "a"),
            ("a\r\n", "a"),
            (" a\t\n", " a\t"),
            ("a\nb\n\n", "a\nb\n"),
        ] {
            assert_eq!(without_line_end(given), expected);
        }
    }
}
