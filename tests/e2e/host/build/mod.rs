//! `minictl build`. The rules that need no container are tested in the crates `dockerfile` and
//! `builder`.

mod cache;
mod commands;
mod copies;
mod faults;
mod root;
mod sources;
mod users;

use tests::command::Output;
use tests::host::Host;

/// Writes `context/Dockerfile`, in which `BASE` stands for busybox, and returns the path of the
/// context.
fn context(host: &mut Host, dockerfile: &str) -> String {
    let base = host.busybox();
    host.write_file("context/Dockerfile", dockerfile.replace("BASE", &base));
    host.path("context").display().to_string()
}

/// Runs a script in an image.
#[track_caller]
fn inside(host: &Host, image: &str, script: &str) -> Output {
    let run = ["run", "--rm", "--network", "none", "--user", "0", image];
    host.minictl([&run[..], &["sh", "-ec", script]].concat())
        .ok()
}

/// The instructions that ran, without those that came from the cache, in the order in which they
/// started.
fn executed(build: &Output) -> Vec<&str> {
    let steps = build.stderr.lines().filter_map(|line| {
        let (number, title) = line.split_once(" [")?;
        Some((number, title.split_once("] ")?.1))
    });
    steps
        .filter(|(number, _)| !build.stderr.contains(&format!("{number} CACHED\n")))
        .map(|(_, instruction)| instruction)
        .collect()
}

/// The names in each layer of an image, bottom first.
fn layers(host: &Host, image: &str) -> Vec<String> {
    let store = host.data_root().join("images");
    let read = |path: std::path::PathBuf| -> serde_json::Value {
        serde_json::from_slice(&std::fs::read(path).expect("a file of the store")).expect("JSON")
    };
    let blob = |digest: &serde_json::Value| {
        let digest = digest.as_str().expect("a digest");
        store.join("blobs").join(digest.replace(':', "/"))
    };
    let name = read(store.join(format!("refs/docker.io%2Flibrary%2F{image}%3Alatest.json")));
    let manifest = read(blob(&name["manifest"]));
    let names = |layer: &serde_json::Value| {
        let list = format!("tar -tzf {}", blob(&layer["digest"]).display());
        host.sh(&list).ok().lines().join(" ")
    };
    let layers = manifest["layers"].as_array().expect("layers");
    layers.iter().map(names).collect()
}
