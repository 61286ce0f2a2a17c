//! The tables of `iptables-legacy`. They are accessed through that program, and the kernel sends no
//! notification when they change.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use sys::debug_log::Logged;

use super::opening::{self, OURS};
use super::{Change, Edit, Hook, Needs, Outcome, Place, Rule, plan};
use crate::error::{Error, Result};
use crate::nft::wire::Family;

/// The program for each family, and where the kernel lists the tables that it has.
const PROGRAMS: [(Family, &str, &str); 2] = [
    (
        Family::Ip,
        "iptables-legacy",
        "/proc/thread-self/net/ip_tables_names",
    ),
    (
        Family::Ip6,
        "ip6tables-legacy",
        "/proc/thread-self/net/ip6_tables_names",
    ),
];
/// Where to look for the program, even without `PATH`.
const DIRECTORIES: [&str; 4] = ["/usr/sbin", "/sbin", "/usr/local/sbin", "/usr/bin"];
/// How many seconds the program may wait for others that change its tables: meanwhile no container
/// gets a network.
const PATIENCE: &str = "5";

/// What is to be changed, and a sentence for each family whose tables can't be looked at.
pub(super) fn changes(needs: &Needs) -> (Vec<Change>, Vec<String>) {
    let mut changes = Vec::new();
    let mut warnings = Vec::new();
    for (family, program, names) in PROGRAMS {
        let tables = fs::read_to_string(names).unwrap_or_default();
        if !tables.lines().any(|table| table == "filter") {
            continue;
        }
        let hooks = [(Hook::Input, "INPUT"), (Hook::Forward, "FORWARD")];
        let wanted = hooks.map(|(hook, chain)| (hook, chain, opening::wanted(hook, family, needs)));
        let listing = match run(program, &["-S".to_owned()]) {
            Ok(listing) => listing,
            Err(error) if wanted.iter().any(|(.., wanted)| !wanted.is_empty()) => {
                let cause = super::cause(&error);
                warnings.push(format!(
                    "this host has rules of {program} that can't be read ({cause}): if they drop forwarded packets, containers reach nothing outside; install {program}, or accept what comes and leaves by mini+"
                ));
                continue;
            }
            Err(_) => continue,
        };
        let (rules, dropping) = read(&listing);
        for (hook, chain, wanted) in wanted {
            let drops = dropping.iter().any(|name| name == chain);
            if let Some(edit) = plan::edit(&rules, chain, drops, wanted) {
                changes.push(Change {
                    place: Place::Legacy(program),
                    hook,
                    chain: chain.to_owned(),
                    edit,
                });
            }
        }
    }
    (changes, warnings)
}

/// Changes a chain, rule by rule.
pub(super) fn carry_out(program: &str, chain: &str, edit: &Edit) -> Result<()> {
    for command in commands(chain, edit) {
        run(program, &command)?;
    }
    Ok(())
}

/// Rules are addressed by position, which shifts when an earlier rule is deleted.
fn commands(chain: &str, edit: &Edit) -> Vec<Vec<String>> {
    let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    let last_first = edit.remove.iter().rev();
    let mut commands: Vec<Vec<String>> = last_first
        .map(|number| words(&["-D", chain, &number.to_string()]))
        .collect();
    for (index, opening) in edit.add.iter().enumerate() {
        let mut command: Vec<String> = match edit.before {
            None => words(&["-A", chain]),
            Some(before) => {
                let gone = edit
                    .remove
                    .iter()
                    .filter(|number| **number < before)
                    .count();
                let place = before as usize - gone + index;
                words(&["-I", chain, &place.to_string()])
            }
        };
        command.extend(opening.arguments());
        commands.push(command);
    }
    commands
}

fn run(program: &str, arguments: &[String]) -> Result<String> {
    let failed = |error: io::Error| Error::system("run", program)(error);
    let output = Command::new(find(program).map_err(failed)?)
        .args(["-w", PATIENCE])
        .args(arguments)
        .logged()
        .output()
        .map_err(failed)?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        let message = String::from_utf8_lossy(&output.stderr);
        Err(failed(io::Error::other(message.trim().to_owned())))
    }
}

