//! One of the two engines, on a host of its own: runs lines of a script and observes their effect.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};
use tests::docker::Docker;
use tests::host::binary;
use tests::image::Image;
use tests::{Host, Output, eventually};

use crate::script::PRELUDE;

/// The fact that is the exit code. It alone has no effect on later commands.
pub(crate) const RESULT: &str = "result";

/// Values by their subject, such as `container shop-a-1`. Neither has IDs or times.
type Facts = BTreeMap<String, String>;

/// What a command has printed, and the state after it.
pub(crate) struct Outcome {
    pub(crate) output: Output,
    pub(crate) facts: Facts,
}

/// An engine under test: mini or Docker.
pub(crate) struct Engine {
    pub(crate) host: Host,
    pub(crate) daemon: Option<Docker>,
    /// The IDs of the containers that earlier commands have created.
    known: BTreeSet<String>,
    /// The volumes that have passed from one container to another.
    passed_on: BTreeSet<String>,
}

impl Engine {
    /// Sets up mini. Returns `None` without root.
    pub(crate) fn mini() -> Option<Engine> {
        let minictl = binary("minictl").display().to_string();
        Engine::new(&minictl, &format!("{minictl} compose"))
    }

    /// Starts Docker. Returns `None` without root.
    pub(crate) fn docker() -> Option<Engine> {
        let variable =
            |name| std::env::var(name).expect("`make differential` says where Docker is");
        let client = variable("MINI_DOCKER") + "/usr/bin/docker";
        let mut engine = Engine::new(&client, &variable("MINI_COMPOSE"))?;
        let host = &mut engine.host;
        let daemon = Docker::start(host, &host.data_root());
        host.set_env(
            "DOCKER_HOST",
            format!("unix://{}", daemon.socket().display()),
        );
        host.allow_leaks();
        engine.daemon = Some(daemon);
        Some(engine)
    }

    fn new(client: &str, compose: &str) -> Option<Engine> {
        let mut host = Host::start()?;
        let with_volume = Image::busybox().configured(json!({"Volumes": {"/image": {}}}));
        for (variable, image) in [("PLAIN", Image::busybox()), ("STATEFUL", with_volume)] {
            let reference = host
                .registry()
                .push(&variable.to_lowercase(), "latest", &image);
            host.set_env(variable, reference);
        }
        host.set_env("engine", client);
        host.set_env("compose", compose);
        fs::create_dir(host.path("shop")).expect("the directory of the project");
        Some(Engine {
            host,
            daemon: None,
            known: BTreeSet::new(),
            passed_on: BTreeSet::new(),
        })
    }

    /// Removes what the previous script has left, and begins a new one.
    pub(crate) fn reset(&mut self) {
        self.clear();
        self.sh("$engine image inspect $PLAIN $STATEFUL || { $engine pull $PLAIN; $engine pull $STATEFUL; }").ok();
        self.sh(PRELUDE).ok();
    }

    fn clear(&self) {
        self.sh(
            "$engine ps -aq | xargs -r $engine rm -f; $engine volume prune -af
                 $engine network prune -f; find . -mindepth 1 -delete",
        )
        .ok();
    }

    /// Runs the line with this index. `None` if it only writes a file.
    pub(crate) fn run(&mut self, line: usize, command: &str) -> Option<Outcome> {
        let begun = self.sh("date -u +%FT%T.%N").ok().text();
        let output = self.sh(command);
        if command.starts_with("echo") {
            output.ok();
            return None;
        }
        let mut facts = Facts::from([(RESULT.to_owned(), output.code.to_string())]);
        self.observe_containers(line, &begun, &mut facts);
        self.observe_volumes(line, &mut facts);
        if command.contains(" down") {
            let lists = "$engine network ls --format 'network {{.Name}}'
                         $engine images --format 'image {{.Repository}}'";
            let objects = self.sh(lists).ok().lines().into_iter();
            facts.extend(objects.map(|object| (object, "kept".to_owned())));
        }
        Some(Outcome { output, facts })
    }

    fn observe_containers(&mut self, line: usize, begun: &str, facts: &mut Facts) {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        for container in self.settled_containers() {
            let id = text(&container["Id"]);
            let state = &container["State"];
            let name = text(&container["Name"]).replace('/', "");
            let change = match self.known.insert(id) {
                true => "new",
                false if state["StartedAt"].as_str() > Some(begun) => "started",
                false => "old",
            };
            facts.insert(
                format!("container {name}"),
                format!("{change} {}", text(&state["Status"])),
            );
            let mounts = container["Mounts"].as_array().into_iter().flatten();
            for mount in mounts.filter(|mount| mount["Type"] == "volume") {
                let place = format!("{name} {}", text(&mount["Destination"]));
                let marker = self.marker(&text(&mount["Name"]), line, &place);
                if change == "new" && !marker.ends_with(&format!("@{line}")) {
                    self.passed_on.insert(text(&mount["Name"]));
                }
                facts.insert(format!("data {place}"), marker);
            }
        }
    }

    /// Returns all containers, sorted by name, once jobs have ended and health checks have a
    /// result.
    fn settled_containers(&self) -> Vec<Value> {
        let is_changing = |one: &Value| {
            let state = &one["State"];
            let is_job = one["Config"]["Cmd"][0] != "sleep";
            state["Status"] == "running" && (is_job || state["Health"]["Status"] == "starting")
        };
        eventually("the containers settle", || {
            let list = "set -- $($engine ps -aq); if [ $# = 0 ]; then echo []; else $engine inspect $@; fi";
            let mut all: Vec<Value> = serde_json::from_str(&self.sh(list).stdout).ok()?;
            all.sort_by_key(|one| one["Name"].to_string());
            (!all.iter().any(is_changing)).then_some(all)
        })
    }

    fn observe_volumes(&self, line: usize, facts: &mut Facts) {
        let entries = fs::read_dir(self.volumes()).expect("the volumes").flatten();
        for entry in entries.filter(|entry| entry.path().join("_data").is_dir()) {
            let name = entry.file_name().display().to_string();
            let marker = self.marker(&name, line, "no container");
            let kept = if self.passed_on.contains(&name) {
                "passed on"
            } else {
                "kept"
            };
            if is_anonymous(&name) {
                facts.insert(format!("anonymous volume of {marker}"), kept.to_owned())
            } else {
                facts.insert(format!("volume {name}"), marker)
            };
        }
    }

    /// The content of a volume's marker file. An empty volume gets one that says when and where it
    /// was first seen, so that equal markers mean the same data.
    fn marker(&self, volume: &str, line: usize, place: &str) -> String {
        let path = self.volumes().join(volume).join("_data/marker");
        if !path.exists() {
            let origin = if is_anonymous(volume) { place } else { volume };
            fs::write(&path, format!("{origin} @{line}")).expect("write a marker");
        }
        fs::read_to_string(path).expect("read a marker")
    }

    fn volumes(&self) -> PathBuf {
        self.host.data_root().join("volumes")
    }

    fn sh(&self, script: &str) -> Output {
        self.host.sh(&format!(
            "cd {}\n{script}",
            self.host.path("shop").display()
        ))
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.clear();
        }
        if let Some(daemon) = &mut self.daemon {
            daemon.stop();
        }
    }
}

fn is_anonymous(volume: &str) -> bool {
    volume.len() == 64
}
