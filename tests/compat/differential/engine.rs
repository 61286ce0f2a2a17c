//! One of the two engines, on a host of its own: runs lines of a script and observes their effect.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};
use tests::docker::Docker;
use tests::host::binary;
use tests::image::Image;
use tests::registry::Registry;
use tests::{Cluster, Host, Output, eventually};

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

/// The label of a task's container with the value `STACK_SERVICE.SLOT.ID`.
const TASK_NAME: &str = "mini.task.name";

/// The node of the cluster.
const NODE: &str = "node1";

/// Where an engine runs.
enum Machine {
    Host(Box<Host>),
    /// A cluster of one node, on which applications become stacks.
    Cluster(Box<Cluster>),
}

/// An engine under test: mini or Docker.
pub(crate) struct Engine {
    machine: Machine,
    /// The commands that set the variables of scripts.
    exports: String,
    /// The directory of the volumes, once a script has begun.
    volumes: PathBuf,
    pub(crate) daemon: Option<Docker>,
    /// The IDs of the containers that earlier commands have created.
    known: BTreeSet<String>,
    /// The volumes that have passed from one container to another.
    passed_on: BTreeSet<String>,
}

impl Engine {
    /// Sets up mini on a host without a daemon. Returns `None` without root.
    pub(crate) fn mini() -> Option<Engine> {
        let minictl = binary("minictl").display().to_string();
        Engine::on_host(&minictl, &format!("{minictl} compose"))
    }

    /// Starts mini as a cluster of one node. Returns `None` without root.
    pub(crate) fn stack() -> Option<Engine> {
        let mut cluster = Cluster::start(1, 0)?;
        let images = push_images(cluster.registry(&[NODE]));
        let machine = Machine::Cluster(Box::new(cluster));
        Some(Engine::new(machine, &images, "minictl", "minictl compose"))
    }

    /// Starts Docker. Returns `None` without root.
    pub(crate) fn docker() -> Option<Engine> {
        let variable =
            |name| std::env::var(name).expect("`make differential` says where Docker is");
        let client = variable("MINI_DOCKER") + "/usr/bin/docker";
        let mut engine = Engine::on_host(&client, &variable("MINI_COMPOSE"))?;

        let daemon = Docker::start(engine.host(), &engine.host().data_root());
        let socket = daemon.socket();
        engine.exports += &format!(" DOCKER_HOST=unix://{}", socket.display());
        if let Machine::Host(host) = &mut engine.machine {
            host.allow_leaks();
        }
        engine.daemon = Some(daemon);
        Some(engine)
    }

    fn on_host(client: &str, compose: &str) -> Option<Engine> {
        let mut host = Host::start()?;
        let images = push_images(host.registry());
        let machine = Machine::Host(Box::new(host));
        Some(Engine::new(machine, &images, client, compose))
    }

    fn new(machine: Machine, images: &str, client: &str, compose: &str) -> Engine {
        let engine = Engine {
            machine,
            exports: format!("export {images} engine='{client}' compose='{compose}'"),
            volumes: PathBuf::new(),
            daemon: None,
            known: BTreeSet::new(),
            passed_on: BTreeSet::new(),
        };
        fs::create_dir(engine.host().path("shop")).expect("the directory of the project");
        engine
    }

    pub(crate) fn host(&self) -> &Host {
        match &self.machine {
            Machine::Host(host) => host,
            Machine::Cluster(cluster) => cluster.host(),
        }
    }

    /// Whether its applications are stacks.
    pub(crate) fn is_cluster(&self) -> bool {
        matches!(self.machine, Machine::Cluster(_))
    }

    /// Removes what the previous script has left, and begins a new one.
    pub(crate) fn reset(&mut self) {
        self.clear();
        self.passed_on.clear();
        self.sh("$engine image inspect $PLAIN $STATEFUL || { $engine pull $PLAIN; $engine pull $STATEFUL; }").ok();
        self.sh(PRELUDE).ok();

        let data = self.sh("$engine volume inspect --format '{{.Mountpoint}}' outside");
        let data = PathBuf::from(data.ok().text());
        self.volumes = data.ancestors().nth(2).expect("a directory").to_owned();
    }

