//! Devices that their vendors describe in files: the Container Device Interface. Such a file says
//! what a container needs to use a device: device nodes, libraries of the driver, variables, and
//! programs that run before it starts.

mod yaml;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use oci_spec::runtime::{Hook, Hooks, Mount, Spec};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use spec::device::{CdiDevice, DeviceSpec};
use spec::environment;
use sys::files::names;

use crate::error::{Error, Result};
use crate::isolation::devices;
use crate::oci::devices::Device;

/// Directories of CDI files. Files in the first one take precedence.
const DIRECTORIES: [&str; 2] = ["/var/run/cdi", "/etc/cdi"];
const HOOKS: [&str; 6] = [
    "prestart",
    "createRuntime",
    "createContainer",
    "startContainer",
    "poststart",
    "poststop",
];

/// What a container needs for its CDI devices. Fails if no file describes one of them.
pub(crate) fn edits(devices: &[DeviceSpec]) -> Result<Edits> {
    let named = devices.iter().filter_map(|device| match device {
        DeviceSpec::Cdi(device) => Some(device),
        DeviceSpec::Path { .. } => None,
    });
    let named: Vec<&CdiDevice> = named.collect();
    if named.is_empty() {
        Ok(Edits::default())
    } else {
        combine(&named, files(&DIRECTORIES.map(Path::new))?)
    }
}

