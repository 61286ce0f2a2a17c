//! What `make fuzz` checks of `config.json`.

use std::path::PathBuf;

use crate::cgroup::Cgroups;
use crate::spec::plan::Plan;
use crate::spec::{self, Bundle};

/// Plans a container from any bytes. That may fail, but must not panic, and a plan must keep
/// mounts, devices and cgroups in their places. Nothing is created. Returns whether there was a
/// plan.
///
/// # Panics
/// If one of these rules is broken.
pub fn config(text: &[u8]) -> bool {
    let Ok(spec) = spec::parse(text) else {
        return false;
    };
    let bundle = Bundle {
        directory: PathBuf::from("/"),
        spec,
        text: text.to_vec(),
    };
    let Ok(plan) = Plan::new(&bundle) else {
        return false;
    };
    assert!(
        plan.root
            .mounts
            .iter()
            .all(|mount| mount.destination.is_absolute())
    );
    assert!(
        plan.root
            .devices
            .iter()
            .all(|device| device.path.is_absolute())
    );
    let climbs = |path: &str| path.split('/').any(|part| part == "..");
    assert!(!plan.sysctl.iter().any(|setting| climbs(&setting.path)));
    let path = plan.cgroups_path.as_deref().unwrap_or("/fuzz");
    if let Ok(cgroups) = Cgroups::plan(path, plan.resources.as_ref()) {
        assert!(
            !cgroups
                .paths()
                .values()
                .any(|path| climbs(&path.to_string_lossy()))
        );
    }
    true
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_are_understood() {
        let seeds = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz/seeds/config");
        for seed in std::fs::read_dir(seeds).expect("seeds") {
            let path = seed.expect("a seed").path();
            let data = std::fs::read(&path).expect("a seed");
            assert!(super::config(&data), "{}", path.display());
        }
    }
}
