//! Decrypts files of [SOPS](https://getsops.io) by running `sops`, which finds the keys.
//!
//! SOPS chooses the format of a file by its name. Here the content decides, so that a file can have
//! any name. The plain text only passes through pipes.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sys::debug_log::Logged;

/// The plain texts by the encrypted ones. A command reads its files several times, and a key may
/// ask for a passphrase or a touch.
static DECRYPTED: Mutex<BTreeMap<Vec<u8>, Vec<u8>>> = Mutex::new(BTreeMap::new());

/// How each encrypted value begins.
const VALUE_PREFIX: &str = "ENC[AES256_GCM,data:";
/// Some editors put this at the beginning of a file.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

const ADVICE_FOR_USER: &str = "check that this user has one of the file's keys";
pub(crate) const ADVICE_FOR_FOLLOWER: &str =
    "add the key of `minictl follow ls --format '{{.PublicKey}}'` to its recipients";

/// Whose keys decrypt a file.
#[derive(Clone, Copy, Debug)]
pub enum Keys<'a> {
    /// Those of the person who has typed the command.
    OfUser,
    /// That of a stack's follower, which only the parent of this process has.
    OfStack(&'a dyn KeyHolder),
}

/// A process with a key that this one must not see.
pub trait KeyHolder: Debug + Send + Sync {
    /// Returns the plain text of a file, or why it is not known.
    fn decrypt(&self, format: Format, content: &[u8]) -> Result<Vec<u8>, String>;
}

/// The formats of encrypted files.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Format {
    /// Any file, as one value in JSON.
    Binary,
    /// Lines of `NAME=VALUE`.
    Dotenv,
    /// Sections with such lines.
    Ini,
    /// JSON whose values are encrypted.
    Json,
    /// YAML whose values are encrypted.
    Yaml,
}

impl Format {
    /// Returns the arguments with which `sops` decrypts its standard input.
    pub(crate) fn arguments(self) -> [&'static str; 6] {
        let name = self.name();
        [
            "--decrypt",
            "--input-type",
            name,
            "--output-type",
            name,
            "/dev/stdin",
        ]
    }

    fn name(self) -> &'static str {
        match self {
            Format::Binary => "binary",
            Format::Dotenv => "dotenv",
            Format::Ini => "ini",
            Format::Json => "json",
            Format::Yaml => "yaml",
        }
    }
}

/// Returns the plain text of a file with this content; `None` if it is not encrypted.
pub fn decrypt(path: &Path, content: &[u8], keys: Keys<'_>) -> io::Result<Option<Vec<u8>>> {
    let failure = |why| io::Error::other(format!("it is encrypted with SOPS, and {why}"));
    let content = content.strip_prefix(BYTE_ORDER_MARK).unwrap_or(content);
    let Some(format) = format(path, content) else {
        if looks_encrypted(content) {
            return Err(failure(
                "has lost its metadata; encrypt it again".to_owned(),
            ));
        }
        return Ok(None);
    };

    let mut known = DECRYPTED.lock().unwrap_or_else(PoisonError::into_inner);
    if !known.contains_key(content) {
        let plain = match keys {
            Keys::OfUser => plain_text(run(format, content), ADVICE_FOR_USER),
            Keys::OfStack(parent) => parent.decrypt(format, content),
        };
        known.insert(content.to_vec(), plain.map_err(failure)?);
    }
    Ok(known.get(content).cloned())
}

/// Whether a file has a value that SOPS has encrypted.
pub(crate) fn looks_encrypted(content: &[u8]) -> bool {
    str::from_utf8(content).is_ok_and(|text| text.contains(VALUE_PREFIX))
}

/// Returns whether SOPS has written a file. A text that only quotes such a value is none.
pub(crate) fn is_encrypted(path: &Path, content: &[u8]) -> bool {
    format(path, content).is_some()
}

