//! Capability sets, capabilities(7).

use caps::errors::CapsError;
use caps::{CapSet, CapsHashSet};
use nix::errno::Errno;
use oci_spec::runtime::{Capability, LinuxCapabilities};

use crate::error::{Error, Result};
use crate::sys::process;

/// The five capability sets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sets {
    pub(crate) bounding: CapsHashSet,
    pub(crate) effective: CapsHashSet,
    pub(crate) permitted: CapsHashSet,
    pub(crate) inheritable: CapsHashSet,
    pub(crate) ambient: CapsHashSet,
}

impl Sets {
    /// Reads the sets of a specification. Missing sets are empty.
    pub(crate) fn from_spec(spec: &LinuxCapabilities) -> Sets {
        Sets {
            bounding: convert(spec.bounding().iter().flatten()),
            effective: convert(spec.effective().iter().flatten()),
            permitted: convert(spec.permitted().iter().flatten()),
            inheritable: convert(spec.inheritable().iter().flatten()),
            ambient: convert(spec.ambient().iter().flatten()),
        }
    }

    /// Returns the sets of a process that has these capabilities, and passes none on.
    pub(crate) fn only(capabilities: &[Capability]) -> Sets {
        let set = convert(capabilities);
        Sets {
            bounding: set.clone(),
            effective: set.clone(),
            permitted: set,
            ..Sets::default()
        }
    }

    /// Removes what the kernel would refuse: capabilities that are not in `available`, and those
    /// that another set must contain too. Returns a warning for each reason.
    pub(crate) fn grantable(mut self, available: &CapsHashSet) -> (Sets, Vec<String>) {
        let Sets {
            bounding,
            effective,
            permitted,
            inheritable,
            ambient,
        } = &mut self;

        let warnings = [
            restrict(
                &mut [bounding, effective, permitted, inheritable, ambient],
                available,
                "capabilities not granted, because this host does not have them",
            ),
            restrict(
                &mut [effective],
                permitted,
                "effective capabilities not granted, because they are not permitted",
            ),
            restrict(
                &mut [inheritable],
                bounding,
                "inheritable capabilities not granted, because they are not in the bounding set",
            ),
            restrict(
                &mut [ambient],
                &permitted.intersection(inheritable).copied().collect(),
                "ambient capabilities not granted, because they are not both permitted and inheritable",
            ),
        ];
        (self, warnings.into_iter().flatten().collect())
    }

    /// Drops capabilities from the bounding set. Needs CAP_SETPCAP, so it comes before
    /// [`Sets::apply`].
    pub(crate) fn apply_bounding(&self) -> Result<()> {
        // The kernel may have capabilities that `caps` has no name for, and they must go too.
        let kept = mask(&self.bounding);
        for number in (0..64).filter(|number| kept & 1 << number == 0) {
            match process::drop_bounding(number) {
                Ok(()) => {}
                // The kernel does not have this capability or any higher one.
                Err(Errno::EINVAL) => break,
                Err(errno) => {
                    return Err(Error::sys("drop from the bounding set", name(number))(
                        errno,
                    ));
                }
            }
        }
        Ok(())
    }

    /// Applies the other four sets. After that, capabilities can only be dropped.
    pub(crate) fn apply(&self) -> Result<()> {
        process::set_capabilities(
            mask(&self.effective),
            mask(&self.permitted),
            mask(&self.inheritable),
        )
        .map_err(Error::sys("set", "the capabilities"))?;
        process::clear_ambient().map_err(Error::sys("clear", "the ambient capabilities"))?;
        for capability in &self.ambient {
            process::raise_ambient(capability.index().into())
                .map_err(Error::sys("make ambient", capability))?;
        }
        Ok(())
    }
}

/// Returns the capabilities of the `sets` that this process can grant: permitted, and in its
/// bounding set. A user namespace has all that the kernel knows.
pub(crate) fn available(sets: &Sets, user_namespace: bool) -> Result<CapsHashSet> {
    let permitted = permitted()?;
    let requested = [
        &sets.bounding,
        &sets.effective,
        &sets.permitted,
        &sets.inheritable,
        &sets.ambient,
    ];

    let mut available: CapsHashSet = requested.into_iter().flatten().copied().collect();
    available.retain(|capability| {
        // The query fails for a capability that the kernel does not know.
        caps::has_cap(None, CapSet::Bounding, *capability)
            .is_ok_and(|bounded| user_namespace || (bounded && permitted.contains(capability)))
    });
    Ok(available)
}

/// Returns the permitted capabilities of this thread.
pub(crate) fn permitted() -> Result<CapsHashSet> {
    caps::read(None, CapSet::Permitted).map_err(unreadable)
}