/// The changes of a container's configuration that a file asks for.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Edits {
    env: Vec<String>,
    device_nodes: Vec<DeviceNode>,
    mounts: Vec<CdiMount>,
    hooks: Vec<CdiHook>,
    #[serde(alias = "additionalGIDs")]
    additional_gids: Vec<u32>,
    net_devices: Vec<Value>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeviceNode {
    path: PathBuf,
    host_path: Option<PathBuf>,
    #[serde(rename = "type")]
    kind: Option<String>,
    major: Option<u32>,
    minor: Option<u32>,
    file_mode: Option<u32>,
    permissions: Option<String>,
    uid: Option<u32>,
    gid: Option<u32>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CdiMount {
    host_path: PathBuf,
    container_path: PathBuf,
    #[serde(rename = "type")]
    kind: Option<String>,
    #[serde(default)]
    options: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CdiHook {
    hook_name: String,
    #[serde(flatten)]
    hook: Hook,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct File {
    kind: String,
    devices: Vec<CdiEntry>,
    #[serde(default)]
    container_edits: Edits,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CdiEntry {
    #[serde(deserialize_with = "text")]
    name: String,
    #[serde(default)]
    container_edits: Edits,
}

/// A name without quotes may look like a number.
fn text<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    Ok(match Value::deserialize(from)? {
        Value::String(text) => text,
        other => other.to_string(),
    })
}

/// The files that were read, and an error for each one that could not be.
type Found = (Vec<File>, Vec<String>);

fn files(directories: &[&Path]) -> Result<Found> {
    let mut files = Vec::new();
    let mut damaged = Vec::new();
    for directory in directories {
        let names = names(directory).map_err(Error::io("read", directory))?;
        for path in names.iter().map(|name| directory.join(name)) {
            let extension = path.extension().and_then(|extension| extension.to_str());
            let is_json = match extension {
                Some("json") => true,
                Some("yaml" | "yml") => false,
                _ => continue,
            };
            let text = fs::read_to_string(&path).map_err(|error| error.to_string());
            let value = text.and_then(|text| {
                if is_json {
                    serde_json::from_str(&text).map_err(|error| error.to_string())
                } else {
                    yaml::read(&text).map_err(|error| error.to_string())
                }
            });
            let file = value
                .and_then(|value| serde_json::from_value(value).map_err(|error| error.to_string()));
            match file {
                Ok(file) => files.push(file),
                Err(why) => damaged.push(format!("{}: {why}", path.display())),
            }
        }
    }
    Ok((files, damaged))
}

fn combine(devices: &[&CdiDevice], (files, damaged): Found) -> Result<Edits> {
    let mut all = Edits::default();
    let mut used = Vec::new();
    for device in devices {
        let found = of_kind(&files, &device.kind).find_map(|(at, file)| {
            let mut described = file.devices.iter();
            Some((at, file, described.find(|known| known.name == device.name)?))
        });
        let Some((at, file, described)) = found else {
            let known: Vec<&str> = of_kind(&files, &device.kind)
                .flat_map(|(_, file)| &file.devices)
                .map(|known| known.name.as_str())
                .collect();
            return Err(unknown(device, &known, &damaged));
        };
        if !used.contains(&at) {
            used.push(at);
            all.add(&file.container_edits);
        }
        all.add(&described.container_edits);
    }
    if !all.net_devices.is_empty() {
        return Err(Error::Environment(
            "a device needs a network interface of the host (netDevices), which is not supported"
                .to_owned(),
        ));
    }
    Ok(all)
}

fn of_kind<'a>(files: &'a [File], kind: &'a str) -> impl Iterator<Item = (usize, &'a File)> {
    let numbered = files.iter().enumerate();
    numbered.filter(move |(_, file)| file.kind == kind)
}

fn unknown(device: &CdiDevice, known: &[&str], damaged: &[String]) -> Error {
    let mut why = match (known.is_empty(), device.kind.as_str()) {
        (false, kind) => format!("{kind} has only {}", known.join(", ")),
        (true, "nvidia.com/gpu") => "no file in /etc/cdi or /var/run/cdi describes the GPUs of this host; create one with `nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml`".to_owned(),
        (true, kind) => format!("no file in /etc/cdi or /var/run/cdi describes {kind}; the vendor's tools create it"),
    };
    if !damaged.is_empty() {
        why += &format!(" (can't read {})", damaged.join("; "));
    }
    Error::Environment(format!("no such device: {device}; {why}"))
}

impl Edits {
    fn add(&mut self, other: &Edits) {
        self.env.extend_from_slice(&other.env);
        self.device_nodes.extend_from_slice(&other.device_nodes);
        self.mounts.extend_from_slice(&other.mounts);
        self.hooks.extend_from_slice(&other.hooks);
        self.additional_gids
            .extend_from_slice(&other.additional_gids);
        self.net_devices.extend_from_slice(&other.net_devices);
    }

    /// The device nodes, as this host has them.
    pub(crate) fn devices(&self) -> Result<Vec<Device>> {
        self.device_nodes.iter().map(DeviceNode::device).collect()
    }

    /// Applies the changes to an OCI configuration. Device nodes are added separately.
    pub(crate) fn apply(self, config: &mut Spec) -> Result<()> {
        let mut process = config.process().clone().unwrap_or_default();
        let mut env = process.env().clone().unwrap_or_default();
        for entry in self.env {
            environment::set(&mut env, entry);
        }
        process.set_env(Some(env));
        let mut user = process.user().clone();
        let mut groups = user.additional_gids().clone().unwrap_or_default();
        for group in self.additional_gids {
            // Some files use 0 for "no group".
            if group != 0 && !groups.contains(&group) {
                groups.push(group);
            }
        }
        user.set_additional_gids(Some(groups));
        process.set_user(user);
        config.set_process(Some(process));

        let mut mounts = config.mounts().clone().unwrap_or_default();
        for mount in self.mounts {
            mounts.retain(|known| *known.destination() != mount.container_path);
            mounts.push(mount.into_oci());
        }
        config.set_mounts(Some(mounts));

        let mut hooks: BTreeMap<String, Vec<Hook>> = BTreeMap::new();
        for CdiHook { hook_name, hook } in self.hooks {
            if !HOOKS.contains(&hook_name.as_str()) {
                return Err(Error::Environment(format!(
                    "a device needs the hook {hook_name}, which is not one of {}",
                    HOOKS.join(", ")
                )));
            }
            hooks.entry(hook_name).or_default().push(hook);
        }
        if !hooks.is_empty() {
            let hooks = serde_json::to_value(hooks).and_then(serde_json::from_value::<Hooks>);
            config.set_hooks(Some(
                hooks.map_err(|error| Error::Invalid(error.to_string()))?,
            ));
        }
        Ok(())
    }
}

impl DeviceNode {
    fn device(&self) -> Result<Device> {
        let access = match self.permissions.as_deref() {
            None | Some("") => "rwm",
            // Making a node is allowed anyway.
            Some("none") => "m",
            Some(access) => access,
        };
        let mut device = match (self.kind.as_deref(), self.major) {
            (Some(kind @ ("b" | "c" | "u")), Some(major)) => Device {
                path: self.path.clone(),
                block: kind == "b",
                major,
                minor: self.minor.unwrap_or(0),
                mode: 0o666,
                uid: 0,
                gid: 0,
                access: access.to_owned(),
            },
            _ => {
                let source = self.host_path.as_ref().unwrap_or(&self.path);
                devices::one_device(source, self.path.clone(), access)?
            }
        };
        device.mode = self.file_mode.map_or(device.mode, |mode| mode & 0o7777);
        device.uid = self.uid.unwrap_or(device.uid);
        device.gid = self.gid.unwrap_or(device.gid);
        Ok(device)
    }
}

impl CdiMount {
    fn into_oci(self) -> Mount {
        let kind = self.kind.filter(|kind| !kind.is_empty());
        let mut mount = Mount::default();
        mount.set_destination(self.container_path);
        mount.set_source(Some(self.host_path));
        mount.set_typ(Some(kind.unwrap_or_else(|| "bind".to_owned())));
        mount.set_options(Some(self.options));
        mount
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GPUS: &str = r#"
cdiVersion: 0.5.0
kind: nvidia.com/gpu
containerEdits:
  env: [NVIDIA_VISIBLE_DEVICES=void]
  additionalGids: [0, 44]
  hooks:
  - {hookName: createContainer, path: /usr/bin/nvidia-cdi-hook, args: [nvidia-cdi-hook, update-ldcache], timeout: 5}
  mounts:
  - {hostPath: /usr/lib/libcuda.so.1, containerPath: /usr/lib/libcuda.so.1, options: [ro, bind]}
devices:
- name: 0
  containerEdits:
    deviceNodes:
    - {path: /dev/nvidia0, hostPath: /dev/null, permissions: rw, gid: 44}
- name: all
  containerEdits:
    deviceNodes:
    - {path: /dev/nvidia0, type: c, major: 195, fileMode: 0600}
"#;

    fn found(names: &[&str], files: Found) -> Result<Edits> {
        let devices: Vec<CdiDevice> = names.iter().map(|name| name.parse().unwrap()).collect();
        combine(&devices.iter().collect::<Vec<_>>(), files)
    }

    fn of(directory: &Path) -> Found {
        files(&[&directory.join("missing"), directory]).unwrap()
    }

    #[test]
    fn devices_change_the_configuration() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("nvidia.yaml"), GPUS).unwrap();
        let names = ["nvidia.com/gpu=0", "nvidia.com/gpu=all"];
        let edits = found(&names, of(directory.path())).unwrap();
        let devices = edits.devices().unwrap();
        let shown: Vec<_> = devices
            .iter()
            .map(|of| (of.major, of.minor, of.gid, of.access.as_str()))
            .collect();
        assert_eq!(shown, [(1, 3, 44, "rw"), (195, 0, 0, "rwm")]);
        assert_eq!(devices[1].mode, 0o600);

        let mut config = Spec::default();
        edits.apply(&mut config).unwrap();
        let process = config.process().as_ref().unwrap();
        let env = process.env().clone().unwrap();
        assert!(env.contains(&"NVIDIA_VISIBLE_DEVICES=void".to_owned()));
        assert_eq!(process.user().additional_gids().as_deref(), Some(&[44][..]));
        let mounts = config.mounts().as_ref().unwrap();
        let library = Path::new("/usr/lib/libcuda.so.1");
        let is_library = |mount: &&Mount| mount.destination() == library;
        assert_eq!(mounts.iter().filter(is_library).count(), 1);
        let hooks = config.hooks().as_ref().unwrap();
        let hooks = hooks.create_container().as_ref().unwrap();
        assert_eq!((hooks.len(), hooks[0].timeout()), (1, Some(5)));
    }

    #[test]
    fn a_device_without_a_specification_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let check = |name: &str, expected: &[&str]| {
            let error = found(&[name], of(directory.path()))
                .unwrap_err()
                .to_string();
            for part in expected {
                assert!(error.contains(part), "{error}");
            }
        };
        check("nvidia.com/gpu=all", &["nvidia-ctk cdi generate"]);
        check("a.b/c=d", &["describes a.b/c"]);
        fs::write(directory.path().join("nvidia.yaml"), GPUS).unwrap();
        fs::write(directory.path().join("broken.json"), "{").unwrap();
        fs::write(directory.path().join("notes.txt"), "{").unwrap();
        check("nvidia.com/gpu=7", &["has only 0, all", "broken.json"]);
    }
}
