//! Changes the runtime and the permanent settings of firewalld, and records what was added.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{fs, io};

use sys::debug_log::Logged;
use sys::files::{self, Durable, if_there};

use super::{Setting, Settings, Update, ZONE};
use crate::error::{Error, Result};
use crate::firewall::legacy::find;

/// Has a line `ZONE OPTION` for each of our settings. The packages undo them when they are purged.
const RECORD: &str = "/etc/firewalld/added-by-mini";
const PROGRAM: &str = "firewall-cmd";

// The exit codes of firewall-cmd(1).
const UNKNOWN_OPTION: i32 = 2;
const ZONE_CONFLICT: i32 = 18;
const UNKNOWN_INTERFACE: i32 = 17;
const NAME_CONFLICT: i32 = 26;
const INVALID_ZONE: i32 = 112;

/// Reads the settings that we have added.
pub(in crate::firewall) fn read_record() -> Result<Settings> {
    let text = if_there(fs::read_to_string(RECORD)).map_err(Error::system("read", RECORD))?;
    let lines = text.iter().flat_map(|text| text.lines());
    Ok(lines
        .filter_map(|line| line.split_once(' '))
        .map(|(zone, option)| Setting {
            zone: zone.to_owned(),
            option: option.to_owned(),
        })
        .collect())
}

fn write_record(settings: &Settings) -> Result<()> {
    let lines: Vec<String> = settings
        .iter()
        .map(|setting| format!("{} {}\n", setting.zone, setting.option))
        .collect();
    files::replace(Path::new(RECORD), lines.concat().as_bytes(), Durable::Yes)
        .map_err(Error::system("write", RECORD))
}

/// Creates our zone, and loads it unless a reload would change anything else.
pub(in crate::firewall) fn create_zone() -> Result<()> {
    let may_reload = is_all_permanent()?;

    let zone = format!("--zone={ZONE}");
    run(
        &["--permanent", &format!("--new-zone={ZONE}")],
        &[NAME_CONFLICT],
    )?;
    run(&["--permanent", &zone, "--set-target=ACCEPT"], &[])?;
    // Zones have priorities since version 2.
    run(
        &["--permanent", &zone, "--set-ingress-priority=-30000"],
        &[UNKNOWN_OPTION],
    )?;
    // A name can be in only one zone, and the stand-in has `mini+`.
    run(
        &[
            "--permanent",
            &zone,
            "--add-interface=mini0",
            "--add-interface=mini-+",
        ],
        &[],
    )?;

    let mut added = read_record()?;
    added.insert(Setting::own_zone());
    write_record(&added)?;
    if may_reload {
        run(&["--reload"], &[])?;
    }
    Ok(())
}

/// Returns whether the runtime settings are known to be the same as the permanent ones.
fn is_all_permanent() -> Result<bool> {
    for listing in ["--list-all-zones", "--list-all-policies"] {
        if essence(&run(&[listing], &[])?) != essence(&run(&["--permanent", listing], &[])?) {
            return Ok(false);
        }
    }
    for listing in [&["--get-ipsets"][..], &["--direct", "--get-all-rules"]] {
        if !run(listing, &[])?.trim().is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the lines of a listing without remarks such as `(active)`, and without the interfaces
/// of the default zone, which belong to it anyway.
fn essence(listing: &str) -> Vec<&str> {
    let mut is_default = false;
    let mut lines = Vec::new();
    for line in listing.lines() {
        if !line.starts_with(char::is_whitespace) {
            is_default = line.contains("(default");
            lines.extend(line.split(' ').next());
        } else if !(is_default && line.trim_start().starts_with("interfaces:")) {
            lines.push(line);
        }
    }
    lines
}

/// Removes and adds settings. A setting is on record for as long as it may exist, and the runtime
/// one is added last, so that an interrupted update is found again.
pub(in crate::firewall) fn carry_out(update: &Update) -> Result<()> {
    let gone = [INVALID_ZONE, UNKNOWN_INTERFACE, ZONE_CONFLICT];
    for arguments in commands("remove", &update.remove) {
        run(&arguments, &gone)?;
        run(&permanent(&arguments), &gone)?;
    }

    write_record(&(&(&read_record()? - &update.remove) | &update.add))?;
    for arguments in commands("add", &update.add) {
        run(&permanent(&arguments), &[INVALID_ZONE])?;
        run(&arguments, &[])?;
    }
    Ok(())
}

/// Returns the arguments of one command for each zone and kind of option.
fn commands(verb: &str, settings: &Settings) -> Vec<Vec<String>> {
    let mut commands = BTreeMap::new();
    for Setting { zone, option } in settings {
        commands
            .entry((zone, option.split('=').next()))
            .or_insert_with(|| vec![format!("--zone={zone}")])
            .push(format!("--{verb}-{option}"));
    }
    commands.into_values().collect()
}

fn permanent(arguments: &[String]) -> Vec<String> {
    [&["--permanent".to_owned()], arguments].concat()
}

/// Runs the program and returns its output. The `harmless` exit codes count as a success.
fn run(arguments: &[impl AsRef<std::ffi::OsStr>], harmless: &[i32]) -> Result<String> {
    let failed = |error: io::Error| Error::system("run", PROGRAM)(error);
    let output = Command::new(find(PROGRAM).map_err(failed)?)
        .args(arguments)
        .stdin(Stdio::null())
        .logged()
        .output()
        .map_err(failed)?;

    if output
        .status
        .code()
        .is_some_and(|code| code == 0 || harmless.contains(&code))
    {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(failed(io::Error::other(message.trim().to_owned())))
}
