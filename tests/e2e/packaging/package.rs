//! Builds Debian packages, and installs them on a Debian in a chroot.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tests::command::run;
use tests::host::binary;
use tests::{Host, Output, images};

/// The version of the workspace and of the package.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The version that the programs under test show. It ends in `~trial`, unless they are optimised.
pub(crate) fn version_of_programs() -> String {
    let printed = sh(&format!("{} --version", binary("minictl").display())).ok();
    printed.text().replace("minictl ", "")
}

/// Builds packages of the programs under test.
pub(crate) struct Packages {
    directory: tempfile::TempDir,
}

impl Packages {
    /// Copies the programs without debug information, which makes packing faster.
    pub(crate) fn new() -> Packages {
        let directory = tempfile::tempdir().expect("a directory");
        let bin = directory.path().join("bin");
        fs::create_dir(&bin).expect("a directory");
        for name in ["minictl", "minid", "minirun"] {
            let mut strip = Command::new("strip");
            strip.args(["--strip-unneeded", "-o"]);
            strip.args([bin.join(name), binary(name)]);
            run(strip).ok();
        }
        for name in ["mini-ingress", "mini-docker-api"] {
            fs::hard_link(bin.join("minid"), bin.join(name)).expect("another name");
        }
        Packages { directory }
    }

    /// Builds a package with this version.
    #[track_caller]
    pub(crate) fn build(&self, version: &str) -> PathBuf {
        let out = self.directory.path().join(format!("v{version}"));
        let mut build = Command::new(images::repository().join("packaging/build"));
        build.arg(self.directory.path().join("bin")).arg(out);
        build
            .env("MINI_PACK_FAST", "1")
            .env("MINI_VERSION", version);
        PathBuf::from(run(build).ok().text())
    }

    /// Builds the packages of all formats and `install.sh`, and returns their directory.
    #[track_caller]
    pub(crate) fn release(&self) -> PathBuf {
        let place = self.directory.path();
        let scripts = images::repository().join("packaging");
        let version = format!("MINI_VERSION={}", version_of_programs());
        for (variable, step) in [
            ("MINI_PACK_FAST=1", "build bin release deb rpm"),
            ("MINI_PACK_FAST=1", "build bin release tar"),
            (&version, "checksums release"),
        ] {
            sh(&format!(
                "cd {}; {variable} {}/{step}",
                place.display(),
                scripts.display()
            ))
            .ok();
        }
        place.join("release")
    }

    /// Unpacks a package and returns the directory.
    #[track_caller]
    pub(crate) fn unpack(&self, package: &Path) -> PathBuf {
        let root = self.directory.path().join("unpacked");
        let mut unpack = Command::new("dpkg-deb");
        unpack.arg("--raw-extract").arg(package).arg(&root);
        run(unpack).ok();
        root
    }
}

/// Runs a shell script on this machine.
#[track_caller]
pub(crate) fn sh(script: &str) -> Output {
    let mut command = Command::new("/bin/sh");
    command.args(["-ec", script]);
    run(command)
}

/// A Debian without systemd, in a directory of the test's host.
pub(crate) struct Debian<'a> {
    host: &'a Host,
    root: PathBuf,
}

impl<'a> Debian<'a> {
    /// Mounts the image `debian`, which must have been pulled.
    #[track_caller]
    pub(crate) fn on(host: &'a Host) -> Debian<'a> {
        let root = host.path("debian");
        let upper = host.path("debian-upper");
        let stored = host.path("debian-stored");
        for path in [&root, &upper, &host.path("debian-work"), &stored] {
            fs::create_dir(path).expect("a directory");
        }
        host.sh(&format!(
            "cd {here}
             layers=$(ls -dt data/images/layers/*/fs | tr '\\n' ':')
             mount -t overlay debian -o lowerdir=${{layers%:}},upperdir=debian-upper,workdir=debian-work debian
             mkdir -p debian/var/lib/mini debian/dev debian/proc debian/sys debian/run
             mount --bind debian-stored debian/var/lib/mini
             mount --rbind /sys debian/sys
             mount -t proc proc debian/proc
             mount --rbind /dev debian/dev
             mount -t tmpfs run debian/run
             printf '#!/bin/sh\\nexit 101\\n' >debian/usr/sbin/policy-rc.d
             chmod 755 debian/usr/sbin/policy-rc.d",
            here = host.directory().display()
        ))
        .ok();
        Debian { host, root }
    }

    /// The path of a file in `/var/lib/mini`, as seen from outside.
    pub(crate) fn stored(&self, name: &str) -> PathBuf {
        self.host.path("debian-stored").join(name)
    }

    /// Copies a file or a directory into it and returns the path there.
    #[track_caller]
    pub(crate) fn put(&self, package: &Path) -> String {
        let name = package.file_name().expect("a name").to_string_lossy();
        self.host
            .sh(&format!(
                "cp -r {} {}/{name}",
                package.display(),
                self.root.display()
            ))
            .ok();
        format!("/{name}")
    }

    /// Runs a shell script in it.
    #[track_caller]
    pub(crate) fn sh(&self, script: &str) -> Output {
        let mut command = self.host.command("/usr/sbin/chroot");
        command.arg(&self.root).args(["/bin/sh", "-ec", script]);
        command.env("MINI_DATA_ROOT", "/var/lib/mini");
        command.env("MINI_RUN_ROOT", "/run/mini");
        command.env("DEBIAN_FRONTEND", "noninteractive");
        command.env_remove("MINI_DEBUG_FILE");
        run(command)
    }
}

impl Drop for Debian<'_> {
    fn drop(&mut self) {
        let _ = self
            .host
            .sh(&format!("umount --recursive {}", self.root.display()));
    }
}
