//! Makes and checks `docs/reference/run-options.md`: every option of Docker 28's `run`, `create`
//! and `exec` is tried on our command line.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use clap::Parser;

use crate::arguments::docker_options::{MissingReason, missing};
use crate::arguments::{command_of, message};
use crate::command_line::{Command, CommandLine};
use crate::commands::container::request;

const DOCUMENT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../docs/reference/run-options.md"
);
const VERBS: [&str; 3] = ["run", "create", "exec"];

const INTRODUCTION: &str = "\
# Options of run, create and exec

These are all options of Docker 28's `run`, `create` and `exec`. Each is **honoured**, **refused** with the reason and what to do instead, or **not
applicable** to Linux or to a host without a daemon. None is silently ignored. [Containers on one host](../guides/containers.md) explains the larger ones.

As in Docker, a switch can also be written `--init=true` or `--init=false`.

A test writes this page: it reads `docker run --help`, and tries each option with `minictl`. To write it again, run
`INSTA_UPDATE=always cargo test -p cli wording`.
";

/// A value for each option that takes one.
const VALUES: &str = "\
    add-host=db:10.0.0.5 annotation=a=b attach=stderr blkio-weight=500 blkio-weight-device=/dev/sda:200 cap-add=NET_ADMIN cap-drop=ALL \
    cgroup-parent=web cgroupns=host cidfile=/run/id cpu-count=2 cpu-percent=50 cpu-period=50000 cpu-quota=25000 cpu-rt-period=500000 \
    cpu-rt-runtime=1000 cpu-shares=512 cpus=1.5 cpuset-cpus=0-1 cpuset-mems=0 detach-keys=ctrl-x device=nvidia.com/gpu=0 \
    device-cgroup-rule=a device-read-bps=/dev/sda:1mb device-read-iops=/dev/sda:100 device-write-bps=/dev/sda:1mb \
    device-write-iops=/dev/sda:100 dns=192.0.2.53 dns-option=ndots:2 dns-search=example.org domainname=example.org entrypoint=sh env=A=b \
    env-file=/etc/env expose=80 gpus=all group-add=video health-cmd=true health-interval=5s health-retries=2 health-start-interval=1s \
    health-start-period=1m health-timeout=5s hostname=web io-maxbandwidth=1m io-maxiops=100 ip=10.1.0.5 ip6=2001:db8::33 ipc=container:db \
    isolation=hyperv kernel-memory=64m label=a=b label-file=/etc/labels link=db link-local-ip=169.254.0.5 log-driver=none \
    log-opt=max-size=1m mac-address=02:00:00:00:00:01 memory=64m memory-reservation=32m memory-swap=-1 memory-swappiness=10 \
    mount=type=tmpfs,target=/tmp name=web network=host network-alias=www oom-score-adj=-100 pid=host pids-limit=100 platform=linux/arm64 \
    publish=[::1]:8080:80 pull=never restart=always runtime=runc security-opt=no-new-privileges shm-size=1g sig-proxy=false stop-signal=INT \
    stop-timeout=5 storage-opt=size=10g sysctl=net.core.somaxconn=1024 tmpfs=/tmp ulimit=nofile=1024 user=nobody userns=auto uts=host \
    volume=data:/data volume-driver=local volumes-from=db workdir=/srv";

/// Options of which some of Docker's values are refused, each with such a value.
const REFUSED_VALUES: [(&str, &str); 3] = [
    ("disable-content-trust", "false"),
    ("log-driver", "gelf"),
    ("volume-driver", "rexray"),
];

/// Options whose only accepted value asks for what is done anyway.
const DEFAULTS: [&str; 2] = ["disable-content-trust", "volume-driver"];

/// The letter of an option, if it has one, after its name.
type Name = (String, Option<char>);

#[test]
fn wording_of_the_table_follows_from_trying_each_option() {
    let before = std::fs::read_to_string(DOCUMENT).unwrap_or_default();
    let [run, create, exec] =
        VERBS.map(|verb| of_docker(verb).unwrap_or_else(|| of_document(&before, verb)));
    assert!(run.len() > 100 && create.len() > 100 && exec.len() > 8);

    let mut document = INTRODUCTION.to_owned();
    document += "\n## run and create\n\n| option | `run` | `create` | |\n|---|---|---|---|\n";
    for name in run.union(&create) {
        document += &row(name, &[("run", &run), ("create", &create)]);
    }
    document += "\n## exec\n\n| option | `exec` | |\n|---|---|---|\n";
    for name in &exec {
        document += &row(name, &[("exec", &exec)]);
    }

    if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        return std::fs::write(DOCUMENT, document).unwrap();
    }
    let differing = document
        .lines()
        .find(|line| !before.lines().any(|old| old == *line));
    assert!(
        before == document,
        "docs/reference/run-options.md is out of date; write it again with INSTA_UPDATE=always. It lacks: {differing:?}"
    );
}

