//! The tables of `iptables-legacy`. They are accessed through that program, and the kernel sends no
//! notification when they change.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use ipnet::IpNet;
use sys::debug_log::Logged;

use super::accept_rule::OURS;
use super::requirements::Hook;
use super::rule::{TCP, UDP};
use super::survey::{Entry, OtherTable, Place, Survey};
use super::{Condition, Edit, Outcome, Ranges, Rule};
use crate::error::{Error, Result};
use crate::nft::clause::Is;
use crate::nft::field::Field;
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
const LOCK_WAIT_SECONDS: &str = "5";

/// Reads the tables that the kernel has.
pub(super) fn add_to(survey: &mut Survey) {
    for (family, program, names) in PROGRAMS {
        let tables = fs::read_to_string(names).unwrap_or_default();
        if !tables.lines().any(|table| table == "filter") {
            continue;
        }
        match run(program, &["-S".to_owned()]) {
            Ok(listing) => survey.tables.push(table(family, program, &listing)),
            Err(error) => {
                let cause = super::survey::cause(&error);
                survey.unreadable.push(format!(
                    "this host has rules of {program} that can't be read ({cause}): if they drop forwarded packets, containers reach nothing outside; install {program}"
                ));
            }
        }
    }
}

/// Reads the output of `iptables -S`.
pub(super) fn table(family: Family, program: &'static str, listing: &str) -> OtherTable {
    let (rules, dropping) = read(listing);
    let entries = [(Hook::Input, "INPUT"), (Hook::Forward, "FORWARD")].map(|(hook, chain)| Entry {
        hook,
        chain: chain.to_owned(),
        drops: dropping.iter().any(|name| name == chain),
    });
    OtherTable {
        place: Place::Legacy(program),
        family,
        entries: entries.into(),
        rules,
    }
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
    for (index, accept_rule) in edit.add.iter().enumerate() {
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
        command.extend(accept_rule.arguments());
        commands.push(command);
    }
    commands
}

fn run(program: &str, arguments: &[String]) -> Result<String> {
    let failed = |error: io::Error| Error::system("run", program)(error);
    let output = Command::new(find(program).map_err(failed)?)
        .args(["-w", LOCK_WAIT_SECONDS])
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

/// Finds a program of the system, even without `PATH`.
pub(super) fn find(program: &str) -> io::Result<PathBuf> {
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
        let (conditions, outcome) = decode(rule);
        rules.push(Rule {
            chain: chain.to_owned(),
            handle: *length,
            note: note(rule),
            conditions,
            outcome,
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

fn decode(rule: &str) -> (Vec<Condition>, Outcome) {
    // A quoted comment may contain anything.
    let unquoted: Vec<&str> = rule.split('"').step_by(2).collect();
    let unquoted = unquoted.join("text");
    let mut words = unquoted.split(' ').peekable();

    let mut conditions = Vec::new();
    loop {
        let is = words.next_if_eq(&"!").map_or(Is::Same, |_| Is::Other);
        let Some(option) = words.next() else {
            return (conditions, Outcome::Undecided);
        };
        let value = words
            .next_if(|word| !word.starts_with(['-', '!']))
            .unwrap_or_default();
        match option {
            "-j" | "-g" => return (conditions, outcome(value)),
            "-m" | "--comment" => {}
            _ => conditions.push(condition(option, is, value).unwrap_or(Condition::Unknown)),
        }
    }
}

fn condition(option: &str, is: Is, value: &str) -> Option<Condition> {
    Some(match (option, value) {
        ("-i", _) => Condition::InLink(is, value.replace('+', "*")),
        ("-o", _) => Condition::OutLink(is, value.replace('+', "*")),
        ("-s", _) => Condition::Value(Field::Source, is, addresses(value)?),
        ("-d", _) => Condition::Value(Field::Destination, is, addresses(value)?),
        ("-p", "tcp") => Condition::Value(Field::Protocol, is, Ranges::only(TCP)),
        ("-p", "udp") => Condition::Value(Field::Protocol, is, Ranges::only(UDP)),
        ("-p", _) => Condition::Value(Field::Protocol, is, Ranges::default()),
        ("--sport" | "--sports", _) => Condition::Value(Field::SourcePort, is, ports(value)?),
        ("--dport" | "--dports", _) => Condition::Value(Field::Port, is, ports(value)?),
        ("--ctstate" | "--state", _) if value.contains("NEW") != (is == Is::Same) => {
            Condition::Never
        }
        ("--ctstate" | "--state" | "--limit" | "--limit-burst", _) => Condition::Usually,
        _ => return None,
    })
}

fn addresses(subnet: &str) -> Option<Ranges> {
    Some(match subnet.parse().ok()? {
        IpNet::V4(net) => Ranges::between(
            net.network().to_bits().into(),
            net.broadcast().to_bits().into(),
        ),
        IpNet::V6(net) => Ranges::between(net.network().to_bits(), net.broadcast().to_bits()),
    })
}

fn ports(list: &str) -> Option<Ranges> {
    list.split(',')
        .map(|range| {
            let (first, last) = range.split_once(':').unwrap_or((range, range));
            Some((first.parse().ok()?, last.parse().ok()?))
        })
        .collect()
}

fn outcome(target: &str) -> Outcome {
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
    use super::super::{FirewallRequirements, accept_rule};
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
            (2, "", &Outcome::Accepts),
            (3, "mini: from containers", &Outcome::Accepts),
            (4, "", &Outcome::Drops),
            (1, "", &Outcome::Returns),
        ];
        assert_eq!(seen, expected);
    }

    #[test]
    fn numbers_follow_what_is_removed() {
        let requirements = FirewallRequirements {
            endpoints: true,
            ..FirewallRequirements::default()
        };
        let check = |remove: &[u64], before: Option<u64>, expected: &[&str]| {
            let edit = Edit {
                remove: remove.to_vec(),
                before,
                add: accept_rule::wanted(Hook::Forward, Family::Ip, &requirements),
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
