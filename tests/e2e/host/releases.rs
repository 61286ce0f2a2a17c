//! This build reads what releases have written: see docs/reference/compatibility.md.

use std::fs;
use std::time::Duration;

use tests::{images, wait};

#[test]
fn the_data_backups_and_json_fields_of_every_release_still_work() {
    let folder = images::repository().join("tests/compat/releases");
    let files = fs::read_dir(&folder).unwrap().map(|it| it.unwrap().path());
    let archives = Vec::from_iter(files.filter(|it| it.extension().is_some_and(|it| it == "xz")));
    assert!(!archives.is_empty(), "no release is stored");
    for archive in archives {
        let host = tests::host!();
        let (check, busybox) = (folder.join("check"), images::busybox());
        host.spawn_script(&format!("{check:?} {archive:?} {busybox:?}"))
            .wait_for(wait::scaled(Duration::from_secs(120)))
            .ok();
    }
}
