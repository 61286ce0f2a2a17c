//! `save` and `load`, with skopeo and buildah at the other end.

use std::fs;

use tests::Host;
use tests::host::binary;
use tests::image::Compression;

use crate::host::push::{pulled, versioned};

/// Runs a script in the test's directory, with `minictl` in its path.
fn script(host: &Host, script: &str) -> tests::Output {
    let minictl = binary("minictl");
    let programs = minictl.parent().expect("a directory").display();
    host.sh(&format!(
        "cd {}; PATH={programs}:$PATH; {script}",
        host.directory().display()
    ))
}

fn version_of(host: &Host, image: &str) -> String {
    host.minictl(format!(
        "run --rm --pull never --network none {image} cat /version"
    ))
    .ok()
    .text()
}

#[test]
fn archives_go_to_other_tools_and_come_from_them() {
    let mut host = tests::host!();
    let one = versioned("one", Compression::Gzip);
    let first = pulled(&mut host, "web:1", &one);
    let second = pulled(&mut host, "web:2", &versioned("two", Compression::Gzip));
    script(&host, "minictl save -o both.tar 127.0.0.1:5000/web")
        .ok()
        .prints("");
    script(
        &host,
        &format!("minictl image save {} > unnamed.tar", one.id()),
    )
    .ok();
    let shown = host.terminal(&["save", &first], &[]);
    assert!(
        shown.code == 1 && shown.stdout.contains("--output"),
        "{shown}"
    );
    script(&host, "minictl save -o both.tar nosuch").refused(1, &["nosuch"]);
    script(&host, &format!("minictl save -o /dev/full {first}")).refused(1, &["no space"]);

    // Each format is read by another tool, and comes back in the other format.
    let buildah = "buildah --root $PWD/buildah --runroot $PWD/buildah-run --storage-driver vfs";
    script(
        &host,
        &format!(
            "skopeo copy -q docker-archive:both.tar:{first} oci-archive:oci.tar:example.com/back:1
         skopeo copy -q oci-archive:both.tar:{second} docker-archive:docker.tar:back:2
         id=$({buildah} pull -q docker-archive:unnamed.tar)
         {buildah} push -q $id docker-archive:buildah.tar:back:3"
        ),
    )
    .ok();
    let remove_all = || {
        script(
            &host,
            "minictl image prune -af; minictl images -q | wc -l | grep -x 0",
        )
        .ok()
    };
    for (load, name, version) in [
        ("minictl load -i oci.tar", "example.com/back:1", "one"),
        ("gzip -1 < docker.tar | minictl load", "back:2", "two"),
        (
            "xz -0 < buildah.tar | minictl image load -q",
            "back:3",
            "one",
        ),
    ] {
        remove_all();
        script(&host, load)
            .ok()
            .prints(&format!("Loaded image: {name}"));
        assert_eq!(version_of(&host, name), version);
    }
    script(&host, "minictl load < unnamed.tar")
        .ok()
        .prints(&format!("Loaded image ID: {}", one.id()));
    host.minictl(format!("tag back:3 {second}")).ok();
    script(&host, "minictl load < both.tar")
        .ok()
        .has(&format!("Loaded image: {first}"))
        .has(&format!(
            "The name {second} was taken from the image {}",
            &one.id()[7..19]
        ));
    assert_eq!(version_of(&host, &second), "two");
    script(&host, "head -c 100000 both.tar | minictl load").refused(1, &["invalid image archive"]);

    // A layer that came uncompressed is pushed compressed.
    script(
        &host,
        "minictl tag back:3 127.0.0.1:5000/back; minictl push -q 127.0.0.1:5000/back",
    )
    .ok();
    let manifest = host
        .minictl("manifest inspect 127.0.0.1:5000/back")
        .ok()
        .json();
    assert_eq!(
        manifest["layers"][0]["mediaType"],
        "application/vnd.oci.image.layer.v1.tar+gzip"
    );
}

#[test]
fn a_load_that_is_killed_leaves_a_whole_image_or_none() {
    let mut host = tests::host!();
    let image = pulled(&mut host, "web:1", &versioned("one", Compression::Gzip));
    let archive = host.path("web.tar").display().to_string();
    host.minictl(["save", "-o", &archive, &image]).ok();
    let count = |part: &str| {
        fs::read_dir(host.data_root().join("images").join(part)).map_or(0, Iterator::count)
    };
    // While the archive is copied, while layers are unpacked, before the commit, and during it.
    for (part, entries) in [
        ("staging", 1),
        ("staging", 2),
        ("blobs/sha256", 1),
        ("layers", 1),
    ] {
        host.minictl("image prune -af").ok();
        let mut load = host.spawn(["load", "-i", &archive]);
        while count(part) < entries && !load.has_ended() {
            std::thread::yield_now();
        }
        load.kill9();
        if !host.minictl("images -q").ok().text().is_empty() {
            assert_eq!(version_of(&host, &image), "one");
        }
        host.minictl("image verify").ok().prints("No damage found");
        host.minictl(["load", "-i", &archive]).ok();
        assert_eq!(version_of(&host, &image), "one");
    }
}
