//! Suggestions for Docker's verbs and options that `minictl` spells differently or doesn't have.
//! Pure.

/// Verbs: the command before them (empty for `minictl` itself), the verbs, and the suggestion.
const VERBS: &[(&str, &[&str], &str)] = &[
    // Compose.
    (
        "compose",
        &["publish"],
        "compose files are not stored in registries; use `minictl compose push` for the images",
    ),
    (
        "compose",
        &["bridge"],
        "compose files are not converted for Kubernetes; use `minictl stack up` to deploy them to a cluster",
    ),
    // Stacks and services.
    (
        "",
        &["deploy"],
        "use `minictl up -d` in the folder of the compose file, on one host or in a cluster",
    ),
    (
        "",
        &["status"],
        "use `minictl ps -p APPLICATION`, or `minictl ui`",
    ),
    (
        "",
        &["task"],
        "use `minictl service ps SERVICE` to list tasks, and `minictl inspect TASK` for details",
    ),
    ("system", &["doctor"], "use `minictl doctor`"),
    ("stack", &["logs"], "use `minictl logs -p STACK`"),
    (
        "service",
        &["restart"],
        "use `minictl restart APPLICATION/SERVICE`, or `minictl service update --force SERVICE`",
    ),
    (
        "service",
        &["stop", "kill", "pause"],
        "use `minictl service scale SERVICE=0` to stop all its tasks",
    ),
    (
        "service",
        &["start", "unpause", "up", "down"],
        "use `minictl service scale SERVICE=NUMBER`",
    ),
    (
        "service",
        &["run", "deploy", "add"],
        "use `minictl service create`",
    ),
    (
        "service",
        &["top", "attach", "cp"],
        "use `minictl service exec SERVICE COMMAND` to run a command in one of its tasks",
    ),
    (
        "service",
        &["port", "status", "show", "describe"],
        "use `minictl service inspect --pretty SERVICE`",
    ),
    ("service", &["tasks"], "use `minictl service ps SERVICE`"),
    (
        "service",
        &["history"],
        "use `minictl service ps SERVICE` for its former tasks; `minictl service rollback SERVICE` returns to what ran before",
    ),
    (
        "service",
        &["delete", "del"],
        "use `minictl service rm SERVICE`",
    ),
    (
        "service",
        &["rename"],
        "the name of a service can't be changed; use `minictl service create` and `minictl service rm SERVICE`",
    ),
    (
        "stack",
        &["run"],
        "use `minictl compose run SERVICE COMMAND` for a one-off command",
    ),
    (
        "stack",
        &["start", "create", "update", "apply"],
        "use `minictl stack up`; it changes only what differs",
    ),
    (
        "stack",
        &["stop", "delete", "destroy"],
        "use `minictl stack down STACK`",
    ),
    (
        "stack",
        &["restart"],
        "use `minictl compose restart -p STACK`",
    ),
    (
        "stack",
        &["scale"],
        "use `minictl scale STACK/SERVICE=NUMBER`",
    ),
    (
        "stack",
        &["inspect", "status", "tasks"],
        "use `minictl stack ps STACK` for its tasks, `minictl stack services STACK` for its services",
    ),
    (
        "stack",
        &["exec"],
        "use `minictl exec STACK/SERVICE COMMAND`",
    ),
    ("stack", &["diff"], "use `minictl plan`"),
    (
        "stack",
        &["validate", "convert"],
        "use `minictl stack config`",
    ),
    (
        "stack",
        &["pull", "build", "push"],
        "the nodes pull the images themselves; use `minictl build --push` first",
    ),
    (
        "secret",
        &["update", "edit", "rotate"],
        "a secret can't be changed; create another one, then `minictl service update --secret-rm OLD --secret-add NEW SERVICE`",
    ),
    (
        "secret",
        &["get", "show", "cat"],
        "the content of a secret is never shown; `minictl secret inspect SECRET` shows the rest",
    ),
    (
        "config",
        &["update", "edit"],
        "a config can't be changed; create another one, then `minictl service update --config-rm OLD --config-add NEW SERVICE`",
    ),
    (
        "config",
        &["get", "show", "cat"],
        "use `minictl config inspect --pretty CONFIG`",
    ),
    // Nodes and the cluster.
    (
        "",
        &["drain"],
        "use `minictl node update --availability drain NODE`",
    ),
    (
        "",
        &["promote", "demote"],
        "use `minictl node promote NODE` or `minictl node demote NODE`",
    ),
    (
        "",
        &["init", "join", "leave"],
        "use `minictl cluster init`, `minictl cluster join` or `minictl cluster leave`",
    ),
    (
        "",
        &["status"],
        "use `minictl cluster status` for the managers, `minictl info` for this host",
    ),
    (
        "node",
        &["pause", "cordon"],
        "use `minictl node update --availability pause NODE`",
    ),
    (
        "node",
        &["activate", "undrain", "uncordon", "unpause", "resume"],
        "use `minictl node update --availability active NODE`",
    ),
    (
        "node",
        &["label"],
        "use `minictl node update --label-add KEY=VALUE NODE`",
    ),
    (
        "node",
        &["join", "create"],
        "use `minictl node add`, or `minictl cluster join-token worker`, which prints the command to run on the new node",
    ),
    (
        "node",
        &["leave"],
        "run `minictl cluster leave` on the node",
    ),
    ("node", &["tasks"], "use `minictl node ps NODE`"),
    (
        "node",
        &["status", "show", "describe", "info"],
        "use `minictl node inspect --pretty NODE`",
    ),
    ("node", &["delete", "del"], "use `minictl node rm NODE`"),
    (
        "cluster",
        &["create", "start"],
        "use `minictl cluster init`",
    ),
    ("cluster", &["ls", "nodes", "ps"], "use `minictl node ls`"),
    (
        "cluster",
        &["info", "inspect", "show"],
        "use `minictl cluster status`",
    ),
    (
        "cluster",
        &["token", "tokens"],
        "use `minictl cluster join-token worker`",
    ),
    (
        "cluster",
        &["lock"],
        "use `minictl cluster update --autolock=true`",
    ),
    (
        "cluster",
        &["rm", "delete", "stop"],
        "use `minictl cluster leave` on each node",
    ),
    (
        "cluster",
        &["promote", "demote"],
        "use `minictl node promote NODE` or `minictl node demote NODE`",
    ),
    // Containers.
    ("", &["ls", "list"], "use `minictl ps`"),
    ("", &["delete", "del", "remove"], "use `minictl rm`"),
    (
        "",
        &["sh", "shell", "bash", "ssh"],
        "use `minictl exec -it CONTAINER sh`",
    ),
    ("", &["copy"], "use `minictl cp`"),
    ("", &["prune"], "use `minictl system prune`"),
    ("", &["df"], "use `minictl system df`"),
    ("system", &["version"], "use `minictl version`"),
    // Images.
    ("", &["plugin"], "there are no plugins"),
    // Networks, contexts, labs.
    ("context", &["add"], "use `minictl context create`"),
    (
        "context",
        &["update"],
        "use `minictl context rm NAME` and `minictl context create`",
    ),
    (
        "context",
        &["set", "switch", "select"],
        "use `minictl context use NAME`",
    ),
    ("lab", &["create", "init"], "use `minictl lab up`"),
    (
        "lab",
        &["stop", "restart"],
        "use `minictl lab kill NODE` and `minictl lab start NODE` for a node, `minictl lab down` for the whole lab",
    ),
    (
        "lab",
        &["rm", "remove", "delete", "destroy"],
        "use `minictl lab down`",
    ),
    (
        "lab",
        &["shell", "ssh", "run"],
        "use `minictl lab exec NODE -- sh`",
    ),
    ("lab", &["status", "ps"], "use `minictl lab ls`"),
];

