//! Tests the contract with real containers, using an image from our own password-protected
//! registry. Needs root and a built runtime.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engine::Config;
use futures_util::stream::{FuturesUnordered, StreamExt};
use model::{Health, MountKind, MountSpec, NetworkAttachment, RegistryAuth, Revision};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::{EngineExecutor, NodeInfo, Tunnel};
use crate::assigned_task::AssignedTask;
use crate::contract::{assigned_task, check};
use crate::executor::Executor;
use crate::step::Observed;

/// The Base64 form of the credentials `u:p`.
const AUTH: &str = "dTpw";
const PARENT: &str = "mini-test-worker";

fn runtime() -> Option<PathBuf> {
    let built = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../target/debug");
    let directory = std::env::var_os("MINI_BIN_DIR").map_or(built, PathBuf::from);
    testkit::has(testkit::Need::Privileges).then(|| directory.join("minirun"))
}

fn digest(bytes: &[u8]) -> String {
    let hash = Sha256::digest(bytes);
    hash.iter().fold("sha256:".to_owned(), |text, byte| {
        format!("{text}{byte:02x}")
    })
}

/// A registry with one image, whose root is empty.
fn registry() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let layer = vec![0_u8; 1024];
    let config = json!({
        "architecture": match std::env::consts::ARCH { "aarch64" => "arm64", _ => "amd64" },
        "os": "linux", "config": {},
        "rootfs": { "type": "layers", "diff_ids": [digest(&layer)] },
    })
    .to_string()
    .into_bytes();
    let image = "application/vnd.oci.image";
    let describe = |kind: &str, bytes: &[u8]| json!({"mediaType": format!("{image}.{kind}"), "digest": digest(bytes), "size": bytes.len()});
    let manifest = json!({
        "schemaVersion": 2, "mediaType": format!("{image}.manifest.v1+json"),
        "config": describe("config.v1+json", &config), "layers": [describe("layer.v1.tar", &layer)],
    })
    .to_string()
    .into_bytes();
    std::thread::spawn(move || {
        let blobs = [layer, config, manifest.clone()];
        for stream in listener.incoming() {
            let blobs = blobs.clone();
            let manifest = manifest.clone();
            std::thread::spawn(move || serve(stream.unwrap(), &blobs, &manifest));
        }
    });
    address
}

fn serve(mut stream: TcpStream, blobs: &[Vec<u8>], manifest: &[u8]) {
    /// The first byte of a TLS handshake.
    const HANDSHAKE: u8 = 22;
    let mut first = [0];
    if stream.peek(&mut first).is_err() || first == [HANDSHAKE] {
        // The client may have hung up.
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
        return;
    }
    let mut lines = BufReader::new(stream.try_clone().unwrap()).lines();
    let request = lines.next().and_then(Result::ok).unwrap_or_default();
    let mut known = false;
    let mut words = request.split(' ');
    let is_head = words.next() == Some("HEAD");
    let path = words.next().unwrap_or_default();
    for line in lines.map_while(Result::ok) {
        if line.is_empty() {
            break;
        }
        known |= line.to_lowercase() == format!("authorization: basic {}", AUTH.to_lowercase());
    }
    let (status, body) = match (known, path.rsplit('/').next().unwrap_or_default()) {
        (false, _) => ("401 Unauthorized", &b"{}"[..]),
        (true, "latest") => ("200 OK", manifest),
        (true, name) => match blobs.iter().find(|blob| digest(blob) == name) {
            Some(blob) => ("200 OK", blob.as_slice()),
            None if path == "/v2/" => ("200 OK", &b"{}"[..]),
            None => ("404 Not Found", &b"{}"[..]),
        },
    };
    let kind = if body == manifest {
        "application/vnd.oci.image.manifest.v1+json"
    } else {
        "application/octet-stream"
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nWWW-Authenticate: Basic realm=\"test\"\r\nContent-Type: {kind}\r\nDocker-Content-Digest: {}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        digest(body),
        body.len()
    );
    let body = if is_head { &[][..] } else { body };
    // The client may have hung up.
    let _ = stream
        .write_all(head.as_bytes())
        .and_then(|()| stream.write_all(body));
}

