//! The content of the package.

use std::fs;

use crate::packaging::package::{Packages, VERSION, sh};

#[testkit::settings(tier = release)]
#[test]
fn the_package_has_what_a_host_needs_and_the_same_binaries_make_the_same_package() {
    let packages = Packages::new();
    let package = packages.build(VERSION);
    let path = package.display();
    let architecture = sh("dpkg --print-architecture").ok().text();
    assert!(
        package.ends_with(format!("mini_{VERSION}_{architecture}.deb")),
        "{path}"
    );
    let fields = sh(&format!("dpkg-deb -f {path} Package Version Architecture")).ok();
    for field in [
        "Package: mini\n",
        &format!("Version: {VERSION}\n"),
        &format!("Architecture: {architecture}\n"),
    ] {
        assert!(fields.stdout.contains(field), "{field} in {fields}");
    }

    let listed = sh(&format!("dpkg-deb -c {path}")).ok();
    let has = |mode: &str, name: &str| {
        let line = listed
            .stdout
            .lines()
            .find(|line| line.ends_with(&format!(" .{name}")));
        let line = line.unwrap_or_else(|| panic!("{name} is missing: {listed}"));
        assert!(line.starts_with(&format!("{mode} root/root ")), "{line}");
    };
    has("-rwxr-xr-x", "/usr/bin/minictl");
    has("-rwxr-xr-x", "/usr/bin/minirun");
    has("-rwxr-xr-x", "/usr/bin/mini-docker-api");
    for name in ["minid", "mini-ingress"] {
        let link = format!("/usr/bin/{name} link to ./usr/bin/mini-docker-api");
        has("hrwxr-xr-x", &link);
    }
    for name in [
        "/etc/mini/minid.toml",
        "/lib/systemd/system/mini-containers.service",
        "/lib/systemd/system/mini-docker.service",
        "/lib/systemd/system/mini-docker.socket",
        "/lib/systemd/system/minid.service",
        "/usr/lib/NetworkManager/conf.d/60-mini.conf",
        "/usr/lib/systemd/network/00-mini.network",
        "/usr/lib/modules-load.d/mini.conf",
        "/usr/lib/sysctl.d/60-mini.conf",
        "/usr/lib/systemd/user/mini-containers.service",
        "/usr/share/bash-completion/completions/minictl",
        "/usr/share/zsh/vendor-completions/_minictl",
        "/usr/share/fish/vendor_completions.d/minictl.fish",
        "/usr/share/man/man1/minictl.1.gz",
        "/usr/share/man/man1/minictl-run.1.gz",
        "/usr/share/man/man1/minictl-service-create.1.gz",
        "/usr/share/man/man8/minid.8.gz",
        "/usr/share/man/man8/minirun.8.gz",
        "/usr/share/man/man8/mini-ingress.8.gz",
        "/usr/share/doc/mini/copyright",
        "/usr/share/doc/mini/changelog.gz",
        "/usr/share/doc/mini/README.md",
        "/usr/share/doc/mini/docs/operations/cluster.md",
    ] {
        has("-rw-r--r--", name);
    }
    let strangers = listed.stdout.lines().filter(|l| !l.contains(" root/root "));
    assert_eq!(strangers.count(), 0, "{listed}");
    let own = listed.stdout.lines().filter(|l| l.contains("internal"));
    assert_eq!(own.count(), 0, "what people never call has no page");

    let root = packages.unpack(&package);
    let conffiles = fs::read_to_string(root.join("DEBIAN/conffiles")).expect("conffiles");
    assert_eq!(conffiles, "/etc/mini/minid.toml\n");
    let unit = fs::read_to_string(root.join("lib/systemd/system/minid.service")).expect("a unit");
    for line in [
        "ExecStart=/usr/bin/minid",
        "KillMode=process",
        "Delegate=yes",
        "LimitNOFILE=1048576",
        "TasksMax=infinity",
    ] {
        assert!(unit.lines().any(|have| have == line), "{line} in:\n{unit}");
    }
    let at = root.display();
    depends_on_what_its_programs_load(&at.to_string());
    sh(&format!("cd {at} && md5sum --check --quiet DEBIAN/md5sums")).ok();
    for script in ["preinst", "postinst", "prerm", "postrm"] {
        let text = fs::read_to_string(root.join("DEBIAN").join(script)).expect("a script");
        assert!(!text.contains('@'), "{script} has a word left:\n{text}");
        sh(&format!("sh -n {at}/DEBIAN/{script}")).ok();
    }

    // The package is reproducible, whatever the time, directory and umask.
    let again = sh(&format!(
        "cd / && umask 077 && TZ=Pacific/Apia MINI_PACK_FAST=1 MINI_VERSION={VERSION} {} {} {}",
        tests::images::repository()
            .join("packaging/build")
            .display(),
        package.with_file_name("../bin").display(),
        package.with_file_name("again").display(),
    ))
    .ok()
    .text();
    sh(&format!("cmp {path} {again}")).ok();

    verified(&at.to_string());
    completed(&at.to_string());
    readable(&at.to_string());
}

