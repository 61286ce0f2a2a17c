//! Where a verb runs, and which host it acts on. A command acts on the host that was named, or
//! fails.
//!
//! Over ssh, a verb either asks the daemon about the cluster, or is forwarded: see [`remote`]. Any
//! other connection reaches only the cluster. A verb that acts on a host is then refused before it
//! begins, and one that acts on either when it asks for the engine.

use std::net::SocketAddr;
use std::path::PathBuf;

use client::Target;
use remote::{FileArgument, Forwarding, Hangup};

use crate::failure::Failure;

/// What a verb declares about itself before it runs.
#[derive(Debug)]
pub(crate) struct Reach {
    subject: Subject,
    forwarded_by: ForwardedBy,
    forwarding: Forwarding,
    /// Why these arguments can't be forwarded.
    refusal: Option<remote::Error>,
    /// Whether another manager may run it if the host of a context is off.
    pub(crate) accepts_stand_in: bool,
    /// The exit code if the verb can't begin.
    pub(crate) failure_code: i32,
}

/// What a verb acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Subject {
    /// No host, so it doesn't matter which one is named.
    Nothing,
    /// This machine, whatever the environment and the current context say. It fails only if an
    /// option names another host.
    ThisMachine,
    /// The host that is named, on which it must run.
    Host,
    /// The host that is named, or the cluster, about which it can ask a daemon from anywhere.
    HostOrCluster,
}

/// Which programs forward a verb to a host that is named with `ssh://`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ForwardedBy {
    None,
    Client,
    All,
}

/// The two kinds of `minictl`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    /// The one for Linux.
    Complete,
    /// The one for macOS, which has neither an engine nor a registry client.
    Client,
}

impl Reach {
    /// Declares a verb that acts on no host, such as `login`.
    pub(crate) fn no_host() -> Reach {
        Reach::new(Subject::Nothing, ForwardedBy::None)
    }

    /// Declares a verb that belongs to this machine, such as `lab up`.
    pub(crate) fn this_machine() -> Reach {
        Reach::new(Subject::ThisMachine, ForwardedBy::None)
    }

    /// Declares a verb that runs on the host that it acts on, such as `stop`.
    pub(crate) fn host() -> Reach {
        Reach::new(Subject::Host, ForwardedBy::All)
    }

    /// Declares a verb that must be typed on the host that it acts on, such as `docker-socket`.
    pub(crate) fn host_where_typed() -> Reach {
        Reach::new(Subject::Host, ForwardedBy::None)
    }

    /// Declares a verb for objects that a host and a cluster both have, such as `volume ls`.
    pub(crate) fn host_or_cluster() -> Reach {
        Reach::new(Subject::HostOrCluster, ForwardedBy::All)
    }

    /// Declares a verb that runs where it is typed and asks the managers, such as `node ls`.
    pub(crate) fn cluster() -> Reach {
        Reach::new(Subject::HostOrCluster, ForwardedBy::None)
    }

    fn new(subject: Subject, forwarded_by: ForwardedBy) -> Reach {
        Reach {
            subject,
            forwarded_by,
            forwarding: Forwarding::default(),
            refusal: None,
            accepts_stand_in: false,
            failure_code: 1,
        }
    }

    /// Makes the [client](Program::Client) forward the verb, because it needs a part of Linux.
    pub(crate) fn forwarded_by_client(mut self) -> Reach {
        self.forwarded_by = ForwardedBy::Client;
        self
    }

    /// Lets another manager stand in for the host of a context. A verb that can also change things
    /// of one host must then ask [`remote::Caller::meant_another_manager`].
    pub(crate) fn on_any_manager(mut self) -> Reach {
        self.accepts_stand_in = true;
        self
    }

    /// Lets a verb of a host ask the cluster, if nothing else can be reached.
    pub(crate) fn or_cluster(mut self) -> Reach {
        self.subject = Subject::HostOrCluster;
        self
    }

    /// Lets the verb take the name of a service in the working directory, which may be a stack's.
    pub(crate) fn naming_services(mut self) -> Reach {
        self.forwarding.names_services = true;
        self.or_cluster().on_any_manager()
    }

    /// Lets the other host use the registry credentials of this machine.
    pub(crate) fn with_logins(mut self) -> Reach {
        self.forwarding.shares_logins = true;
        self
    }

    /// Sets what happens to the forwarded verb if this machine disappears.
    pub(crate) fn on_hangup(mut self, hangup: Hangup) -> Reach {
        self.forwarding.hangup = hangup;
        self
    }

    /// Sets the exit code for a verb that can't begin, if 1 could be that of its container.
    pub(crate) fn failing_with(mut self, code: i32) -> Reach {
        self.failure_code = code;
        self
    }

    /// Adds paths that the arguments name.
    pub(crate) fn naming(mut self, files: impl IntoIterator<Item = FileArgument>) -> Reach {
        self.forwarding.files.extend(files);
        self
    }

    /// Lets the verb show a page at an address of this machine.
    pub(crate) fn showing_page(mut self, address: Option<SocketAddr>) -> Reach {
        self.forwarding.page = address;
        self
    }

