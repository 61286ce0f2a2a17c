//! `history`, `image verify`, `image prune` and `system df`.

use serde_json::json;
use tests::image::{Compression, Image, Layer};

use crate::host::push::{pulled, versioned};

#[test]
fn damage_is_found_and_repaired() {
    let mut host = tests::host!();
    let image = versioned("one", Compression::Gzip);
    let name = pulled(&mut host, "web:1", &image);
    host.minictl(format!(
        "history --human=false --format {{{{.ID}}}}={{{{.Size}}}} {name}"
    ))
    .ok()
    .has(&format!("{}=3\n<missing>=", &image.id()[7..19]));
    let store = host.data_root().join("images").display().to_string();
    host.sh(&format!("echo two > $(ls {store}/layers/*/fs/version)"))
        .ok();
    host.minictl("image verify --dry-run")
        .code(1)
        .has("/version differs");
    host.minictl("image verify").ok().has("repaired");
    host.minictl(format!("run --rm --network none {name} cat /version"))
        .ok()
        .prints("one");

    // Only the registry can replace a damaged layer, configuration or manifest.
    for digest in [
        image.layer_digests().remove(1),
        image.id(),
        tests::image::digest(image.top()),
    ] {
        host.sh(&format!("echo x > {store}/blobs/sha256/{}", &digest[7..]))
            .ok();
        host.minictl("image verify")
            .code(1)
            .has("deleted")
            .has("pull, load or build it again");
        host.minictl(["pull", "-q", &name]).ok();
        host.minictl("image verify").ok().prints("No damage found");
    }
}

#[test]
fn every_byte_is_explained_and_every_image_stays_for_a_reason() {
    let mut host = tests::host!();
    let used = pulled(&mut host, "used:1", &versioned("used", Compression::Gzip));
    let labelled =
        versioned("labelled", Compression::Gzip).configured(json!({"Labels": {"keep": "yes"}}));
    let labelled = pulled(&mut host, "labelled:1", &labelled);
    let plain = Image::new().layer(
        Layer::new().file("a", 0o644, "a").hardlink("b", "a"),
        Compression::Gzip,
    );
    let plain = pulled(&mut host, "plain:1", &plain);
    host.minictl(format!(
        "run --name user --network none {used} cp /bin/busybox /copy"
    ))
    .ok();

    let report = host.minictl("system df -v").ok();
    let row = |start: &str| {
        let line = report
            .lines()
            .into_iter()
            .find(|line| line.starts_with(start))
            .expect("a row");
        line.split_whitespace()
            .rev()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let store = host.data_root().join("images");
    host.sh(&format!("du -sB1 {} | cut -f1", store.display()))
        .ok()
        .prints(&row("Total")[0]);
    // From the right: containers, unique size, shared size.
    let of_used = row("127.0.0.1:5000/used");
    let of_plain = row("127.0.0.1:5000/plain");
    assert!(
        of_used[0] == "1" && of_used[1].ends_with("kB") && of_used[2].ends_with("MB"),
        "{report}"
    );
    assert!(
        of_plain[0] == "0" && of_plain[2] == "0B" && row("user")[0].ends_with("MB"),
        "{report}"
    );

    let count = || host.minictl("images -q").ok().lines().len();
    host.minictl("image prune -afv --filter until=2024-01-01")
        .ok()
        .has("container user uses it")
        .has("it was created after 2024-01-01");
    host.minictl("image prune -afv --min-free-space 1")
        .ok()
        .has("enough space is free");
    host.minictl("image prune -a --dry-run --filter label=keep=yes")
        .ok()
        .has(&format!("Would delete: {labelled}"))
        .has("it does not have the label keep=yes");
    assert_eq!(count(), 3);
    host.minictl("image prune -af --filter until=24h --filter label!=keep --min-free-space 1p")
        .ok()
        .has(&format!("Deleted Images:\n{plain}\nsha256:"));
    assert_eq!(count(), 2);
    host.minictl("rm user").ok();
}

#[test]
fn built_images_are_inspected_counted_and_pruned_as_in_docker() {
    let mut host = tests::host!();
    let base = host.busybox();
    let dockerfile = format!("FROM {base}\nCOPY Dockerfile /\nHEALTHCHECK CMD true\n");
    host.write_file("context/Dockerfile", dockerfile);
    let context = host.path("context").display().to_string();
    let id = host.minictl(format!("build -q {context}")).ok().text();
    let format = "{{json .Config.Healthcheck.Test}}";
    host.minictl(["image", "inspect", "-f", format, &id])
        .ok()
        .prints(r#"["CMD-SHELL","true"]"#);
    // The build cache keeps all layers, but it can be pruned too.
    let reclaimable = host.minictl("system df --format {{.Reclaimable}}").ok();
    assert!(reclaimable.lines()[0].ends_with("(100%)"), "{reclaimable}");
    host.minictl("image prune -f")
        .ok()
        .has(&format!("Deleted Images:\n{id}\n"));
}