/// Whether a capability is effective in this thread.
pub(crate) fn is_effective(capability: caps::Capability) -> Result<bool> {
    caps::has_cap(None, CapSet::Effective, capability).map_err(unreadable)
}

/// Parses a name such as `CAP_CHOWN`.
pub(crate) fn parse(name: &str) -> Result<Capability> {
    let found = name.strip_prefix("CAP_").and_then(|bare| bare.parse().ok());
    found.ok_or_else(|| {
        Error::invalid(format!(
            "{name:?} is not a capability: use a name such as CAP_CHOWN"
        ))
    })
}

/// Returns the names of capabilities, in the order of their numbers.
pub(crate) fn names(set: &CapsHashSet) -> Vec<String> {
    let mut sorted: Vec<_> = set.iter().collect();
    sorted.sort_by_key(|capability| capability.index());
    sorted.iter().map(ToString::to_string).collect()
}

/// Removes all but the `allowed` capabilities from the sets, and returns a warning that names the
/// removed ones.
fn restrict(sets: &mut [&mut CapsHashSet], allowed: &CapsHashSet, reason: &str) -> Option<String> {
    let mut removed = CapsHashSet::new();
    for set in sets {
        removed.extend(set.extract_if(|capability| !allowed.contains(capability)));
    }

    (!removed.is_empty()).then(|| format!("{reason}: {}", names(&removed).join(", ")))
}

/// Converts capabilities of `oci-spec` to those of `caps`. Both crates know the same names.
fn convert<'a>(capabilities: impl IntoIterator<Item = &'a Capability>) -> CapsHashSet {
    capabilities
        .into_iter()
        .filter_map(|capability| format!("CAP_{capability}").parse().ok())
        .collect()
}

fn mask(set: &CapsHashSet) -> u64 {
    set.iter().map(caps::Capability::bitmask).sum()
}

fn name(number: u32) -> String {
    caps::all()
        .iter()
        .find(|capability| u32::from(capability.index()) == number)
        .map_or_else(|| number.to_string(), ToString::to_string)
}

fn unreadable(error: CapsError) -> Error {
    Error::sys("read", "the capabilities")(std::io::Error::other(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Sets {
        Sets::from_spec(&serde_json::from_str(text).unwrap())
    }

    #[test]
    fn sets_as_bits() {
        let sets = parse(
            r#"{"bounding": ["CAP_CHOWN", "CAP_CHECKPOINT_RESTORE"], "effective": ["CAP_KILL"]}"#,
        );
        assert_eq!(mask(&sets.bounding), 1 | 1 << 40);
        assert_eq!(mask(&sets.effective), 1 << 5);
        assert_eq!(
            [&sets.permitted, &sets.inheritable, &sets.ambient].map(mask),
            [0; 3]
        );
        assert_eq!(parse("{}"), Sets::default());
        assert!(
            serde_json::from_str::<LinuxCapabilities>(r#"{"bounding": ["CAP_NOSUCH"]}"#).is_err()
        );
    }

    #[test]
    fn capabilities_that_can_not_be_granted_are_named() {
        let available = convert(&[Capability::Chown, Capability::Kill]);
        let check = |asked: &str, granted: &str, warning: &str| {
            let (sets, warnings) = parse(asked).grantable(&available);
            assert_eq!(sets, parse(granted), "{asked}");
            assert!(
                matches!(&warnings[..], [only] if only.ends_with(warning)),
                "{warnings:?}"
            );
        };
        check(
            r#"{"bounding": ["CAP_CHOWN", "CAP_BPF"], "permitted": ["CAP_BPF"]}"#,
            r#"{"bounding": ["CAP_CHOWN"]}"#,
            "does not have them: CAP_BPF",
        );
        check(
            r#"{"effective": ["CAP_KILL"]}"#,
            "{}",
            "permitted: CAP_KILL",
        );
        check(
            r#"{"inheritable": ["CAP_KILL"]}"#,
            "{}",
            "bounding set: CAP_KILL",
        );
        check(
            r#"{"permitted": ["CAP_KILL"], "ambient": ["CAP_KILL"]}"#,
            r#"{"permitted": ["CAP_KILL"]}"#,
            "inheritable: CAP_KILL",
        );
    }

    #[test]
    fn numbers_are_in_order() {
        let names = names(&caps::all());
        assert_eq!(names.len(), 41);

        for (number, name) in names.iter().enumerate() {
            let capability = super::parse(name).unwrap();
            assert_eq!(mask(&convert(&[capability])), 1 << number, "{name}");
        }
    }
}
