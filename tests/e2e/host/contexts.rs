//! A command acts on the host that was named, or fails.

use std::fs;

use tests::args::Args;
use tests::command::{Output, run};
use tests::host::{Host, binary};

const ELSEWHERE: &str = "unix:///elsewhere.sock";
/// The verbs that act on no host.
const WITHOUT_HOST: [&str; 8] = [
    "completion",
    "compose config",
    "compose version",
    "context",
    "login",
    "logout",
    "search",
    "stack config",
];

#[test]
fn no_verb_acts_on_this_host_if_another_is_named() {
    let host = tests::host!();
    host.write_file(
        "home/compose.yaml",
        "services: {x: {image: cluster.local/x}}",
    );
    host.write_file("home/x", "x");
    let mut verbs = all_verbs(&host);
    assert!(verbs.len() > 180, "{verbs:?}");
    verbs.retain(|verb| !WITHOUT_HOST.iter().any(|prefix| verb.starts_with(prefix)));
    // With -p these need no argument, so their usage shows none as required.
    verbs.retain(|verb| verb != "logs" && verb != "container logs");
    let mut lines: Vec<String> = verbs.iter().map(|verb| line_for(&host, verb)).collect();
    let variants = [
        "logs x",
        "container logs x",
        "why x",
        "inspect --type volume x",
        "inspect --type network x",
        "network rm -f x",
        "network create -d overlay x",
        "images --cluster",
    ];
    lines.extend(variants.map(str::to_owned));
    let mut wrong = String::new();
    for line in lines {
        let output = minictl(&host, "", &format!("-H {ELSEWHERE} {line}"));
        let printed = format!("{}{}", output.stdout, output.stderr);
        if output.code == 0 || !printed.contains("elsewhere.sock") {
            wrong.push_str(&format!("{output}\n"));
        }
        let files = fs::read_dir(host.data_root()).unwrap().count();
        assert_eq!(files, 0, "this host's engine was opened: {output}");
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn a_refusal_says_which_setting_names_the_host() {
    let host = tests::host!();
    host.minictl("volume create data").ok();
    host.minictl("context create prod --endpoint unix:///prod")
        .ok();
    let refused = |variable: &str, options: &str, words: &[&str]| {
        minictl(&host, variable, &format!("{options} volume prune -af")).refused(1, words);
        minictl(&host, variable, "--context default volume ls -q")
            .ok()
            .prints("data");
    };
    refused("", "-H unix:///prod", &["-H unix:///prod", "leave out -H"]);
    refused("", "-H ''", &["not a valid host"]);
    refused("", "--context prod", &["--context prod"]);
    refused("", "--context typo", &["no such context: typo"]);
    refused("MINI_HOST=unix:///prod", "", &["unset MINI_HOST"]);
    refused("MINI_HOST=prod", "", &["MINI_HOST=prod", "not a valid"]);
    refused("MINI_CONTEXT=prod", "", &["unset MINI_CONTEXT"]);
    refused("DOCKER_HOST=ssh://prod", "", &["DOCKER_HOST", "MINI_HOST"]);
    refused("DOCKER_CONTEXT=prod", "", &["DOCKER_CONTEXT"]);
    for harmless in ["DOCKER_HOST=unix:///x", "MINI_HOST=", "HOME=/dev/null"] {
        minictl(&host, harmless, "volume ls -q").ok().prints("data");
    }
    host.minictl("context use prod").ok();
    host.minictl("context rm prod").refused(1, &["--force"]);
    refused("", "", &["current context prod", "context use default"]);
    host.minictl("run x").refused(125, &["current context"]);
    host.minictl("events -f type=container")
        .refused(1, &["current context"]);
    host.write_file("home/.config/minictl/contexts.json", "{");
    refused("", "", &["contexts.json is damaged", "--context default"]);
    host.minictl("--context default volume rm data").ok();
}

#[test]
fn our_own_processes_stay_on_this_host() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("context create prod --endpoint ssh://prod")
        .ok();
    host.minictl("context use prod").ok();
    host.set_env("MINI_HOST", ELSEWHERE);
    let here = |line: &str| host.minictl(format!("--context default {line}")).ok();
    // The resolver answers the name, and the monitor's cleanup starts the container again.
    let runs = host.write_file("runs", "");
    let options = format!(
        "--network n --restart on-failure:1 -v {}:/runs",
        runs.display()
    );
    let script = "nslookup -type=a job. && echo >>/runs; exit 1";
    here("network create n");
    here(&format!(
        "run -d --name job {options} {image} sh -c '{script}'"
    ));
    tests::wait::eventually("it has run twice", || {
        (fs::read(&runs).ok()?.len() == 2).then_some(())
    });
    here("rm -f job");
    here("network rm n");
    let units = [
        include_str!("../../../packaging/mini-containers.service"),
        include_str!("../../../packaging/mini-containers.user.service"),
    ];
    for line in units.concat().lines() {
        if let Some((_, arguments)) = line.split_once("@BINDIR@/minictl ") {
            host.minictl(arguments).ok();
        }
    }
}

#[test]
fn a_daemon_with_another_socket_is_still_this_hosts() {
    let host = tests::host!();
    // The second daemon finds the link of the first.
    for socket in [host.path("moved.sock"), host.run_root().join("minid.sock")] {
        let mut command = host.command(binary("minid"));
        command.arg("--data-root").arg(host.data_root());
        command.arg("--run-root").arg(host.run_root());
        command.arg("--socket").arg(&socket);
        let daemon = tests::command::Running::start(command);
        tests::wait::eventually("the daemon answers", || {
            host.minictl("info")
                .stdout
                .contains("inactive")
                .then_some(())
        });
        host.minictl(format!("-H {} ps", socket.display())).ok();
        daemon.signal(libc::SIGTERM);
        daemon.wait();
        host.minictl(format!("-H {} ps", socket.display())).ok();
    }
}

/// Runs `minictl` in the home directory. `variable` is `NAME=VALUE`, or empty.
fn minictl(host: &Host, variable: &str, line: &str) -> Output {
    let mut command = host.command("/usr/bin/env");
    command
        .arg("-C")
        .arg(host.path("home"))
        .envs(variable.split_once('='));
    command.arg(binary("minictl")).args(line.args());
    run(command)
}

/// Returns all verbs, such as `volume rm`. The manual has a page for each command of the parser's
/// tree.
fn all_verbs(host: &Host) -> Vec<String> {
    let pages = host.path("pages");
    fs::create_dir(&pages).unwrap();
    host.minictl(format!("internal manual {}", pages.display()))
        .ok();
    let verbs = fs::read_dir(pages).unwrap().filter_map(|page| {
        let text = fs::read_to_string(page.unwrap().path()).unwrap();
        let (_, synopsis) = text.split_once("SYNOPSIS\n\\fBminictl ")?;
        let (verb, rest) = synopsis.lines().next()?.split_once("\\fR")?;
        (!rest.contains("<\\fIsubcommands")).then(|| verb.replace('\\', ""))
    });
    verbs.collect()
}

/// The verb with a value for each argument that it requires.
fn line_for(host: &Host, verb: &str) -> String {
    let help = host.minictl(format!("{verb} --help")).ok().stdout;
    let usage = help.lines().find(|line| line.starts_with("Usage:"));
    let words = usage.unwrap().split(' ').skip(2);
    let required = words.filter(|word| !word.contains(['[', ']']));
    let mut line: Vec<&str> = required
        .map(|word| match word.trim_matches(['<', '>', '.']) {
            "PORT" => "80",
            "URL" => "ssh://x",
            // The file `x` exists, and is not overwritten.
            "TARGET" if verb == "volume extract" => "-",
            "SERVICE=NUMBER" => "x=1",
            "worker|manager" => "worker",
            name if name.starts_with(char::is_uppercase) => "x",
            word => word,
        })
        .collect();
    line.push(match verb {
        "secret create" | "lab partition" | "cluster restore" | "volume restore" => "x",
        "port-forward" => "80",
        "cluster upgrade" => "--reboot",
        "cluster join" => "--token x",
        "follow add" => "/x#main",
        "cluster update" => "--autolock=true",
        "service move" => "x --without-data",
        "node update" => "--role worker",
        _ => "",
    });
    line.join(" ")
}
