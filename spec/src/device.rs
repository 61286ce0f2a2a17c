//! Host devices for containers: by path, or by CDI name.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ParseError;

/// The value of `--device`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum DeviceSpec {
    /// A device given by its path: `/dev/X[:/dev/Y][:rwm]`.
    Path {
        /// The path of the device on the host.
        source: PathBuf,
        /// The path of the device in the container.
        target: PathBuf,
        /// The allowed access, made of the letters `r`, `w` and `m`.
        access: String,
    },
    /// A device given by its CDI name: `vendor.com/class=name`.
    Cdi(CdiDevice),
}

/// A device of the Container Device Interface, which files in /etc/cdi and /var/run/cdi describe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct CdiDevice {
    /// Vendor and class, such as `nvidia.com/gpu`.
    pub kind: String,
    /// The name of the device within its kind, such as `0` or `all`.
    pub name: String,
}

/// `--gpus`, translated to CDI devices as in Docker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gpus(pub Vec<CdiDevice>);

const GPU: &str = "nvidia.com/gpu";
/// More than any machine has.
const MAX_GPUS: u32 = 1024;

impl Gpus {
    /// Replaces the GPUs in a list of devices.
    pub fn replace_in(&self, devices: &mut Vec<String>) {
        devices.retain(|text| !text.parse().is_ok_and(|known: CdiDevice| known.kind == GPU));
        devices.extend(self.0.iter().map(ToString::to_string));
    }
}

impl FromStr for DeviceSpec {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let fail = |why: &str| {
            let example = "/dev/fuse, /dev/sda:/dev/xvda:rwm or nvidia.com/gpu=0";
            ParseError::new("device", text, why, example)
        };
        if !text.starts_with('/') && text.contains('=') {
            return text.parse().map(DeviceSpec::Cdi);
        }
        let parts: Vec<&str> = text.split(':').collect();
        let (source, target, access) = match parts.as_slice() {
            [source] => (*source, *source, "rwm"),
            [source, access] if is_access(access) => (*source, *source, *access),
            [source, target] => (*source, *target, "rwm"),
            [source, target, access] if is_access(access) => (*source, *target, *access),
            [_, _, _] => return Err(fail("the access must consist of r, w and m")),
            _ => return Err(fail("it has too many colons")),
        };
        if !source.starts_with('/') || !target.starts_with('/') {
            return Err(fail("a path is not absolute"));
        }
        Ok(DeviceSpec::Path {
            source: source.into(),
            target: target.into(),
            access: access.to_owned(),
        })
    }
}

impl FromStr for CdiDevice {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let read = text.split_once('=').and_then(|(kind, name)| {
            let (vendor, class) = kind.split_once('/')?;
            let fits = is_name(vendor) && is_name(class) && is_name(name);
            fits.then(|| CdiDevice {
                kind: kind.to_owned(),
                name: name.to_owned(),
            })
        });
        read.ok_or_else(|| {
            let why = "it is not VENDOR/CLASS=NAME";
            ParseError::new("device", text, why, "nvidia.com/gpu=0")
        })
    }
}

impl FromStr for Gpus {
    type Err = ParseError;

    /// `all`, a number, or `device=ID,ID`; in double quotes too, which Docker needs around a list.
    /// `driver=nvidia` and `capabilities=` may be added: a CDI device comes with all that its
    /// driver has.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        let fail = |why: &str| ParseError::new("GPUs", text, why, "all, 2 or device=0,1");
        let bare = &*selection(text);
        let names: Vec<String> = match bare.strip_prefix("device=") {
            Some(names) => names.split(',').map(str::to_owned).collect(),
            None => match bare.strip_prefix("count=").unwrap_or(bare) {
                "all" | "-1" => vec!["all".to_owned()],
                number => match number.parse::<u32>() {
                    Ok(count) if count <= MAX_GPUS => (0..count).map(|n| n.to_string()).collect(),
                    _ => return Err(fail("it is not all, a number or a list of devices")),
                },
            },
        };
        if !names.iter().all(|name| is_name(name)) {
            return Err(fail("a device has no valid name"));
        }
        let device = |name| CdiDevice {
            kind: GPU.to_owned(),
            name,
        };
        Ok(Gpus(names.into_iter().map(device).collect()))
    }
}