    /// Adds small files that the verb reads.
    pub(crate) fn reading<'a>(self, paths: impl IntoIterator<Item = &'a PathBuf>) -> Reach {
        self.naming(paths.into_iter().cloned().map(FileArgument::SmallFile))
    }

    /// Adds files that the verb writes.
    pub(crate) fn writing<'a>(self, paths: impl IntoIterator<Item = &'a PathBuf>) -> Reach {
        self.naming(paths.into_iter().cloned().map(FileArgument::Output))
    }

    /// If `is_used`, refuses to forward the verb because of `what`, and says what to do `instead`.
    pub(crate) fn refusing(mut self, is_used: bool, what: &str, instead: &str) -> Reach {
        if is_used {
            self.refusal = Some(remote::Error::needs_same_machine(what, instead));
        }
        self
    }

    /// Returns whether a program forwards the verb to a host that is named with `ssh://`.
    pub(crate) fn is_forwarded(&self, program: Program) -> bool {
        match self.forwarded_by {
            ForwardedBy::None => false,
            ForwardedBy::Client => program == Program::Client,
            ForwardedBy::All => true,
        }
    }

    /// Returns whether the verb may run here although another host is named.
    pub(crate) fn can_ask_daemon(&self) -> bool {
        self.subject == Subject::HostOrCluster
    }

    /// Finds the daemon that counts for the verb, given the values of `-H` and `--context`.
    pub(crate) fn target(
        &self,
        program: Program,
        host: Option<&str>,
        context: Option<&str>,
    ) -> Result<Option<Target>, Failure> {
        Ok(match self.subject {
            Subject::Nothing if !self.is_forwarded(program) => None,
            Subject::ThisMachine => Target::of_options(host, context)?,
            Subject::Nothing | Subject::Host | Subject::HostOrCluster => {
                Target::find(host, context)?
            }
        })
    }

    /// Returns what the verb needs on another host, unless its arguments don't work there.
    pub(crate) fn into_forwarding(self) -> Result<Forwarding, remote::Error> {
        self.refusal.map_or(Ok(self.forwarding), Err)
    }
}

#[cfg(test)]
mod tests {
    use std::any::TypeId;

    use clap::Parser;

    use super::*;
    use crate::command_line::CommandLine;
    use crate::command_line::verb::Verb;

    fn reach(line: &str) -> Reach {
        let words = ["minictl"].into_iter().chain(line.split(' '));
        Verb::from(CommandLine::try_parse_from(words).unwrap().command).reach()
    }

    #[test]
    fn a_verb_is_forwarded_by_the_programs_that_cannot_run_it() {
        for (line, by_complete, by_client) in [
            ("ps", true, true),
            ("volume ls", true, true),
            ("compose logs", true, true),
            ("compose config", false, true),
            ("push web", true, true),
            ("push --cluster web", false, true),
            ("push cluster.local/web", false, true),
            ("stack up", false, true),
            ("service create web", false, true),
            ("service create --no-resolve-image web", false, false),
            ("service update --image web:2 web", false, true),
            ("service update --replicas 3 web", false, false),
            ("ui", true, true),
            ("certificate ls", true, true),
            ("stack ls", false, false),
            ("docker-socket", false, false),
            ("logout", false, false),
        ] {
            let reach = reach(line);
            assert_eq!(reach.is_forwarded(Program::Complete), by_complete, "{line}");
            assert_eq!(reach.is_forwarded(Program::Client), by_client, "{line}");
        }
    }

    #[test]
    fn only_the_options_of_the_verb_name_files() {
        for (line, expected) in [
            ("run --env-file a image --env-file b", r#"[SmallFile("a")]"#),
            (
                "create --security-opt seccomp=a image",
                r#"[SmallFile("a")]"#,
            ),
            ("exec web cat --env-file a", "[]"),
            ("save -o a image", r#"[Output("a")]"#),
            ("image load -i a", r#"[Archive("a")]"#),
            ("volume extract data file a", r#"[NewOutput("a")]"#),
            ("volume extract data file -", "[]"),
            (
                "alert set --webhook @a --heartbeat https://b",
                r#"[SmallFile("a")]"#,
            ),
            ("volume create -o o=@a -o device=@b", r#"[SmallFile("a")]"#),
            ("certificate settings --ca-file a", r#"[SmallFile("a")]"#),
            ("compose ls", "[]"),
        ] {
            let forwarding = reach(line).into_forwarding().unwrap();
            assert_eq!(format!("{:?}", forwarding.files), expected, "{line}");
        }
    }

    /// These verbs have too many options to list them in a pattern, as the others do.
    #[test]
    fn the_only_file_of_a_service_is_declared() {
        let service = CommandLine::tree().find_subcommand("service").unwrap();
        let options = ["create", "update"]
            .into_iter()
            .flat_map(|verb| service.find_subcommand(verb).unwrap().get_arguments());
        let files: Vec<_> = options
            .filter(|option| !option.is_global_set())
            .filter(|option| option.get_value_parser().type_id() == TypeId::of::<PathBuf>())
            .map(clap::Arg::get_long)
            .collect();
        assert_eq!(files, [Some("env-file")]);
    }

    #[test]
    fn options_that_need_the_same_machine_are_refused() {
        for line in ["run --cidfile a image", "up --watch", "compose watch"] {
            assert!(reach(line).into_forwarding().is_err(), "{line}");
        }
    }
}
