//! Kernel settings, changed on demand. The old values of host-wide settings are saved, so that they
//! can be restored.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use crate::error::{Error, Result};
use crate::nft::wire::Family;
use crate::state::{entries, make_dir};

/// `net.ipv4.ip_forward`: the host passes packets on between its links.
const IP_FORWARD: &str = "net/ipv4/ip_forward";
/// The value with which we turn that on. The kernel forwards with any value but 0 (ip-sysctl.rst),
/// and reports no write that changes nothing. So with 1, we could not tell that an administrator or
/// a VPN has asked for forwarding too, and would turn it off under them.
const FORWARD_FOR_US: &str = "2";

/// `net.ipv4.conf.all.send_redirects`: while it is on, no link can be told not to redirect.
pub(crate) const SEND_REDIRECTS: &str = "net/ipv4/conf/all/send_redirects";

/// `net.ipv6.conf.all.forwarding`: the same for IPv6.
const FORWARD_IPV6: &str = "net/ipv6/conf/all/forwarding";
/// The settings of each link.
const LINKS: &str = "net/ipv6/conf";

/// Configures a link whose endpoints are routed through this host: allows asymmetric routes, and
/// sends no ICMP redirects. The settings are removed with the link.
pub fn routed(link: &str) -> Result<()> {
    for (setting, value) in [
        ("forwarding", "1"),
        ("rp_filter", "2"),
        ("send_redirects", "0"),
    ] {
        write(&format!("net/ipv4/conf/{link}/{setting}"), value)?;
    }
    Ok(())
}

/// Turns off reverse path filtering on a link, for packets that another host forwards and whose
/// replies return through it. If the host filters on all links, loose mode is the most that can be
/// set.
pub fn any_source(link: &str) -> Result<()> {
    let everywhere = read("net/ipv4/conf/all/rp_filter");
    let checked = everywhere.is_ok_and(|value| value != "0");
    let value = if checked { "2" } else { "0" };
    write(&format!("net/ipv4/conf/{link}/rp_filter"), value)
}

/// Lets packets of this host to 127.0.0.1:port leave by a link of ours; it goes with the link.
pub fn answer_loopback(link: &str) -> Result<()> {
    write(&format!("net/ipv4/conf/{link}/route_localnet"), "1")
}

/// Whether this host passes IPv4 packets on between its links.
pub(crate) fn forwards() -> bool {
    !read(IP_FORWARD).is_ok_and(|value| value == "0")
}

/// Restores the settings of one of this host's own bridges. Writing a value that is set already
/// would notify those who watch for changes.
pub(crate) fn mend_bridge(link: &str) -> Result<()> {
    for name in ["forwarding", "route_localnet"] {
        let setting = format!("net/ipv4/conf/{link}/{name}");
        if read(&setting).map_err(Error::system("read sysctl", &setting))? != "1" {
            write(&setting, "1")?;
        }
    }
    Ok(())
}

/// Returns the versions of IP whose forwarding we have turned on, unless the administrator has
/// asked for it since.
pub(crate) fn own_forwarding(marks: &Path) -> Result<Vec<Family>> {
    let mut families = Vec::new();
    for (family, setting) in [(Family::Ip, IP_FORWARD), (Family::Ip6, FORWARD_IPV6)] {
        let is_taken_over = family == Family::Ip && read(setting).is_ok_and(|now| now == "1");
        if marks.join(name_of_mark(setting)).exists()
            && !is_taken_over
            && !is_configured_on(setting)?
        {
            families.push(family);
        }
    }
    Ok(families)
}

/// Returns whether the files of sysctl.d(5) set a setting to 1.
fn is_configured_on(setting: &str) -> Result<bool> {
    let mut files = BTreeMap::new();
    for directory in ["/usr/lib", "/usr/local/lib", "/run", "/etc"] {
        for path in entries(&Path::new(directory).join("sysctl.d"))? {
            if path
                .extension()
                .is_some_and(|extension| extension == "conf")
            {
                files.insert(path.file_name().map(ToOwned::to_owned), path);
            }
        }
    }

    for path in files.into_values().chain(["/etc/sysctl.conf".into()]).rev() {
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            // The networks of an ordinary user don't depend on files that only root can read.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied
                ) =>
            {
                continue;
            }
            Err(error) => return Err(Error::system("read", path.display())(error)),
        };
        if let Some(value) = last_value(&String::from_utf8_lossy(&bytes), setting) {
            return Ok(value == "1");
        }
    }
    Ok(false)
}

fn last_value<'a>(text: &'a str, setting: &str) -> Option<&'a str> {
    text.lines().rev().find_map(|line| {
        let (name, value) = line.split_once('=')?;
        let name = name.trim().trim_start_matches('-').replace('.', "/");
        let is_alias = setting == IP_FORWARD && name == "net/ipv4/conf/all/forwarding";
        (name == setting || is_alias).then(|| value.trim())
    })
}

/// Whether this host has IPv6.
pub fn has_ipv6() -> bool {
    read("net/ipv6/conf/all/disable_ipv6").is_ok_and(|disabled| disabled == "0")
}