/// The part of `--gpus` that selects the devices, without quotes.
fn selection(text: &str) -> String {
    let text = text.replace('"', "");
    let mut is_selection = true;
    let parts = text.split(',').filter(|part| {
        // A part without a key continues the list before it.
        if part.contains('=') {
            is_selection = *part != "driver=nvidia" && !part.starts_with("capabilities=");
        }
        is_selection
    });
    parts.collect::<Vec<_>>().join(",")
}

impl fmt::Display for CdiDevice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.kind, self.name)
    }
}

impl From<CdiDevice> for String {
    fn from(device: CdiDevice) -> String {
        device.to_string()
    }
}

impl TryFrom<String> for CdiDevice {
    type Error = ParseError;

    fn try_from(text: String) -> Result<Self, ParseError> {
        text.parse()
    }
}

fn is_access(text: &str) -> bool {
    !text.is_empty() && text.len() <= 3 && text.bytes().all(|b| b"rwm".contains(&b))
}

/// Letters and digits, with `_`, `-`, `.` and `:` between them.
fn is_name(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|c| is_plain(c) || "_-.:".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn devices_are_read() {
        fn check(text: &str, expected: Option<&str>) {
            let read = text.parse::<DeviceSpec>().ok();
            let shown = read.as_ref().map(|device| match device {
                DeviceSpec::Path {
                    source,
                    target,
                    access,
                } => format!("{} {} {access}", source.display(), target.display()),
                DeviceSpec::Cdi(device) => format!("CDI {} {}", device.kind, device.name),
            });
            assert_eq!(shown.as_deref(), expected, "{text:?}");
            if let Some(device) = read {
                let written = serde_json::to_string(&device).unwrap();
                let again: DeviceSpec = serde_json::from_str(&written).unwrap();
                assert_eq!(again, device, "{written}");
            }
        }
        check("/dev/fuse", Some("/dev/fuse /dev/fuse rwm"));
        check("/dev/fuse:r", Some("/dev/fuse /dev/fuse r"));
        check("/dev/sda:/dev/xvda", Some("/dev/sda /dev/xvda rwm"));
        check("/dev/sda:/dev/xvda:rw", Some("/dev/sda /dev/xvda rw"));
        check("nvidia.com/gpu=all", Some("CDI nvidia.com/gpu all"));
        check("a.b/c=GPU-1f:0", Some("CDI a.b/c GPU-1f:0"));
        check("fuse", None);
        check("/dev/sda:xvda", None);
        check("/dev/sda:/dev/xvda:rx", None);
        check("/a:/b:r:w", None);
        check("gpu=0", None);
        check("nvidia.com/gpu=", None);
        check("a/b/c=d", None);
        check("", None);
    }

    #[test]
    fn gpus_are_devices_of_one_vendor() {
        fn check(text: &str, expected: Option<&str>) {
            let read = text.parse::<Gpus>().ok();
            let names = read.map(|gpus| {
                let names = gpus.0.into_iter().map(String::from);
                names.collect::<Vec<_>>().join(" ")
            });
            assert_eq!(names.as_deref(), expected, "{text:?}");
        }
        check("all", Some("nvidia.com/gpu=all"));
        check("2", Some("nvidia.com/gpu=0 nvidia.com/gpu=1"));
        check("0", Some(""));
        check("device=1", Some("nvidia.com/gpu=1"));
        check(
            "\"device=0,GPU-5\"",
            Some("nvidia.com/gpu=0 nvidia.com/gpu=GPU-5"),
        );
        check("all,capabilities=utility", Some("nvidia.com/gpu=all"));
        check(
            "driver=nvidia,\"capabilities=compute,utility\",\"device=0,2\"",
            Some("nvidia.com/gpu=0 nvidia.com/gpu=2"),
        );
        check("all,driver=other", None);
        check("some", None);
        check("device=", None);
        check("-2", None);
        let mut devices = ["/dev/fuse", "nvidia.com/gpu=3"]
            .map(str::to_owned)
            .to_vec();
        "1".parse::<Gpus>().unwrap().replace_in(&mut devices);
        assert_eq!(devices, ["/dev/fuse", "nvidia.com/gpu=0"]);
    }
}