/// Returns the format of an encrypted file. Each format has the file's message authentication code
/// in a place of its own.
fn format(path: &Path, content: &[u8]) -> Option<Format> {
    let text = str::from_utf8(content).ok()?;
    if !text.contains("ENC[") {
        return None;
    }

    if let Ok(Value::Object(document)) = serde_json::from_str(text) {
        document.get("sops")?.get("mac")?;
        // Any other content is encrypted as one value with the name `data`.
        let is_wrapped = document.len() == 2
            && document.get("data").is_some_and(Value::is_string)
            && path.extension().is_none_or(|extension| extension != "json");
        return Some(if is_wrapped {
            Format::Binary
        } else {
            Format::Json
        });
    }

    let has_mac_after = |heading: &str, separator: char| {
        let mut section = text.lines().skip_while(|line| line.trim_end() != heading);
        section.any(|line| is_mac(line, "mac", separator))
    };
    if text.lines().any(|line| is_mac(line, "sops_mac", '=')) {
        Some(Format::Dotenv)
    } else if has_mac_after("sops:", ':') {
        Some(Format::Yaml)
    } else if has_mac_after("[sops]", '=') {
        Some(Format::Ini)
    } else {
        None
    }
}

fn is_mac(line: &str, name: &str, separator: char) -> bool {
    line.split_once(separator)
        .is_some_and(|(key, value)| key.trim() == name && value.trim().starts_with("ENC["))
}

fn run(format: Format, content: &[u8]) -> io::Result<Output> {
    let mut command = Command::new("sops");
    command
        .args(format.arguments())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    #[cfg(target_os = "linux")]
    sys::user_namespace::start_as_ordinary_user(&mut command);

    let mut child = command.logged().spawn()?;
    let mut input = child.stdin.take().expect("its input is a pipe");
    thread::scope(|scope| {
        // If it ends without reading everything, its status says why.
        scope.spawn(move || input.write_all(content));
        sys::program::finish(child)
    })
}

/// Returns what `sops` has printed. An error completes the sentence "it is encrypted with SOPS,
/// and", with `advice` if a key may be missing.
pub(crate) fn plain_text(output: io::Result<Output>, advice: &str) -> Result<Vec<u8>, String> {
    let output = output.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            "`sops` is not in the PATH; install it from https://github.com/getsops/sops/releases"
                .to_owned()
        }
        _ => format!("`sops` has failed: {error}"),
    })?;
    if output.status.success() {
        return Ok(output.stdout);
    }

    let complaint = String::from_utf8_lossy(&output.stderr);
    let first_line = complaint.trim().lines().next().unwrap_or_default();
    Err(format!(
        "`sops` can't decrypt it: {}; {advice}",
        first_line.trim_end_matches('.')
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encrypted_values_without_metadata_are_refused() {
        let content = br#"{"password": "ENC[AES256_GCM,data:AA==]"}"#;
        assert!(decrypt(Path::new("secret"), content, Keys::OfUser).is_err());
    }

    #[test]
    fn the_content_decides_the_format() {
        let wrapped = r#"{"data": "ENC[a]", "sops": {"mac": "ENC[b]"}}"#;
        for (name, content, expected) in [
            ("a.yaml", "A=ENC[a]\nsops_mac=ENC[b]\n", Some("dotenv")),
            (".env", "a: ENC[a]\nsops:\n    mac: ENC[b]\n", Some("yaml")),
            ("a", "[x]\na = ENC[a]\n[sops]\nmac    = ENC[b]", Some("ini")),
            ("a", r#"{"a": 1, "sops": {"mac": "ENC[b]"}}"#, Some("json")),
            (".env.production", wrapped, Some("binary")),
            ("a.json", wrapped, Some("json")),
            (".env", "A=1\n# sops_mac=ENC[b]\n", None),
            ("a.yaml", "mac: ENC[b]\n", None),
            ("a.json", r#"{"sops": "ENC[b]"}"#, None),
        ] {
            let found = format(Path::new(name), content.as_bytes());
            assert_eq!(found.map(Format::name), expected, "{name}: {content}");
        }
    }
}