fn find(program: &str) -> io::Result<PathBuf> {
    let mut places = DIRECTORIES
        .iter()
        .map(|directory| Path::new(directory).join(program));
    places
        .find(|place| place.exists())
        .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the program is not installed"))
}

/// Rules as `iptables -S` lists them, and the chains whose policy is to drop.
fn read(listing: &str) -> (Vec<Rule>, Vec<String>) {
    let mut rules = Vec::new();
    let mut dropping = Vec::new();
    let mut lengths = BTreeMap::<&str, u64>::new();
    for line in listing.lines() {
        if let Some(policy) = line.strip_prefix("-P ") {
            let chain = policy.strip_suffix(" DROP");
            dropping.extend(chain.map(str::to_owned));
        }
        let Some((chain, rule)) = line
            .strip_prefix("-A ")
            .and_then(|rule| rule.split_once(' '))
        else {
            continue;
        };
        let length = lengths.entry(chain).or_default();
        *length += 1;
        rules.push(Rule {
            chain: chain.to_owned(),
            handle: *length,
            note: note(rule),
            outcome: outcome(rule),
        });
    }
    (rules, dropping)
}

/// The comment of one of our rules. It is quoted, because it contains spaces.
fn note(rule: &str) -> String {
    let quoted = rule.split('"').nth(1);
    let ours = quoted.filter(|note| note.starts_with(OURS));
    ours.unwrap_or_default().to_owned()
}

fn outcome(rule: &str) -> Outcome {
    let mut words = rule.split(' ');
    let (Some("-j" | "-g"), Some(target)) = (words.next(), words.next()) else {
        return Outcome::Undecided;
    };
    match target {
        "DROP" | "REJECT" => Outcome::Drops,
        "ACCEPT" => Outcome::Accepts,
        "RETURN" => Outcome::Returns,
        // A target without such a chain leads nowhere.
        chain => Outcome::JumpsTo(chain.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listing_is_read() {
        let listing = "\
-P INPUT ACCEPT
-P FORWARD DROP
-N DOCKER-USER
-A FORWARD -j DOCKER-USER
-A FORWARD -i docker0 -j ACCEPT
-A FORWARD -i mini+ -m comment --comment \"mini: from containers\" -j ACCEPT
-A FORWARD -j REJECT --reject-with icmp-host-prohibited
-A DOCKER-USER -j RETURN
";
        let (rules, dropping) = read(listing);
        assert_eq!(dropping, ["FORWARD"]);
        let seen: Vec<_> = rules
            .iter()
            .map(|rule| (rule.handle, rule.note.as_str(), &rule.outcome))
            .collect();
        let user = Outcome::JumpsTo("DOCKER-USER".to_owned());
        let expected = [
            (1, "", &user),
            (2, "", &Outcome::Undecided),
            (3, "mini: from containers", &Outcome::Undecided),
            (4, "", &Outcome::Drops),
            (1, "", &Outcome::Returns),
        ];
        assert_eq!(seen, expected);
    }

    #[test]
    fn numbers_follow_what_is_removed() {
        let needs = Needs {
            bridges: Vec::new(),
            endpoints: true,
            transport: false,
            node: false,
            ipv6: false,
            ports: Default::default(),
        };
        let check = |remove: &[u64], before: Option<u64>, expected: &[&str]| {
            let edit = Edit {
                remove: remove.to_vec(),
                before,
                add: opening::wanted(Hook::Forward, Family::Ip, &needs),
            };
            let commands = commands("FORWARD", &edit);
            let beginnings: Vec<String> = commands
                .iter()
                .map(|command| command[..3].join(" "))
                .collect();
            assert_eq!(beginnings, expected);
        };
        check(&[], None, &["-A FORWARD -i", "-A FORWARD -o"]);
        check(&[], Some(4), &["-I FORWARD 4", "-I FORWARD 5"]);
        let moved = [
            "-D FORWARD 5",
            "-D FORWARD 1",
            "-I FORWARD 3",
            "-I FORWARD 4",
        ];
        check(&[1, 5], Some(4), &moved);
    }
}