/// Enables IPv6 on one of our links, without router advertisements, redirects or duplicate address
/// detection. It announces its Ethernet address when that is set.
pub fn with_ipv6(link: &str) -> Result<()> {
    for (setting, value) in [
        ("accept_ra", "0"),
        ("accept_redirects", "0"),
        ("accept_dad", "0"),
        ("ndisc_notify", "1"),
        ("disable_ipv6", "0"),
    ] {
        write(&format!("{LINKS}/{link}/{setting}"), value)?;
    }
    Ok(())
}

/// Enables IPv4 forwarding, unless it is on.
pub(crate) fn forward_ipv4(marks: &Path) -> Result<()> {
    if forwards() {
        return Ok(());
    }
    change(IP_FORWARD, FORWARD_FOR_US, marks)
}

/// Enables IPv6 forwarding. Links that accept router advertisements keep doing so, which the kernel
/// would otherwise stop.
pub(crate) fn forward_ipv6(marks: &Path) -> Result<()> {
    const ALSO_AS_ROUTER: &str = "2";
    if read(FORWARD_IPV6).is_ok_and(|value| value == "0") {
        for link in entries(&Path::new("/proc/sys").join(LINKS))? {
            let name = link.file_name().unwrap_or_default().to_string_lossy();
            let setting = |name: &str, setting: &str| format!("{LINKS}/{name}/{setting}");
            let is = |what: &str, wanted: &str| {
                read(&setting(&name, what)).is_ok_and(|value| value == wanted)
            };
            if name != "all" && is("accept_ra", "1") && is("disable_ipv6", "0") {
                change(&setting(&name, "accept_ra"), ALSO_AS_ROUTER, marks)?;
            }
        }
    }
    change(FORWARD_IPV6, "1", marks)
}

/// Keeps IPv6 (and its duplicate address detection) off a link. A kernel without IPv6 has nothing
/// to do.
pub fn without_ipv6(link: &str) -> Result<()> {
    match write(&format!("net/ipv6/conf/{link}/disable_ipv6"), "1") {
        Err(Error::System { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Whether bridged frames pass through the IP hooks (`br_netfilter`), which then short-cuts
/// translated packets.
pub(crate) fn bridges_call_iptables() -> bool {
    read("net/bridge/bridge-nf-call-iptables").is_ok_and(|value| value == "1")
}

/// Sets a setting of the whole host. What it was is remembered beneath `marks` until [`restore`].
pub(crate) fn change(setting: &str, value: &str, marks: &Path) -> Result<()> {
    let before = read(setting).map_err(Error::system("read sysctl", setting))?;
    if before == value {
        return Ok(());
    }
    // Save the old value first: if we are killed in between, restoring it does no harm.
    let mark = marks.join(name_of_mark(setting));
    make_dir(marks)?;
    fs::write(&mark, format!("{value}\n{before}"))
        .map_err(Error::system("write", mark.display()))?;
    write(setting, value)
}

/// Whether a setting of the host is still changed.
pub(crate) fn is_changed(marks: &Path) -> bool {
    entries(marks).is_ok_and(|marks| !marks.is_empty())
}

/// Restores what [`change`] changed, unless another program has changed it since, or the
/// administrator has asked for it.
pub(crate) fn restore(marks: &Path) -> Result<()> {
    for mark in entries(marks)? {
        let setting = setting_of_mark(&mark.file_name().unwrap_or_default().to_string_lossy());
        let text = fs::read_to_string(&mark).map_err(Error::system("read", mark.display()))?;
        if let Some((ours, before)) = text.split_once('\n')
            && read(&setting).is_ok_and(|now| now == ours)
            && !(ours != "0" && is_configured_on(&setting)?)
        {
            write(&setting, before)?;
        }
        fs::remove_file(&mark).map_err(Error::system("remove", mark.display()))?;
    }
    Ok(())
}

/// Dots for slashes; the name of a link may have dots of its own.
fn name_of_mark(setting: &str) -> String {
    setting.replace('.', "%").replace('/', ".")
}

fn setting_of_mark(name: &str) -> String {
    name.replace('.', "/").replace('%', ".")
}

/// The ports from which the kernel chooses those of outgoing connections.
pub(crate) fn ephemeral_ports() -> Result<RangeInclusive<u16>> {
    const SETTING: &str = "net/ipv4/ip_local_port_range";
    let text = read(SETTING).map_err(Error::system("read sysctl", SETTING))?;
    let mut ends = text.split_whitespace().map(str::parse);
    match (ends.next(), ends.next()) {
        (Some(Ok(first)), Some(Ok(last))) => Ok(first..=last),
        _ => Err(Error::invalid(SETTING, &text, "it is not a range of ports")),
    }
}

fn read(setting: &str) -> io::Result<String> {
    Ok(fs::read_to_string(Path::new("/proc/sys").join(setting))?
        .trim()
        .to_owned())
}

pub(crate) fn write(setting: &str, value: &str) -> Result<()> {
    fs::write(Path::new("/proc/sys").join(setting), value)
        .map_err(Error::system("set sysctl", setting))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_tells_its_setting() {
        fn check(setting: &str, name: &str) {
            assert_eq!(name_of_mark(setting), name);
            assert_eq!(setting_of_mark(name), setting);
        }
        check("net/ipv4/ip_forward", "net.ipv4.ip_forward");
        check(
            "net/ipv6/conf/eth0.7/accept_ra",
            "net.ipv6.conf.eth0%7.accept_ra",
        );
    }
}
