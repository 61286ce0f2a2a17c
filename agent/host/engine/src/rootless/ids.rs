//! The IDs of the user namespace: the user becomes root, and the user's subordinate IDs (subuid(5))
//! become 1, 2, 3 and so on.

use std::process::Command;
use std::{fs, io};

use nix::unistd::{Gid, Uid};
use sys::debug_log::Logged;

use crate::error::{Error, Result};

/// How many IDs to suggest. Images rarely use higher ones.
const USUAL_COUNT: u32 = 65536;
/// The first subordinate ID, as in login.defs(5).
const USUAL_START: u32 = 100_000;

/// The arguments of newuidmap(1) and newgidmap(1): for each range its first ID inside, its first ID
/// outside, and its length.
#[derive(Debug)]
pub(super) struct Mappings {
    users: Vec<[u32; 3]>,
    groups: Vec<[u32; 3]>,
}

impl Mappings {
    /// Reads the ranges of a user.
    pub(super) fn of(uid: Uid, gid: Gid) -> Result<Mappings> {
        let number = uid.to_string();
        let user = sys::name_service::user(uid.as_raw())
            .map_err(Error::io("look up the user", &number))?;
        let name = user.map_or_else(|| number.clone(), |user| user.name);
        let read = |file: &str, own: u32| {
            let text = fs::read_to_string(file).unwrap_or_default();
            mapping(&text, [&name, &number], own).ok_or_else(|| {
                let first = first_unused(&text);
                let range = format!("{first}-{}", first.saturating_add(USUAL_COUNT - 1));
                Error::Environment(format!(
                    "containers without root need subordinate IDs, and {file} has none for {name}: ask root to run \
                     `usermod --add-subuids {range} --add-subgids {range} {name}`"
                ))
            })
        };
        Ok(Mappings {
            users: read("/etc/subuid", uid.as_raw())?,
            groups: read("/etc/subgid", gid.as_raw())?,
        })
    }

    /// Gives them to the user namespace of a process. Only the two setuid programs may do that.
    pub(super) fn apply(&self, pid: u32) -> Result<()> {
        for (program, ranges) in [("newuidmap", &self.users), ("newgidmap", &self.groups)] {
            let output = Command::new(program)
                .arg(pid.to_string())
                .args(ranges.iter().flatten().map(u32::to_string))
                .logged()
                .output();
            let output = output.map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => Error::Environment(format!(
                    "containers without root need {program}: install the package uidmap"
                )),
                _ => Error::io("execute", program)(error),
            })?;
            if !output.status.success() {
                return Err(Error::Environment(format!(
                    "can't map your subordinate IDs ({}): {program} must be setuid root, and this process must be allowed to gain \
                     privileges",
                    String::from_utf8_lossy(&output.stderr).trim()
                )));
            }
        }
        Ok(())
    }
}

/// Maps `own` to 0, and the ranges of the user with these names to the IDs after it. `None` if the
/// user has no ranges.
fn mapping(text: &str, names: [&str; 2], own: u32) -> Option<Vec<[u32; 3]>> {
    let mut mapping = vec![[0, own, 1]];
    let mut next: u32 = 1;
    for (_, first, count) in ranges(text).filter(|(owner, ..)| names.contains(owner)) {
        // A range may be listed under both names, and the kernel refuses overlaps.
        let overlaps = |[_, start, length]: &[u32; 3]| {
            *start < first.saturating_add(count) && first < start.saturating_add(*length)
        };
        if count > 0 && !mapping.iter().any(overlaps) {
            mapping.push([next, first, count]);
            next = next.saturating_add(count);
        }
    }
    (mapping.len() > 1).then_some(mapping)
}

/// The first ID above the ranges of all users.
fn first_unused(text: &str) -> u32 {
    let ends = ranges(text).map(|(_, first, count)| first.saturating_add(count));
    ends.fold(USUAL_START, u32::max)
}

/// The lines `OWNER:FIRST:COUNT`.
fn ranges(text: &str) -> impl Iterator<Item = (&str, u32, u32)> {
    text.lines().filter_map(|line| {
        let (owner, range) = line.trim().split_once(':')?;
        let (first, count) = range.split_once(':')?;
        Some((owner, first.parse().ok()?, count.parse().ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subordinate_ids_follow_root() {
        let check = |text: &str, expected: &[[u32; 3]]| {
            let found = mapping(text, ["ann", "1000"], 1000).unwrap_or_default();
            assert_eq!(found, expected, "{text}");
        };
        check("ann:100000:65536\n", &[[0, 1000, 1], [1, 100_000, 65536]]);
        check(
            "# comment\nbob:100000:10\n1000:200000:10\nann:200000:10\nann:300000:5\n",
            &[[0, 1000, 1], [1, 200_000, 10], [11, 300_000, 5]],
        );
        check("bob:100000:65536\nann:100:0\nann:x:y\n", &[]);
    }

    #[test]
    fn the_suggested_range_is_free() {
        assert_eq!(first_unused(""), 100_000);
        assert_eq!(first_unused("bob:165536:65536\nann:100000:9\n"), 231_072);
    }
}
