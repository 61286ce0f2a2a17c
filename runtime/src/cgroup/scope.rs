//! Systemd scopes: cgroups that systemd delegates to a container (the "systemd driver").
//!
//! Systemd creates a scope for a process, and removes it when the last process has ended. The
//! container has its own directory in the scope, which systemd does not change (`Delegate=`,
//! systemd.resource-control(5)). Limits are written there, as on other hosts.

use std::fs;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use super::error::CgroupError;
use super::files;
use super::layout::Layout;

/// A `cgroupsPath` for systemd: `SLICE:PREFIX:NAME`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unit {
    slice: String,
    name: String,
}

impl Unit {
    /// Parses `machine.slice:libpod:1f2e`; `None` for a path.
    pub(super) fn parse(path: &str) -> Option<Unit> {
        let parts: Vec<&str> = path.split(':').collect();
        let [slice, prefix, name] = parts[..] else {
            return None;
        };
        if path.contains('/') || name.is_empty() {
            return None;
        }
        let slice = if slice.is_empty() {
            "system.slice"
        } else {
            slice
        };
        let dash = if prefix.is_empty() { "" } else { "-" };
        Some(Unit {
            slice: slice.to_owned(),
            name: format!("{prefix}{dash}{name}.scope"),
        })
    }

    /// The equivalent directory without systemd.
    pub(super) fn path(&self) -> String {
        format!("{}/{}", self.slice, self.name)
    }
}

/// A scope without a container. A helper process keeps it until this is dropped.
#[derive(Debug)]
pub(crate) struct Scope {
    holder: Child,
    /// The holder's own directory, because a v2 cgroup can't have both processes and subdirectories
    /// with controllers.
    aside: Option<PathBuf>,
    container: String,
}

impl Scope {
    /// Asks systemd for a scope.
    ///
    /// # Errors
    /// [`crate::ErrorKind::InvalidSpec`] unless the path is `SLICE:PREFIX:NAME`;
    /// [`crate::ErrorKind::Unsupported`] with systemd's words when it makes none.
    pub(crate) fn start(cgroups_path: &str) -> crate::Result<Scope> {
        let unit = Unit::parse(cgroups_path).ok_or_else(|| CgroupError::Path {
            path: cgroups_path.to_owned(),
            reason: "with --systemd-cgroup it is SLICE:PREFIX:NAME, such as system.slice:mini:c1",
        })?;
        let refused = |reason: String| CgroupError::Scope {
            unit: unit.name.clone(),
            reason,
        };
        // systemd-run executes the program when it is in the scope.
        let mut command = Command::new("systemd-run");
        if !nix::unistd::geteuid().is_root() {
            command.arg("--user");
        }
        command
            .args(["--scope", "--quiet", "--collect"])
            .arg(format!("--unit={}", unit.name))
            .arg(format!("--slice={}", unit.slice))
            // Engines stop their containers themselves at shutdown, and only the container's own
            // limits should apply.
            .args([
                "--property=DefaultDependencies=no",
                "--property=Delegate=yes",
            ])
            .args(["--property=TasksMax=infinity", "cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let holder = command
            .spawn()
            .map_err(|error| refused(format!("can't execute systemd-run: {error}")))?;
        let mut scope = Scope {
            holder,
            aside: None,
            container: String::new(),
        };
        if !scope.is_alive() {
            return Err(refused(scope.read_error()).into());
        }
        let pid = scope.holder.id();
        let file = PathBuf::from(format!("/proc/{pid}/cgroup"));
        let text = fs::read_to_string(&file).map_err(CgroupError::io("read", &file))?;
        let path =
            scope_of(&text).ok_or_else(|| refused("it is not in any hierarchy".to_owned()))?;
        scope.container = format!("{path}/container");
        scope.move_holder_aside(&path)?;
        Ok(scope)
    }

    /// The path for the container's own directory, relative to the mount points.
    pub(crate) fn container(&self) -> &str {
        &self.container
    }

    /// Whether the holder is running. It echoes its input.
    fn is_alive(&mut self) -> bool {
        let (Some(input), Some(output)) = (&mut self.holder.stdin, &mut self.holder.stdout) else {
            return false;
        };
        // If the write fails, the read fails too.
        let _ = input.write_all(b"\n");
        output.read_exact(&mut [0]).is_ok()
    }

    fn read_error(&mut self) -> String {
        let mut said = String::new();
        if let Some(errors) = &mut self.holder.stderr {
            let _ = errors.read_to_string(&mut said);
        }
        let lines: Vec<&str> = said.lines().map(str::trim).collect();
        lines.join("; ")
    }

    fn move_holder_aside(&mut self, path: &str) -> crate::Result<()> {
        let Some(v2) = Layout::of_this_machine()?.v2 else {
            return Ok(());
        };
        let scope = v2.mount.join(path.trim_start_matches('/'));
        if !scope.exists() {
            return Ok(());
        }
        let aside = scope.join("start");
        fs::create_dir(&aside).map_err(CgroupError::io("make cgroup", &aside))?;
        let processes = self.aside.insert(aside).join("cgroup.procs");
        let pid = self.holder.id().to_string();
        Ok(files::write(&processes, &pid).map_err(CgroupError::io("write to", &processes))?)
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        // The holder may have ended already.
        let _ = self.holder.kill();
        let _ = self.holder.wait();
        if let Some(aside) = &self.aside {
            // If this fails, systemd removes the directory with the scope.
            let _ = files::remove(aside);
        }
    }
}

/// The scope of a process, from the text of `/proc/PID/cgroup` (cgroups(7)). Systemd uses the
/// hierarchy with its name, or else v2.
fn scope_of(text: &str) -> Option<String> {
    let within = |name: &str| {
        text.lines().find_map(|line| {
            let (_, rest) = line.split_once(':')?;
            let (names, path) = rest.split_once(':')?;
            (names == name).then(|| path.to_owned())
        })
    };
    within("name=systemd").or_else(|| within(""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_parsed() {
        let check = |path: &str, expected: Option<&str>| {
            let seen = Unit::parse(path).map(|unit| unit.path());
            assert_eq!(seen.as_deref(), expected, "{path}");
        };
        check(
            "machine.slice:libpod:1f",
            Some("machine.slice/libpod-1f.scope"),
        );
        check(":docker:1f", Some("system.slice/docker-1f.scope"));
        check("a.slice::1f", Some("a.slice/1f.scope"));
        check("a.slice:b:", None);
        check("a:b", None);
        check("a:b:c:d", None);
        check("/a:b:c", None);
        check("/mini/c1", None);
    }

    #[test]
    fn the_scope_is_read_from_the_cgroups_of_a_process() {
        let unified = "0::/system.slice/mini-c1.scope\n";
        assert_eq!(
            scope_of(unified).as_deref(),
            Some("/system.slice/mini-c1.scope")
        );
        let hybrid = "12:pids:/p\n3:cpu,cpuacct:/c\n1:name=systemd:/system.slice/x.scope\n0::/u\n";
        assert_eq!(scope_of(hybrid).as_deref(), Some("/system.slice/x.scope"));
        assert_eq!(scope_of("12:pids:/p\n"), None);
        assert_eq!(scope_of(""), None);
    }

    #[test]
    fn a_path_is_not_a_unit() {
        let error = Scope::start("/mini/c1").unwrap_err();
        assert_eq!(error.kind(), crate::ErrorKind::InvalidSpec);
        assert!(error.to_string().contains("SLICE:PREFIX:NAME"), "{error}");
    }
}
