//! The keys of the ssh servers that a follower has met, in the format of `known_hosts`: see
//! sshd(8).

use crate::error::Error;

/// Adds the keys that a server has just shown to the `known` ones.
///
/// # Errors
/// [`Error::HostKeyChanged`] if that server had another key before.
pub fn add_host_keys(known: &str, shown: &str) -> Result<String, Error> {
    let mut all = known.to_owned();
    for line in shown.lines() {
        if known.lines().any(|other| other == line) {
            continue;
        }
        if known.lines().any(|other| host(other) == host(line)) {
            return Err(Error::HostKeyChanged);
        }
        all.push_str(line);
        all.push('\n');
    }
    Ok(all)
}

fn host(line: &str) -> &str {
    line.split_once(' ').map_or(line, |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_keeps_its_first_key() {
        let first = "a ssh-ed25519 1\n";
        let other_server = "[a]:2222 ssh-ed25519 2\n";
        assert_eq!(add_host_keys("", first).unwrap(), first);
        assert_eq!(add_host_keys(first, first).unwrap(), first);
        assert_eq!(add_host_keys(first, "").unwrap(), first);
        assert_eq!(
            add_host_keys(first, other_server).unwrap(),
            [first, other_server].concat()
        );

        for changed in ["a ssh-ed25519 2\n", "a ssh-rsa 1\n"] {
            assert!(add_host_keys(first, changed).is_err(), "{changed}");
        }
    }
}
