//! Tries every command and option of Docker Compose 5.5 on our command line.
//!
//! `compose.txt` lists them. It is compared with Compose's help if `tests/setup/newest
//! docker-compose` has installed that version, and written again with `INSTA_UPDATE=always`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::arguments::{alternatives, parse};
use crate::command_line::CommandLine;

/// Values for the options that don't take `1`.
const VALUES: &str = "--ansi=never --progress=json --builder=default --provenance=false --sbom=false \
    --format=json --pull=policy --scale=web=2 --rmi=all --protocol=udp --status=dead --policy=missing \
    --cap-add=ALL --cap-drop=ALL";

#[test]
fn wording_of_compose_is_understood_or_explained() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let path = root.join("src/arguments/docker_options/compose.txt");
    if let Some(list) = installed(root).map(|program| list(&program)) {
        if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
            fs::write(&path, &list).unwrap();
        }
        assert_eq!(fs::read_to_string(&path).unwrap(), list);
    }
    let list = fs::read_to_string(path).unwrap();
    let page = fs::read_to_string(root.join("../docs/reference/compose-differences.md")).unwrap();
    assert!(list.matches("--").count() > 200);
    for (verb, options) in list.lines().map(|line| line.split_once(':').unwrap()) {
        if alternatives::verb(CommandLine::tree(), "compose", verb).is_some() {
            assert!(page.contains(&format!("`{verb}`")), "{verb}");
            continue;
        }
        for option in options.split_whitespace() {
            let names: Vec<&str> = option.trim_end_matches('=').rsplit(',').collect();
            let is_refused =
                |name: &&str| super::missing(&format!("compose {verb}"), name).is_some();
            if names.iter().all(is_refused) {
                assert!(page.contains(&format!("`{verb} {}`", names[0])), "{option}");
                continue;
            }
            let known = VALUES
                .split(' ')
                .find_map(|entry| entry.strip_prefix(names[0])?.strip_prefix('='));
            let value = if option.ends_with('=') {
                known.unwrap_or("1")
            } else {
                ""
            };
            let typed = |name| parsed(verb, &format!("{name} {value}"));
            assert_eq!(typed(names[0]), typed(names[names.len() - 1]));
            if value.is_empty() {
                parsed(verb, &format!("{}=false", names[0]));
            }
            assert_eq!(
                typed(names[0]).contains("dry_run: true"),
                option == "--dry-run"
            );
        }
    }
}

fn parsed(verb: &str, option: &str) -> String {
    let arguments = match verb {
        "" => "ps",
        "ls" | "version" => "",
        "cp" | "exec" | "port" => "web 80",
        "scale" => "web=2",
        _ => "web",
    };
    let line = format!("minictl compose {verb} {option} {arguments}");
    let parsed = parse(
        line.split_whitespace().map(Into::into).collect(),
        CommandLine::read,
    );
    format!(
        "{:?}",
        parsed.unwrap_or_else(|error| panic!("{line}: {error}"))
    )
}

fn installed(root: &Path) -> Option<PathBuf> {
    let cache = output(&root.join("../tests/setup/cache"), "");
    let place = Path::new(cache.trim()).join("docker-compose-newest");
    // The program itself calls its version "dev".
    let packages = sys::files::names(&place.join("conda-meta")).ok()?;
    let is_known = packages
        .iter()
        .any(|name| name.starts_with("docker-compose-5.5."));
    is_known.then(|| place.join("bin/docker-compose"))
}

/// A line for each command, such as `stop: --dry-run -t,--timeout=`.
fn list(program: &Path) -> String {
    let help = output(program, "--help");
    let rows = help.split_once("Commands:").unwrap().1.lines();
    let verbs = rows.filter_map(|row| row.strip_prefix("  ")?.split(' ').next());
    let mut list = String::new();
    for verb in [""].into_iter().chain(verbs) {
        list += &format!("{verb}:");
        let help = output(program, &format!("{verb} --help"));
        for row in help.lines().filter(|row| row.get(6..8) == Some("--")) {
            let usage = row.trim().split("  ").next().unwrap().replace(", ", ",");
            list += &match usage.split_once(' ') {
                Some((names, _)) => format!(" {names}="),
                None => format!(" {usage}"),
            };
        }
        list += "\n";
    }
    list
}

fn output(program: &Path, words: &str) -> String {
    let output = Command::new(program)
        .args(words.split_whitespace())
        .output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}