/// The options in the help of Docker's client; `None` unless version 28 is installed.
fn of_docker(verb: &str) -> Option<BTreeSet<Name>> {
    let docker = |arguments: &[&str]| {
        let mut command = std::process::Command::new("docker");
        // With a daemon to ask, it hides the options that this daemon doesn't have.
        command.env("DOCKER_HOST", "unix:///nonexistent");
        String::from_utf8(command.args(arguments).output().ok()?.stdout).ok()
    };
    docker(&["--version"]).filter(|version| version.starts_with("Docker version 28."))?;
    let help = docker(&[verb, "--help"])?;
    // Descriptions are indented further.
    let rows = help.lines().filter(|line| line.get(6..8) == Some("--"));
    Some(rows.filter_map(name).collect())
}

/// The options that the document lists for a verb.
fn of_document(document: &str, verb: &str) -> BTreeSet<Name> {
    let heading = format!("`{verb}`");
    let mut column = None;
    let mut names = BTreeSet::new();
    for line in document.lines() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        match cells.get(1) {
            Some(&"option") => column = cells.iter().position(|cell| *cell == heading),
            Some(cell)
                if cell.starts_with('`') && column.is_some_and(|at| !cells[at].is_empty()) =>
            {
                names.extend(name(cell.trim_matches('`')));
            }
            _ => {}
        }
    }
    names
}

/// Reads `-a, --attach list` or `--init`.
fn name(text: &str) -> Option<Name> {
    let (short, long) = text.split_once("--")?;
    let letter = short.chars().find(char::is_ascii_alphabetic);
    Some((long.split(' ').next()?.to_owned(), letter))
}

fn row(name: &Name, verbs: &[(&str, &BTreeSet<Name>)]) -> String {
    let mut row = match name {
        (long, Some(letter)) => format!("| `-{letter}, --{long}` |"),
        (long, None) => format!("| `--{long}` |"),
    };
    let mut notes = Vec::new();
    for (verb, options) in verbs {
        if !options.contains(name) {
            row += " |";
            continue;
        }
        let (status, note) = try_option(verb, name);
        write!(row, " {status} |").unwrap();
        if notes.is_empty() {
            notes.push(note);
        } else if !notes.contains(&note) {
            notes.push(format!("`{verb}`: {note}"));
        }
    }
    format!("{row} {} |\n", notes.join(". ").replace('|', "\\|"))
}

/// Types an option. Returns its status, and our help or the explanation.
fn try_option(verb: &str, (long, letter): &Name) -> (&'static str, String) {
    let mut values = VALUES.split(' ').filter_map(|pair| pair.split_once('='));
    let value = values
        .find(|(name, _)| name == long)
        .map(|(_, value)| value);
    let typed = value.map_or(format!("--{long}"), |value| format!("--{long}={value}"));
    let result = outcome(verb, &[&typed]);
    let short = letter.map(|letter| outcome(verb, &[&format!("-{letter}{}", value.unwrap_or(""))]));

    if let Some((missing, explanation)) = missing(verb, &format!("--{long}")) {
        for result in [result].into_iter().chain(short) {
            assert!(
                result.is_err_and(|error| error.ends_with(explanation)),
                "{verb} {typed}"
            );
        }
        let status = match missing {
            MissingReason::Refused => "refused",
            MissingReason::NotApplicable => "not applicable",
        };
        return (status, explanation.to_owned());
    }
    if long != "help" {
        assert!(
            result.is_ok(),
            "{verb} {typed} is neither honoured nor explained: {result:?}"
        );
        assert!(
            short.is_none_or(|short| short == result),
            "the letter of {verb} {typed} differs"
        );
        let changes = result != outcome(verb, &[]);
        assert!(
            changes || DEFAULTS.contains(&long.as_str()),
            "{verb} {typed} changes nothing"
        );
    }
    let mut note = help(verb, long);
    if let Some((_, value)) = REFUSED_VALUES.iter().find(|(name, _)| name == long) {
        let refusal = outcome(verb, &[&format!("--{long}={value}")]).unwrap_err();
        write!(note, ". Refused: {refusal}").unwrap();
    }
    ("honoured", note)
}

/// Everything that a command line asks for, or the error.
fn outcome(verb: &str, options: &[&str]) -> Result<String, String> {
    let words = [&["minictl", verb], options, &["alpine", "true"]].concat();
    let line = CommandLine::try_parse_from(&words).map_err(|error| {
        let (command, path) = command_of(CommandLine::tree(), &error, &[verb.to_owned()]);
        message(&error, command, &path)
    })?;
    let read = |options| {
        request::read(options, &remote::Caller::default())
            .map_err(crate::failure::Failure::into_message)
    };
    let request = match line.command {
        Command::Run(args) => {
            let own = (
                args.detach,
                args.proxy_signals,
                args.detach_keys,
                args.attach,
            );
            format!("{own:?} {:?}", read(args.options)?)
        }
        Command::Create(args) => format!("{:?}", read(args.options)?),
        exec => format!("{exec:?}"),
    };
    Ok(format!("{:?} {request}", line.global))
}

fn help(verb: &str, long: &str) -> String {
    let minictl = CommandLine::tree();
    let own = minictl.find_subcommand(verb).unwrap().get_arguments();
    let mut options = own.chain(minictl.get_arguments());
    let option = options.find(|option| option.get_long() == Some(long));
    option.and_then(clap::Arg::get_help).unwrap().to_string()
}
