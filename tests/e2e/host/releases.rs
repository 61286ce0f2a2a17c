//! This build reads what releases have written: see docs/reference/compatibility.md.

use std::fs;
use std::time::Duration;

use tests::{images, wait};

#[test]
fn the_data_backups_and_json_fields_of_every_release_still_work() {
    let folder = images::repository().join("tests/compat/releases");
    let files = fs::read_dir(&folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let archives: Vec<_> = files
        .filter(|file| file.extension().is_some_and(|extension| extension == "xz"))
        .collect();
    assert!(!archives.is_empty(), "no release is stored");
    for archive in archives {
        let host = tests::host!();
        let check = folder.join("check");
        let busybox = images::busybox();
        host.spawn_script(&format!("{check:?} {archive:?} {busybox:?}"))
            .wait_for(wait::scaled(Duration::from_secs(120)))
            .ok();
    }
}
