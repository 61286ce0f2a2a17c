//! Which capabilities a container gets.

use oci_spec::runtime::Capability;
use spec::security::CapabilityName;

use crate::host::capabilities::by_name;
use crate::record::request::RunSpec;

/// Docker's default set.
const DEFAULT: [Capability; 14] = [
    Capability::AuditWrite,
    Capability::Chown,
    Capability::DacOverride,
    Capability::Fowner,
    Capability::Fsetid,
    Capability::Kill,
    Capability::Mknod,
    Capability::NetBindService,
    Capability::NetRaw,
    Capability::Setfcap,
    Capability::Setgid,
    Capability::Setpcap,
    Capability::Setuid,
    Capability::SysChroot,
];

/// Returns a container's capabilities: all of ours if it is privileged, otherwise the default set
/// with `--cap-drop` and `--cap-add` applied. The result may contain capabilities that we don't
/// have: the runtime reports them.
pub(crate) fn effective(spec: &RunSpec, ours: &[Capability]) -> Vec<Capability> {
    if spec.container.privileged {
        return ours.to_vec();
    }
    let add = &spec.container.cap_add;
    let drop = &spec.container.cap_drop;
    let named = |list: &[CapabilityName]| -> Vec<Capability> {
        let names = list.iter().filter_map(|name| match name {
            CapabilityName::All => None,
            CapabilityName::One(capability) => by_name(&String::from(*capability)),
        });
        names.collect()
    };
    let dropped = named(drop);
    let adds_all = add.contains(&CapabilityName::All);
    let mut result = match (adds_all, drop.contains(&CapabilityName::All)) {
        (true, _) => ours.to_vec(),
        (false, true) => Vec::new(),
        (false, false) => DEFAULT
            .into_iter()
            .filter(|capability| ours.contains(capability))
            .collect(),
    };
    result.retain(|capability| !dropped.contains(capability));
    for capability in named(add) {
        if !result.contains(&capability) {
            result.push(capability);
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::capabilities::of_set;

    #[test]
    fn sets_follow_add_and_drop() {
        fn check(add: &[&str], drop: &[&str], privileged: bool, has: &[Capability], count: usize) {
            let mut spec = RunSpec::new("i");
            spec.container.cap_add = add.iter().map(|name| name.parse().unwrap()).collect();
            spec.container.cap_drop = drop.iter().map(|name| name.parse().unwrap()).collect();
            spec.container.privileged = privileged;
            let mut ours = caps::all();
            ours.remove(&caps::Capability::CAP_SYS_RESOURCE);
            let set = effective(&spec, &of_set(&ours));
            assert_eq!(set.len(), count, "{add:?} {drop:?} {privileged}: {set:?}");
            assert!(
                has.iter().all(|capability| set.contains(capability)),
                "{add:?} {drop:?}: {set:?}"
            );
        }
        check(
            &[],
            &[],
            false,
            &[Capability::Chown, Capability::NetRaw],
            14,
        );
        check(&["NET_ADMIN"], &[], false, &[Capability::NetAdmin], 15);
        check(&["CHOWN"], &[], false, &[Capability::Chown], 14);
        check(&[], &["NET_RAW"], false, &[Capability::Chown], 13);
        check(&[], &["ALL"], false, &[], 0);
        check(&["NET_ADMIN"], &["ALL"], false, &[Capability::NetAdmin], 1);
        check(&["ALL"], &[], false, &[Capability::SysAdmin], 40);
        check(&["ALL"], &["SYS_ADMIN"], false, &[Capability::NetAdmin], 39);
        check(
            &["SYS_RESOURCE"],
            &[],
            false,
            &[Capability::SysResource],
            15,
        );
        check(&[], &[], true, &[Capability::SysAdmin], 40);
    }

    #[test]
    fn options_know_every_capability_by_its_number() {
        let all = of_set(&caps::all());
        assert_eq!(all.len(), 41);

        for (number, capability) in (0..).zip(all) {
            let option: spec::security::Capability = capability.to_string().parse().unwrap();
            assert_eq!(option.number(), number, "{capability}");
        }
    }
}
