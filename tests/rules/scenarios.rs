//! Every command that changes something is a step of the random operator, or is left out for a
//! reason.

use tests::images::repository;

/// The last words of commands that change nothing.
const READING: &str = "attach backups completion config deployments df diff doctor du events export extract \
    files history images info inspect jobs logs ls outdated plan port ps requests save search services \
    show snapshots stats status top verify version volumes wait why";

/// Commands that are not steps, with the reason. A noun stands for all of its verbs.
const LEFT_OUT: &[(&str, &str)] = &[
    (
        "up, down, scale, stack deploy, container run, container rm",
        "other spellings of steps",
    ),
    (
        "container, create, start, stop, restart, kill, pause, unpause, rename, update, exec, cp, \
         compose create, compose kill, \
         compose pause, compose unpause, compose rm, compose scale, compose exec, compose cp, \
         compose watch, network",
        "they act on containers and networks of one host, and `make differential` types them",
    ),
    (
        "image, manifest, builder, build, pull, push, tag, load, import, commit, rmi, login, \
         logout, compose build, compose pull, compose push, compose commit",
        "they make and store images, and the operator's images come from a registry",
    ),
    (
        "service create, service update, service rollback, service rm, secret, config",
        "the operator changes these through the compose file",
    ),
    (
        "service approve, service cancel",
        "the operator's file has no canaries",
    ),
    (
        "service move, service exec, volume rm-snapshot, system prune",
        "they can give up or change data on purpose, and the model has no rule for that yet",
    ),
    (
        "cluster init, cluster update, cluster ca, cluster unlock, cluster unlock-key, \
         node approve, node promote, node demote",
        "they are about managers and trust, and the operator's cluster has one manager",
    ),
    (
        "cluster upgrade, node add, system install, system start-containers, \
         system stop-containers, adopt",
        "they need machines with systemd: see tests/servers and tests/vm",
    ),
    (
        "compose adopt",
        "it needs a project on a manager, and the operator's manager runs no containers",
    ),
    (
        "follow now, follow pause, follow resume, follow rm",
        "they only decide when a push is deployed, and the operator's `follow add` does that at once",
    ),
    (
        "env",
        "they deploy as `up` or `follow now` does, and the operator's file has no variables",
    ),
    (
        "debug, port-forward, maintenance",
        "they change no deployment, volume or node",
    ),
    (
        "alert, certificate, context, key, ui, docker-socket, system dial-stdio, internal, lab",
        "they change no service, volume or node",
    ),
];

#[test]
fn every_command_that_changes_something_is_a_step_or_has_a_reason() {
    let steps = scenario::typed_commands();
    let mut missing = commands();
    missing.retain(|command| {
        let verb = command.rsplit(' ').next().expect("a command has a word");
        let is_reading = READING.split_whitespace().any(|word| word == verb);
        let is_left_out = left_out().any(|name| covers(name, command));
        !is_reading && !is_left_out && !steps.contains(&command.as_str())
    });
    assert!(
        missing.is_empty(),
        "add {missing:?} to tests/sim/scenario/src/verb.rs, or to the lists in this file"
    );
}

#[test]
fn the_lists_name_only_commands_that_exist() {
    let commands = commands();
    let steps = scenario::typed_commands();
    for name in left_out().chain(steps.iter().copied()) {
        let exists = commands.iter().any(|command| covers(name, command));
        assert!(exists, "minictl has no command `{name}`");
    }
    for name in left_out() {
        assert!(
            !steps.iter().any(|step| covers(name, step)),
            "`{name}` is a step"
        );
    }
}

fn left_out() -> impl Iterator<Item = &'static str> {
    LEFT_OUT.iter().flat_map(|(names, _)| names.split(", "))
}

/// Whether a command has this name, or is a verb of this noun.
fn covers(name: &str, command: &str) -> bool {
    command == name || command.starts_with(&format!("{name} "))
}

/// Returns the commands of `minictl` without their aliases, and without bare nouns.
fn commands() -> Vec<String> {
    let path = repository().join("cli/src/arguments/snapshots/commands.snap");
    let snapshot = std::fs::read_to_string(path).expect("the commands of minictl");
    let (_header, list) = snapshot.rsplit_once("---\n").expect("a snapshot");
    let names: Vec<&str> = list.lines().collect();
    let is_noun = |name: &str| {
        names
            .iter()
            .any(|other| *other != name && covers(name, other))
    };
    let verbs = names.iter().filter(|name| !is_noun(name));
    verbs.map(|name| (*name).to_owned()).collect()
}