/// Options: the commands, the options, and the suggestion.
const FLAGS: &[(&[&str], &[&str], &str)] = &[
    (
        &["service create"],
        &["-v", "--volume"],
        "use --mount source=VOLUME,target=PATH",
    ),
    (
        &["service update"],
        &["-v", "--volume"],
        "use --mount-add source=VOLUME,target=PATH or --mount-rm PATH",
    ),
    (
        &["service update"],
        &["-e"],
        "use --env-add NAME=VALUE or --env-rm NAME",
    ),
    (
        &["service update"],
        &["--env-file"],
        "use --env-add NAME=VALUE for each variable",
    ),
    (
        &["service update"],
        &["-p"],
        "use --publish-add PORT or --publish-rm PORT",
    ),
    (
        &["service update"],
        &["-l"],
        "use --label-add KEY=VALUE or --label-rm KEY",
    ),
    (
        &["service update"],
        &["--add-host"],
        "use --host-add NAME:ADDRESS or --host-rm NAME:ADDRESS",
    ),
    (&["service update"], &["--cmd", "--command"], "use --args"),
    (
        &["service update"],
        &["--name"],
        "the name of a service can't be changed",
    ),
    (
        &["service update"],
        &["--mode"],
        "the mode of a service can't be changed; remove it and create it again",
    ),
    (
        &["service create", "service update"],
        &["--restart"],
        "use --restart-condition any, on-failure or none",
    ),
    (
        &["service create", "service update"],
        &["-m", "--memory"],
        "use --limit-memory",
    ),
    (
        &["service create", "service update"],
        &["--cpus"],
        "use --limit-cpu",
    ),
    (
        &["service create", "service update"],
        &["--pids-limit"],
        "use --limit-pids",
    ),
    (
        &["service create", "service update"],
        &["--scale"],
        "use --replicas",
    ),
    (
        &["service create", "service update"],
        &["-i", "--interactive"],
        "a task has no standard input; use `minictl service exec -it SERVICE COMMAND`",
    ),
    (
        &["service create"],
        &["--rm"],
        "use --mode replicated-job for something that runs once",
    ),
    (
        &["service create"],
        &["--image"],
        "the image comes after the options: `minictl service create --name NAME IMAGE`",
    ),
    (
        &["run"],
        &["--replicas"],
        "use `minictl service create --replicas NUMBER IMAGE`",
    ),
    (
        &["stack up"],
        &["--build"],
        "build and push the images first, with `minictl build`",
    ),
    (
        &["stack up"],
        &["--scale"],
        "use `minictl scale STACK/SERVICE=NUMBER`, or replicas in the file",
    ),
    (
        &["build", "image build", "builder build"],
        &["--check", "--call"],
        "there are no lint rules here; use a linter such as hadolint",
    ),
    (&["stack up"], &["--remove-orphans"], "use --prune"),
    (
        &["stack up"],
        &["--force-recreate"],
        "use `minictl service update --force SERVICE`",
    ),
    (
        &["stack up"],
        &["-p", "--project-name"],
        "the name of the stack comes after the options: `minictl stack up blog`",
    ),
    (
        &["stack up"],
        &["--wait"],
        "it waits unless --detach is given",
    ),
    (&["stack up"], &["-t", "--timeout"], "use --wait-timeout"),
    (
        &["stack down"],
        &["-v", "--volumes"],
        "volumes are kept; use `minictl volume rm VOLUME` on the nodes",
    ),
    (&["node update"], &["--drain"], "use --availability drain"),
    (&["node update"], &["--active"], "use --availability active"),
    (
        &["cluster init", "cluster join"],
        &["--data-path-addr"],
        "networks between nodes use --advertise-addr",
    ),
    (
        &["cluster init", "cluster join"],
        &["--data-path-port"],
        "networks between nodes always use port 4789/udp",
    ),
    (
        &["service logs"],
        &["--details"],
        "this is not supported yet; `minictl service inspect SERVICE` has the labels",
    ),
];