/// A container with the programs of this host, and no network.
fn ordinary(image: &str, revision: &mut Revision) {
    let container = &mut revision.task.container;
    container.image = image.to_owned();
    container.registry_auth = Some(RegistryAuth { auth: AUTH.into() });
    container.env = vec!["PATH=/usr/bin:/bin".to_owned()];
    let programs = ["/bin", "/lib", "/lib64", "/usr"]
        .into_iter()
        .filter(|path| Path::new(path).exists());
    container.mounts = programs
        .map(|path| MountSpec {
            kind: MountKind::Bind.into(),
            source: path.to_owned(),
            target: path.to_owned(),
            read_only: true,
            ..MountSpec::default()
        })
        .collect();
    container.init = true;
    revision.task.networks = vec![NetworkAttachment::new("none")];
}

struct Bench {
    dir: tempfile::TempDir,
    runtime: PathBuf,
    image: String,
}

impl Drop for Bench {
    fn drop(&mut self) {
        // A test that fails may leave this mounted.
        let _ = nix::mount::umount(&self.dir.path().join("run/secrets"));
        for hierarchy in std::fs::read_dir("/sys/fs/cgroup")
            .into_iter()
            .flatten()
            .flatten()
        {
            // The last test removes them: others may be at work below.
            let _ = std::fs::remove_dir(hierarchy.path().join(PARENT).join("containers"));
            let _ = std::fs::remove_dir(hierarchy.path().join(PARENT));
        }
        let _ = std::fs::remove_dir(Path::new("/sys/fs/cgroup").join(PARENT).join("containers"));
        let _ = std::fs::remove_dir(Path::new("/sys/fs/cgroup").join(PARENT));
    }
}

impl Bench {
    fn new() -> Option<Bench> {
        Some(Bench {
            runtime: runtime()?,
            dir: tempfile::tempdir().unwrap(),
            image: format!("{}/app:latest", registry()),
        })
    }

    fn open(&self) -> EngineExecutor {
        let config = Config {
            data_root: self.dir.path().join("data"),
            run_root: self.dir.path().join("run"),
            cgroup_parent: PARENT.to_owned(),
            minirun: self.runtime.clone(),
            // The cleanup command does nothing, so the engine has to clean up.
            minictl: "/bin/true".into(),
            insecure_registries: Vec::new(),
        };
        let tunnel = Tunnel {
            run_root: config.run_root.clone(),
        };
        EngineExecutor::open(config, NodeInfo::default, "mini-ingress".into(), tunnel).unwrap()
    }

    fn assigned_task(
        &self,
        task: &str,
        script: &str,
        change: &dyn Fn(&mut Revision),
    ) -> AssignedTask {
        assigned_task(task, script, &|revision| {
            ordinary(&self.image, revision);
            change(revision);
        })
    }
}

#[tokio::test]
async fn real_containers_keep_the_contract() {
    let Some(bench) = Bench::new() else { return };
    let executor = bench.open();
    let spoiled = bench.assigned_task("spoiled", "true", &|revision| {
        revision.task.container.registry_auth = None;
    });
    let refused = executor.pull(&spoiled).await.unwrap_err().to_string();
    assert!(!refused.is_empty(), "without a password nothing is pulled");
    let missing = bench.assigned_task("missing", "true", &|revision| {
        revision.task.container.image = "127.0.0.1:1/image:1".to_owned();
        revision.task.container.pull = "never".to_owned();
    });
    check(
        &executor,
        &|revision| ordinary(&bench.image, revision),
        &missing,
    )
    .await;
}

