//! What `facts.sh` says about a server, and whether it can run mini. Pure.

use std::ops::RangeInclusive;

/// The oldest kernel that mini runs on.
const OLDEST_KERNEL: [u32; 2] = [5, 10];
/// In seconds. Certificates, leases and schedules need clocks that agree.
const MAX_CLOCK_ERROR: i64 = 30;

/// A port and its protocol.
pub type Port = (u16, &'static str);

/// The ports that a node uses, besides that of the managers, which can be chosen.
pub(crate) const NODE_PORTS: [Port; 6] = [
    (7946, "tcp"),
    (api::IMAGE_PORT, "tcp"),
    (4789, "udp"),
    (7946, "udp"),
    (7947, "udp"),
    (7948, "udp"),
];

/// What a server has reported about itself.
pub struct Facts {
    /// The `NAME=VALUE` lines.
    pub(crate) lines: String,
    /// When the script has run by our clock, in seconds since 1970.
    pub(crate) asked: RangeInclusive<i64>,
}

impl Facts {
    /// Empty if the server has none.
    fn value(&self, name: &str) -> &str {
        self.lines
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
            .unwrap_or_default()
    }

    /// Returns whether mini is installed.
    pub fn has_mini(&self) -> bool {
        !self.value("installed").is_empty()
    }

    /// The ID of its node, if its daemon runs and is in a cluster.
    pub fn node_id(&self) -> &str {
        self.value("node")
    }

    /// An ID that changes with each boot.
    pub fn boot_id(&self) -> &str {
        self.value("boot")
    }

    /// The checksum of the package, if it was installed over ssh.
    pub fn package(&self) -> &str {
        self.value("package")
    }

    /// The only Debian package among these file names that is for its processor.
    pub(crate) fn choose_package<'a>(&self, names: &'a [String]) -> Result<&'a str, String> {
        let architecture = self.value("architecture");
        let ending = format!("_{architecture}.deb");
        match names
            .iter()
            .filter(|name| name.starts_with("mini_") && name.ends_with(&ending))
            .collect::<Vec<_>>()[..]
        {
            _ if architecture.is_empty() => Err(
                "the server has no dpkg; run install.sh there, and leave out --package".to_owned(),
            ),
            [only] => Ok(only),
            [] => Err(format!("it has no mini_VERSION{ending}")),
            _ => Err(format!(
                "it has several packages for {architecture}; keep only one version in it"
            )),
        }
    }

    /// Why it can't run mini with these ports, and what to do.
    pub(crate) fn problems(&self, ports: &[Port]) -> Vec<String> {
        let mut problems = Vec::new();
        if self.value("user") != "0" {
            problems.push("the login is not root, and `sudo -n true` fails there; allow sudo without a password, or use root@HOST".to_owned());
        }
        let kernel = self.value("kernel");
        let version = kernel
            .split(|letter: char| !letter.is_ascii_digit())
            .map_while(|number| number.parse::<u32>().ok());
        if version.lt(OLDEST_KERNEL) {
            let [major, minor] = OLDEST_KERNEL;
            problems.push(format!(
                "it runs Linux {kernel}; install {major}.{minor} or later"
            ));
        }
        let time: i64 = self.value("time").parse().unwrap_or(0);
        let error = self
            .asked
            .start()
            .saturating_sub(time)
            .max(time.saturating_sub(*self.asked.end()));
        if error > MAX_CLOCK_ERROR {
            problems.push(format!("its clock differs from that of this machine by {error} s; run `timedatectl set-ntp true` on both"));
        }
        for (port, protocol) in ports {
            if self
                .lines
                .contains(&format!("port={port:04X}/{protocol}\n"))
            {
                problems.push(format!("port {port}/{protocol} is in use, perhaps by Docker Swarm; `ss -lnp` shows the program"));
            }
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_obstacle_is_named() {
        let good = "time=1000\nuser=0\nkernel=5.10.0-9-amd64\nport=0016/tcp\n";
        for (from, to, expected) in [
            ("5.10.0-9-amd64", "6.1", ""),
            ("1000", "1040", ""),
            ("0016/tcp", "12B5/tcp", ""),
            ("5.10", "5.4", "Linux 5.4"),
            ("user=0", "user=1000", "not root"),
            ("1000", "1041", "by 31 s"),
            ("1000", "900", "by 100 s"),
            ("0016/tcp", "12B5/udp", "4789/udp"),
        ] {
            let facts = Facts {
                lines: good.replace(from, to),
                asked: 1000..=1010,
            };
            let found = facts.problems(&NODE_PORTS).concat();
            assert!(
                found.contains(expected) && found.is_empty() == expected.is_empty(),
                "{to}: {found}"
            );
        }
    }

    #[test]
    fn a_server_gets_the_package_for_its_processor() {
        let names = [
            "mini_1_amd64.deb",
            "mini_2_amd64.deb",
            "mini_2_arm64.deb",
            "other_1_arm64.deb",
        ]
        .map(String::from);
        for (architecture, expected) in [
            ("arm64", Some("mini_2_arm64.deb")),
            ("amd64", None),
            ("riscv64", None),
            ("", None),
        ] {
            let facts = Facts {
                lines: format!("architecture={architecture}"),
                asked: 0..=0,
            };
            assert_eq!(facts.choose_package(&names).ok(), expected);
        }
    }
}