    fn clear(&self) {
        if self.is_cluster() {
            self.sh("$engine stack ls --format '{{.Name}}' | xargs -r $engine stack down")
                .ok();
            // A volume is protected until the node has heard that its stack is gone.
            eventually("the volumes are removed", || {
                let remove = "$engine ps -aq | xargs -r $engine rm -f
                              $engine volume ls -q | xargs -r $engine volume rm";
                (self.sh(remove).code == 0).then_some(())
            });
        }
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
            let objects = objects.filter(|object| !is_of_cluster(object));
            facts.extend(objects.map(|object| (object, "kept".to_owned())));
        }
        Some(Outcome { output, facts })
    }

    fn observe_containers(&mut self, line: usize, begun: &str, facts: &mut Facts) {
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
            let volumes = mounts.filter(|mount| mount["Type"] == "volume");
            for mount in volumes.filter(|mount| !is_of_cluster(&text(&mount["Name"]))) {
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
    /// result. Of those that a slot of a stack has had, only the newest counts.
    fn settled_containers(&self) -> Vec<Value> {
        let is_changing = |one: &Value| {
            let state = &one["State"];
            let is_job = one["Config"]["Cmd"][0] != "sleep";
            state["Status"] == "running" && (is_job || state["Health"]["Status"] == "starting")
        };
        eventually("the containers settle", || {
            let list = "set -- $($engine ps -aq); if [ $# = 0 ]; then echo []; else $engine inspect $@; fi";
            let mut all: Vec<Value> = serde_json::from_str(&self.sh(list).stdout).ok()?;
            all.sort_by_key(|one| (slot_of(one), Reverse(text(&one["Created"]))));
            all.dedup_by_key(|one| slot_of(one));
            (!all.iter().any(is_changing)).then_some(all)
        })
    }

    fn observe_volumes(&self, line: usize, facts: &mut Facts) {
        let names = self.sh("$engine volume ls -q").ok().lines();
        for name in names.into_iter().filter(|name| !is_of_cluster(name)) {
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
        let path = self.volumes.join(volume).join("_data/marker");
        if !path.exists() {
            let origin = if is_anonymous(volume) { place } else { volume };
            fs::write(&path, format!("{origin} @{line}")).expect("write a marker");
        }
        fs::read_to_string(path).expect("read a marker")
    }

    fn sh(&self, script: &str) -> Output {
        let directory = self.host().path("shop");
        let script = format!("cd {}; {}\n{script}", directory.display(), self.exports);
        match &self.machine {
            Machine::Host(host) => host.sh(&script),
            Machine::Cluster(cluster) => cluster.sh(NODE, &script),
        }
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

/// Pushes the images of scripts, and returns the assignments of their variables.
fn push_images(registry: &Registry) -> String {
    let with_volume = Image::busybox().configured(json!({"Volumes": {"/image": {}}}));
    let plain = registry.push("plain", "latest", &Image::busybox());
    let stateful = registry.push("stateful", "latest", &with_volume);
    format!("PLAIN={plain} STATEFUL={stateful}")
}

/// Returns the name of a container, or for a task the name that Compose has for its slot.
fn slot_of(container: &Value) -> String {
    let task = text(&container["Config"]["Labels"][TASK_NAME]);
    match task.rsplit_once('.') {
        Some((slot, _)) if !slot.contains("-run-") => slot.replace(['_', '.'], "-"),
        _ => text(&container["Name"]).replace('/', ""),
    }
}

/// Whether a volume, network or image is one that only a cluster needs. It keeps relative bind
/// mounts in volumes and images.
fn is_of_cluster(name: &str) -> bool {
    ["_files.", "cluster.local/", "ingress", "gwbridge"]
        .iter()
        .any(|part| name.contains(part))
}

/// The anonymous volumes of a stack are named after their slots, such as `shop_a.1.ID`.
fn is_anonymous(volume: &str) -> bool {
    volume.len() == 64 || volume.contains('.')
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