#[tokio::test]
async fn a_secret_is_read_in_the_container_and_lies_in_memory() {
    let Some(bench) = Bench::new() else { return };
    let executor = bench.open();
    let script = "cat /run/secrets/key; stat -c ' %a %u' /run/secrets/key; touch /run/secrets/key 2>/dev/null && echo written";
    let mut assigned = bench.assigned_task("t1", script, &|revision| {
        revision.task.container.secrets.push(model::FileReference {
            source: "password".to_owned(),
            target: "key".to_owned(),
            uid: "33".to_owned(),
            gid: String::new(),
            mode: Some(0o440),
        });
    });
    let mut secret = model::Secret::default();
    secret.spec.name = "password".to_owned();
    secret.spec.data = "hush-hush".into();
    assigned.secrets.push(secret.into());
    executor.pull(&assigned).await.unwrap();
    let id = executor.prepare(&assigned).await.unwrap().id;
    executor.start(&assigned, &id).await.unwrap();
    executor
        .next(&id, &Observed::Running(Health::Unprobed))
        .await
        .unwrap();
    let mut logs = executor.logs(&id, Default::default()).await.unwrap();
    let mut printed = String::new();
    while let Some(line) = logs.lines.recv().await {
        printed += &String::from_utf8_lossy(&line.unwrap().data);
    }
    assert_eq!(printed, "hush-hush 440 33\n");
    let found = std::process::Command::new("grep")
        .args(["-r", "--one-file-system", "-l", "hush-hush"])
        .arg(bench.dir.path().join("data"))
        .arg(bench.dir.path().join("run").join("containers"))
        .output()
        .unwrap();
    let found = String::from_utf8_lossy(&found.stdout).into_owned();
    assert!(
        found.lines().all(|path| path.ends_with("/log")),
        "on disk: {found}"
    );
    let left = bench.dir.path().join("run/secrets/t1");
    assert!(!left.exists(), "it is forgotten with the end of the task");
    // The executor removes the secret even if no caller waits for the task.
    executor.start(&assigned, &id).await.unwrap();
    let mut wait = testkit::wait::Wait::start();
    while let Observed::Running(_) = executor.find().await.unwrap()["t1"].observed {
        assert!(wait.pause_async().await, "the task still runs");
    }
    assert!(!left.exists());
    executor.remove("t1", Some(&id)).await.unwrap();
    assert!(!bench.dir.path().join("run/secrets").exists());
}

#[tokio::test]
async fn another_executor_finds_what_one_has_left() {
    let Some(bench) = Bench::new() else { return };
    let assigned = bench.assigned_task("t1", "exec sleep 300", &|_| {});
    let first = bench.open();
    first.pull(&assigned).await.unwrap();
    let id = first.prepare(&assigned).await.unwrap().id;
    let live = first.start(&assigned, &id).await.unwrap();
    drop(first);
    let second = bench.open();
    assert_eq!(second.find().await.unwrap()["t1"].observed, live.observed);
    let (end, killed) = tokio::join!(second.next(&id, &live.observed), async {
        second.stop(&id, Some(Duration::ZERO), &|_, _| false).await
    });
    assert_eq!(end.unwrap().observed, killed.unwrap().observed);
    second.remove("t1", Some(&id)).await.unwrap();
    assert!(second.find().await.unwrap().is_empty());
}

