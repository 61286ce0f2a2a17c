//! `tag`, `push`, `search` and `manifest`, with a real registry and with skopeo.

use serde_json::json;
use tests::image::{Compression, Image, Layer, busybox_layer, digest};
use tests::registry::{PASSWORD, Registry, USER};

/// busybox with a file `/version`.
pub(crate) fn versioned(version: &str, compression: Compression) -> Image {
    let file = Layer::new().file("version", 0o644, version);
    Image::new()
        .layer(busybox_layer(), compression)
        .layer(file, compression)
}

/// Pulls an image from the host's registry, and returns its name.
pub(crate) fn pulled(host: &mut tests::Host, name: &str, image: &Image) -> String {
    let (repository, tag) = name.split_once(':').expect("a tag");
    let name = host.registry().push(repository, tag, image);
    host.minictl(["pull", "-q", &name]).ok();
    name
}

#[test]
fn an_image_that_is_pushed_after_a_login_can_be_pulled_by_others() {
    let mut host = tests::host!();
    let registry = Registry::start(host.namespaces(), &host.path("private"), 5001, Some(()));
    let image = versioned("one", Compression::Gzip);
    let index = Image::index(&[("linux/amd64", &image)]);
    let source = pulled(&mut host, "source:1", &index);
    let web = "127.0.0.1:5001/team/web";
    host.minictl(format!("push {web}:1"))
        .refused(1, &["minictl tag"]);
    host.minictl(format!("tag {source} {web}@{}", image.id()))
        .refused(1, &["digest"]);
    host.minictl(format!("tag {source} {web}:1")).ok();
    host.minictl(format!("image tag {} {web}:2", &image.id()[7..19]))
        .ok();
    host.minictl(format!("push {web}"))
        .refused(1, &["its tags are: 1, 2"]);
    host.minictl(format!("push {web}:1"))
        .refused(1, &["minictl login 127.0.0.1:5001"]);
    host.minictl(["login", "-u", USER, "-p", PASSWORD, "127.0.0.1:5001"])
        .ok();

    let pushed = digest(image.top());
    let layer = &image.layer_digests()[0][7..19];
    host.minictl(format!("push --all-tags {web}"))
        .ok()
        .has(&format!("{layer}: Pushed"))
        .has(&format!("{layer}: Layer already exists"))
        .has(&format!("2: digest: {pushed}"));
    host.minictl(["image", "inspect", "-f", "{{.RepoDigests}}", &source])
        .ok()
        .prints(&format!(
            "[127.0.0.1:5000/source@{} {web}@{pushed}]",
            digest(index.top())
        ));
    let other = "127.0.0.1:5001/other:1";
    host.minictl(format!("tag {source} {other}")).ok();
    host.minictl(format!("image push {other}"))
        .ok()
        .has("Mounted from team/web");
    host.minictl(format!("push -q {other} {web}:1"))
        .ok()
        .prints(&format!("{other}\n{web}:1"));
    let copy = host.path("copy").display().to_string();
    host.sh(&format!(
        "skopeo copy -q --src-tls-verify=false docker://{other} dir:{copy}; sha256sum {copy}/manifest.json"
    ))
    .ok()
    .has(&pushed[7..]);
    host.minictl("search --format {{.Name}} 127.0.0.1:5001/we")
        .ok()
        .prints(web);

    drop(registry);
    host.minictl(format!("push {other}"))
        .refused(1, &["to 127.0.0.1:5001", "connection refused"]);
}

#[test]
fn an_image_is_pushed_although_its_layers_came_with_another_one() {
    let mut host = tests::host!();
    let first = pulled(&mut host, "first:1", &versioned("same", Compression::Zstd));
    let second =
        versioned("same", Compression::Gzip).configured(json!({"Cmd": ["cat", "/version"]}));
    let second = pulled(&mut host, "second:1", &second);
    let copy = "127.0.0.1:5000/copy:1";
    host.minictl(format!("tag {second} {copy}")).ok();
    host.minictl(format!("rmi {first} {second}")).ok();
    host.minictl(format!("push {copy}")).ok();
    host.minictl(format!("rmi {copy}")).ok();
    host.minictl(format!("run --rm --network none {copy}"))
        .ok()
        .prints("same");
}

#[test]
fn a_manifest_list_gives_each_platform_its_image() {
    let mut host = tests::host!();
    let amd = host
        .registry()
        .push("web", "amd", &versioned("amd", Compression::Gzip));
    let arm = Image::new()
        .layer(
            Layer::new().file("version", 0o644, "arm"),
            Compression::Gzip,
        )
        .architecture("arm");
    let elsewhere = host.registry().push("elsewhere", "arm", &arm);
    let list = "127.0.0.1:5000/web:all";
    host.minictl(format!("manifest create {list} {amd} {amd}x"))
        .refused(1, &["not found"]);
    host.minictl(format!("manifest create {list} redis"))
        .refused(1, &["another registry"]);
    host.minictl(format!("manifest create {list} {amd}")).ok();
    host.minictl(format!("manifest create {list} {elsewhere}"))
        .refused(1, &["--amend"]);
    host.minictl(format!("manifest create --amend {list} {elsewhere} {amd}"))
        .ok();
    host.minictl(format!("manifest annotate --variant v6 {list} {elsewhere}"))
        .ok();
    let local = host.minictl(format!("manifest inspect {list}")).ok().json();
    assert_eq!(
        local["manifests"].as_array().map(Vec::len),
        Some(2),
        "{local:#}"
    );
    let pushed = host
        .minictl(format!("manifest push --purge {list}"))
        .ok()
        .text();
    host.minictl(format!("manifest rm {list}"))
        .refused(1, &["not found"]);

    assert_eq!(
        host.minictl(format!("manifest inspect {list}")).ok().json(),
        local
    );
    let details = host
        .minictl(format!("manifest inspect -v {list}"))
        .ok()
        .json();
    let platform = json!({"os": "linux", "architecture": "arm", "variant": "v6"});
    assert_eq!(
        details[0]["Descriptor"]["platform"], platform,
        "{details:#}"
    );
    host.minictl(format!(
        "run --rm --network none 127.0.0.1:5000/web@{pushed} cat /version"
    ))
    .ok()
    .prints("amd");
    let copy = host.path("copy").display().to_string();
    host.sh(&format!(
        "skopeo copy -q --override-arch arm --override-variant v6 --src-tls-verify=false docker://{list} dir:{copy}; sha256sum {copy}/manifest.json"
    ))
    .ok()
    .has(&digest(arm.top())[7..]);
    host.minictl(format!("manifest create {list}2 {list}")).ok();
    host.minictl(format!("manifest rm {list}2")).ok();
}
