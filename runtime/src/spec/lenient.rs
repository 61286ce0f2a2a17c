//! Reads JSON that callers may send, but that the types of the `oci-spec` crate refuse: names that
//! are newer than the crate, and fields that other runtimes don't require.

use oci_spec::runtime::{Arch, Capability, Process, Spec};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::logging;

/// Parses a `config.json`.
pub(super) fn config(text: &[u8]) -> serde_json::Result<Spec> {
    parse(text, |config| {
        if let Some(process) = config.get_mut("process") {
            repair_process(process);
        }
        // A filter only has to cover the architectures that this machine executes, and those are
        // known.
        if let Some(Value::Array(names)) = config.pointer_mut("/linux/seccomp/architectures") {
            names.retain(|name| {
                let is_name = name
                    .as_str()
                    .is_some_and(|name| name.starts_with("SCMP_ARCH_"));
                !is_name || Arch::deserialize(name).is_ok()
            });
        }
    })
}

/// Parses the process of an `exec`.
pub(super) fn process(text: &[u8]) -> serde_json::Result<Process> {
    parse(text, repair_process)
}

/// Most texts need no repair, and are parsed only once.
fn parse<T: DeserializeOwned>(text: &[u8], repair: fn(&mut Value)) -> serde_json::Result<T> {
    serde_json::from_slice(text).or_else(|error| {
        let original: Value = serde_json::from_slice(text)?;
        let mut repaired = original.clone();
        repair(&mut repaired);
        if repaired == original {
            return Err(error);
        }
        // `from_value` would compile a second parser for all these types, which is a tenth of the
        // program.
        serde_json::from_slice(&serde_json::to_vec(&repaired)?).map_err(without_position)
    })
}

/// A position in the repaired text would mislead.
fn without_position(error: serde_json::Error) -> serde_json::Error {
    let text = error.to_string();
    serde::de::Error::custom(
        text.rsplit_once(" at line ")
            .map_or(text.as_str(), |(what, _)| what),
    )
}

fn repair_process(process: &mut Value) {
    let Some(fields) = process.as_object_mut() else {
        return;
    };
    if fields.get("user").is_none_or(Value::is_null) {
        fields.insert("user".to_owned(), json!({}));
    }
    if let Some(Value::Object(sets)) = fields.get_mut("capabilities") {
        let mut unknown = std::collections::BTreeSet::new();
        for names in sets.values_mut().filter_map(Value::as_array_mut) {
            let is_unknown =
                |name: &mut Value| name.is_string() && Capability::deserialize(&*name).is_err();
            unknown.extend(
                names
                    .extract_if(.., is_unknown)
                    .map(|name| name.to_string()),
            );
        }
        for name in unknown {
            logging::warn(&format!("unknown capability {name} is ignored"));
        }
    }
    if let Some(Value::Object(lists)) = fields.get_mut("execCPUAffinity") {
        lists.retain(|_, list| list != "");
    }
    if let Some(Value::Array(flags)) = process.pointer_mut("/scheduler/flags") {
        for flag in flags {
            // The crate spells these two differently than the specification.
            match flag.as_str() {
                Some("SCHED_FLAG_RESET_ON_FORK") => *flag = json!("SCHED_RESET_ON_FORK"),
                Some("SCHED_FLAG_DL_OVERRUN") => *flag = json!("SCHED_FLAG_D_L_OVERRUN"),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_names_and_missing_fields_are_accepted() {
        let text = json!({
            "process": {
                "cwd": "/",
                "capabilities": {"bounding": ["CAP_FUTURE", "CAP_KILL"]},
                "execCPUAffinity": {"initial": "", "final": "1"},
                "scheduler": {"policy": "SCHED_OTHER", "flags": ["SCHED_FLAG_RESET_ON_FORK", "SCHED_FLAG_DL_OVERRUN"]},
            },
            "linux": {"seccomp": {"defaultAction": "SCMP_ACT_ALLOW", "architectures": ["SCMP_ARCH_FUTURE", "SCMP_ARCH_X86"]}},
        });
        let read = json!(config(text.to_string().as_bytes()).unwrap());
        assert_eq!(
            read["process"]["capabilities"]["bounding"],
            json!(["CAP_KILL"])
        );
        assert_eq!(read["process"]["user"]["uid"], 0);
        assert_eq!(
            read["linux"]["seccomp"]["architectures"],
            json!(["SCMP_ARCH_X86"])
        );
    }

    #[test]
    fn other_errors_keep_their_position() {
        let error = process(b"{\"user\": {},\n\"cwd\": 7}").unwrap_err();
        assert_eq!(error.line(), 2);
    }
}