#[tokio::test]
async fn networks_are_there_as_long_as_a_task_needs_them() {
    let Some(bench) = Bench::new() else { return };
    let executor = bench.open();
    let engine = &executor.0.engine;
    let networks = &executor.0.networks;
    let on = |task: &str, id: &str, subnet: &str| {
        let mut assigned = bench.assigned_task(task, "true", &|_| {});
        assigned.task.node_id = "w".to_owned();
        let slice = |node: &str, subnet: &str| model::Slice {
            node_id: node.to_owned(),
            subnet: subnet.to_owned(),
        };
        let mut network = model::Network {
            id: id.to_owned(),
            subnet: subnet.to_owned(),
            slices: vec![
                slice("other", "10.213.77.224/28"),
                slice("w", "10.213.77.240/28"),
            ],
            ..Default::default()
        };
        network.spec.name = "blog_front".to_owned();
        let options = [
            ("com.docker.network.driver.overlay.x", "1"),
            ("com.docker.network.driver.mtu", "1300"),
        ];
        let options = options.map(|(key, value)| (key.to_owned(), value.to_owned()));
        network.spec.options.extend(options);
        assigned.networks.push(network.into());
        assigned
    };
    let first = on("t1", "n1", "10.213.77.0/24");
    networks.ensure(engine, &first).unwrap();
    networks
        .ensure(engine, &on("t2", "n1", "10.213.77.0/24"))
        .unwrap();
    let made = engine.networks().get("blog_front").unwrap();
    assert_eq!(made.subnet.to_string(), "10.213.77.0/24");
    assert_eq!(made.labels["mini.network.id"], "n1");
    assert_eq!(
        (made.driver, made.mtu),
        (engine::Driver::Overlay, Some(1300))
    );
    let slices: Vec<String> = made.slices.iter().map(ToString::to_string).collect();
    assert_eq!(slices, ["10.213.77.240/28"]);
    networks.release(engine, "t1").unwrap();
    assert!(engine.networks().get("blog_front").is_ok(), "t2 needs it");
    networks.release(engine, "t2").unwrap();
    assert!(engine.networks().get("blog_front").is_err());

    // Leftovers of an earlier daemon, and a foreign network.
    networks.ensure(engine, &first).unwrap();
    super::networks::Networks::default().sweep(engine).unwrap();
    assert!(engine.networks().get("blog_front").is_err());
    networks.release(engine, "t1").unwrap();
    let own = engine::NetworkSpec {
        name: "blog_front".to_owned(),
        ..Default::default()
    };
    engine.networks().create(&own).unwrap();
    let assigned = on("t3", "n1", "10.213.77.0/24");
    let refused = networks.ensure(engine, &assigned).unwrap_err();
    assert!(
        refused
            .to_string()
            .contains("both have a network blog_front")
    );
    networks.release(engine, "t3").unwrap();
    networks.sweep(engine).unwrap();
    assert!(
        engine.networks().get("blog_front").is_ok(),
        "a person's stays"
    );
    engine.networks().remove("blog_front").unwrap();

    // A range that this node has in use: the task gets an error.
    let taken = engine::NetworkSpec {
        name: "taken".to_owned(),
        subnets: vec![network::Subnet::new(
            "10.213.77.0/24".parse::<network::Ipv4Net>().unwrap(),
        )],
        ..Default::default()
    };
    engine.networks().create(&taken).unwrap();
    let assigned = on("t4", "n2", "10.213.77.0/24");
    let refused = networks.ensure(engine, &assigned).unwrap_err().to_string();
    assert!(
        refused.contains("overlaps 10.213.77.0/24 of network \"taken\""),
        "{refused}"
    );
    engine.networks().remove("taken").unwrap();
    networks.ensure(engine, &assigned).unwrap();

    // Standalone containers can join while the network is offered.
    networks.release(engine, "t4").unwrap();
    assert!(engine.networks().get("blog_front").is_err());
    let mut offered = (*assigned.networks[0]).clone();
    offered.spec.attachable = true;
    let offer = |all: &[Arc<model::Network>]| networks.offer(engine, all, "w");
    let all = [Arc::new(offered)];
    assert_eq!(offer(&all), Vec::<String>::new());
    assert!(engine.networks().get("blog_front").unwrap().attachable);
    networks.ensure(engine, &assigned).unwrap();
    networks.release(engine, "t4").unwrap();
    networks.sweep(engine).unwrap();
    assert!(engine.networks().get("blog_front").is_ok());
    offer(&[]);
    assert!(engine.networks().get("blog_front").is_err());
    engine.networks().create(&taken).unwrap();
    let warnings = offer(&all);
    assert!(warnings[0].contains("network \"taken\""), "{warnings:?}");
    engine.networks().remove("taken").unwrap();

    // Without addresses for this node there is nothing to make.
    let mut assigned = on("t5", "n2", "10.213.77.0/24");
    let mut without = (*assigned.networks[0]).clone();
    without.slices.truncate(1);
    assigned.networks = vec![without.into()];
    let refused = networks.ensure(engine, &assigned).unwrap_err().to_string();
    assert!(refused.contains("addresses for this node"), "{refused}");
}