/// The suggestion for an unknown verb. `path` is the command before it, without `minictl`.
pub(super) fn verb(command: &clap::Command, path: &str, typed: &str) -> Option<String> {
    let row = |at: &str| {
        let mut rows = VERBS.iter();
        rows.find(|(after, verbs, _)| *after == at && verbs.contains(&typed))
            .map(|(_, _, instead)| (*instead).to_owned())
    };
    if let Some(instead) = row(path) {
        return Some(instead);
    }
    match path {
        // Docker has these verbs in both places.
        "container" | "image" => row(""),
        "" => {
            let noun = typed.strip_suffix('s')?;
            let lists = command.find_subcommand(noun)?.find_subcommand("ls");
            lists.map(|_| format!("use `minictl {noun} ls`"))
        }
        _ => None,
    }
}

/// What to use in place of an option that the command doesn't have.
pub(super) fn flag(command: &clap::Command, path: &str, typed: &str) -> Option<String> {
    let mut rows = FLAGS.iter();
    let row = rows.find(|(at, flags, _)| at.contains(&path) && flags.contains(&typed));
    if let Some((_, _, instead)) = row {
        return Some((*instead).to_owned());
    }
    let name = typed.strip_prefix("--")?;
    let shown = |name: &str| {
        let mut known = command.get_arguments();
        let known = known.find(|known| known.get_long() == Some(name))?;
        let value = known.get_value_names().and_then(<[_]>::first);
        Some(value.map_or_else(|| format!("--{name}"), |value| format!("--{name} {value}")))
    };
    // For lists, `update` has an option for adding and one for removing.
    if let Some(add) = shown(&format!("{name}-add")) {
        let remove = shown(&format!("{name}-rm"));
        return Some(remove.map_or_else(
            || format!("use {add}"),
            |remove| format!("use {add} or {remove}"),
        ));
    }
    let whole = name.strip_suffix("-add")?;
    shown(whole).map(|whole| format!("use {whole}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::CommandLine;

    /// The command of these words, as far as they are verbs, and the words after it.
    fn at<'a>(words: &[&'a str]) -> (&'static clap::Command, Vec<&'a str>) {
        let mut command = CommandLine::tree();
        for (number, word) in words.iter().enumerate() {
            match command.find_subcommand(word) {
                Some(verb) => command = verb,
                None => return (command, words[number..].to_vec()),
            }
        }
        (command, Vec::new())
    }

    fn path(path: &str) -> &'static clap::Command {
        let words: Vec<&str> = path.split_whitespace().collect();
        let (command, rest) = at(&words);
        assert!(rest.is_empty(), "minictl has no {path:?}");
        command
    }

    #[test]
    fn every_advised_alternative_exists() {
        let verbs = VERBS.iter().map(|(_, _, instead)| *instead);
        for instead in verbs.chain(FLAGS.iter().map(|(_, _, instead)| *instead)) {
            for quoted in instead
                .split('`')
                .filter(|part| part.starts_with("minictl "))
            {
                let words: Vec<&str> = quoted.split_whitespace().skip(1).collect();
                let (command, rest) = at(&words);
                assert!(!command.is_subcommand_required_set(), "{quoted}");
                for flag in rest.iter().filter_map(|word| word.strip_prefix("--")) {
                    let flag = flag.split('=').next();
                    let known = command
                        .get_arguments()
                        .any(|known| known.get_long() == flag);
                    assert!(known || flag == Some(""), "{quoted}");
                }
            }
        }
    }

    #[test]
    fn existing_commands_have_no_alternative() {
        for (after, verbs, _) in VERBS {
            let command = path(after);
            for verb in *verbs {
                let known = command.find_subcommand(verb);
                assert!(
                    known.is_none(),
                    "minictl {after} {verb} exists: delete its row"
                );
            }
        }
        for (commands, flags, _) in FLAGS {
            for command in *commands {
                let known = path(command);
                for flag in *flags {
                    let short = flag.strip_prefix('-').and_then(|flag| flag.chars().next());
                    let long = flag.strip_prefix("--");
                    let exists = known.get_arguments().any(|known| match long {
                        Some(long) => known
                            .get_long_and_visible_aliases()
                            .is_some_and(|all| all.contains(&long)),
                        None => known.get_short() == short,
                    });
                    assert!(!exists, "minictl {command} {flag} exists: delete its row");
                }
            }
        }
    }
}