/// The package depends on a library if, and only if, one of its programs loads it. The programs of
/// a release are static, and load none.
fn depends_on_what_its_programs_load(root: &str) {
    let depends = sh(&format!("grep ^Depends: {root}/DEBIAN/control")).ok();
    let loaded = sh(&format!("readelf --dynamic {root}/usr/bin/*")).ok();
    for (library, dependency) in [
        ("[libc.so.6]", "libc6 (>= 2."),
        ("[libgcc_s.so.1]", "libgcc-s1 (>= "),
    ] {
        assert_eq!(
            depends.stdout.contains(dependency),
            loaded.stdout.contains(library),
            "{library}: {depends}\n{loaded}"
        );
    }
}

/// systemd accepts the units.
fn verified(root: &str) {
    let said = sh(&format!(
        "for unit in basic sysinit network-online multi-user shutdown; do
             cp /lib/systemd/system/$unit.target {root}/lib/systemd/system/
         done
         systemd-analyze --root={root} verify --man=no --recursive-errors=no minid.service mini-containers.service"
    ))
    .ok();
    assert_eq!(said.stderr, "", "{said}");
}

/// Shells complete commands and options.
fn completed(root: &str) {
    fn check(root: &str, typed: &str, expected: &str) {
        let file = format!("{root}/usr/share/bash-completion/completions/minictl");
        let said = sh(&format!(
            "bash -ec '. {file}
             COMP_WORDS=(minictl {typed}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
             complete -p minictl | grep -q \" _minictl \"
             _minictl minictl \"${{COMP_WORDS[COMP_CWORD]}}\" \"${{COMP_WORDS[COMP_CWORD-1]}}\" || true
             echo ${{COMPREPLY[*]}}'"
        ))
        .ok();
        let words: Vec<&str> = said.stdout.split_whitespace().collect();
        assert!(words.contains(&expected), "{typed}: {said}");
    }
    check(root, "netw", "network");
    check(root, "service cre", "create");
    check(root, "run --publ", "--publish");
    let read = |name: &str| fs::read_to_string(format!("{root}/usr/share/{name}")).expect("a file");
    assert!(read("zsh/vendor-completions/_minictl").starts_with("#compdef minictl\n"));
    assert!(read("fish/vendor_completions.d/minictl.fish").contains("complete -c minictl "));
}

/// groff accepts all manual pages.
fn readable(root: &str) {
    let warned = sh(&format!(
        "for page in {root}/usr/share/man/man*/*.gz; do
             zcat $page | groff -k -man -Tutf8 -ww -z 2>&1 || echo fails
         done"
    ))
    .ok();
    assert_eq!(warned.stdout, "", "{warned}");
    let page = |name: &str| {
        sh(&format!(
            "zcat {root}/usr/share/man/{name}.gz | groff -k -man -Tascii -P-cbou"
        ))
        .ok()
        .stdout
    };
    for (name, words) in [
        ("man1/minictl-run.1", "minictl run"),
        ("man1/minictl-run.1", "--publish"),
        ("man8/minid.8", "--data-root"),
        ("man8/minirun.8", "Create a container from a bundle"),
        ("man8/mini-ingress.8", "--take-over"),
        ("man8/mini-docker-api.8", "--read-only-socket"),
    ] {
        let text = page(name);
        assert!(text.contains(words), "{words} in {name}:\n{text}");
    }
}
