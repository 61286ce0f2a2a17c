//! Keeps a second run root away from the networks of a host. Its records know nothing of the first
//! one's links and rules, so it would delete them as leftovers. Each bridge names its owner in its
//! alias.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::error::{Error, Result};
use crate::names;
use crate::netlink::Link;
use crate::state::State;

const SEPARATOR: &str = ", recorded in ";
/// IFALIASZ of linux/if.h, including the final zero byte.
const ALIAS_SIZE: usize = 256;

/// The alias of a bridge: its description and, if that fits, the directory of our endpoints.
pub(crate) fn alias(description: &str, state: &State) -> String {
    let whole = format!(
        "{description}{SEPARATOR}{}",
        state.endpoints_dir().display()
    );
    if whole.len() < ALIAS_SIZE {
        whole
    } else {
        description.chars().take(ALIAS_SIZE - 1).collect()
    }
}

/// Fails if one of these links is a bridge of another run root that still has endpoints.
pub(crate) fn check(links: &[Link], state: &State) -> Result<()> {
    let identity = |path: &Path| {
        fs::metadata(path)
            .ok()
            .map(|metadata| (metadata.dev(), metadata.ino()))
    };
    let is_other = |path: &&Path| {
        identity(path) != identity(&state.endpoints_dir())
            && fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some())
    };
    let other = links
        .iter()
        .filter(|link| names::is_our_bridge(link))
        .filter_map(|link| Some(Path::new(link.alias.as_ref()?.split_once(SEPARATOR)?.1)))
        .find(is_other);
    match other.and_then(|endpoints| endpoints.ancestors().nth(2)) {
        Some(run_root) => Err(Error::OtherRunRoot(run_root.display().to_string())),
        None => Ok(()),
    }
}