fn put_in_stack(revision: &mut Revision, stack: &str) {
    revision.task.container.labels = model::StackSpec::labels(stack);
}

/// Fails unless `other` ends while all of `stuck` still wait.
async fn overtakes<F: Future>(other: impl Future<Output = ()>, stuck: &mut FuturesUnordered<F>) {
    let later = async {
        // The others must have taken their turns first.
        tokio::time::sleep(Duration::from_millis(500)).await;
        tokio::time::timeout(testkit::wait::timeout(), other).await
    };
    tokio::select! {
        _ = stuck.next() => panic!("the work of the first stack has ended first"),
        ended = later => ended.expect("the second stack waits for the first"),
    }
}

#[tokio::test]
async fn a_stack_with_a_silent_registry_holds_up_no_pull_of_another() {
    let Some(bench) = Bench::new() else { return };
    let executor = bench.open();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let images = (0..8).map(|number| format!("{address}/app:{number}"));
    // The last one waits for a turn, and must not keep others from its image meanwhile.
    let slow: Vec<AssignedTask> = images
        .chain([bench.image.clone()])
        .map(|image| {
            bench.assigned_task("slow", "true", &|revision| {
                put_in_stack(revision, "slow");
                revision.task.container.image.clone_from(&image);
                revision.task.container.pull = "always".to_owned();
            })
        })
        .collect();
    let other = bench.assigned_task("other", "true", &|revision| put_in_stack(revision, "other"));

    let mut stuck = slow.iter().map(|task| executor.pull(task)).collect();
    overtakes(async { executor.pull(&other).await.unwrap() }, &mut stuck).await;
}

#[tokio::test]
async fn a_stack_whose_start_is_stuck_holds_up_no_task_of_another() {
    let Some(bench) = Bench::new() else { return };
    let executor = bench.open();
    let with_writable_files = |stack: &str| {
        let volumes = executor.0.engine.volumes();
        volumes
            .ensure_with_files(stack, &Default::default(), None, |_| Ok(()))
            .unwrap();
        bench.assigned_task(stack, "true", &|revision| {
            put_in_stack(revision, stack);
            revision.task.container.mounts.push(MountSpec {
                kind: MountKind::Volume.into(),
                source: stack.to_owned(),
                target: "/conf".to_owned(),
                files: Some(model::ProjectFiles {
                    folder: None,
                    path: "./conf".to_owned(),
                    subpath: None,
                    content: Some(Default::default()),
                }),
                ..MountSpec::default()
            });
        })
    };
    let slow = with_writable_files("slow");
    let other = with_writable_files("other");
    executor.pull(&slow).await.unwrap();
    let id = executor.prepare(&slow).await.unwrap().id;

    // A start takes this lock when it has its thread and the files of its volumes.
    let directory = bench.dir.path().join("data/containers").join(&id);
    let lock = sys::lock::Lock::wait(std::fs::File::open(directory).unwrap()).unwrap();
    let mut stuck = (0..10).map(|_| executor.start(&slow, &id)).collect();
    let life = async {
        let id = executor.prepare(&other).await.unwrap().id;
        executor.start(&other, &id).await.unwrap();
        executor.remove("other", Some(&id)).await.unwrap();
    };
    overtakes(life, &mut stuck).await;

    drop(lock);
    stuck.count().await;
    executor.remove("slow", Some(&id)).await.unwrap();
}
