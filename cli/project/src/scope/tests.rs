use compose::{Request, Source};

use super::*;

const FILE: &str = "
services:
  db: {image: db, volumes: ['data:/d', 'outside:/o'], networks: [back, outside]}
  app: {build: ., depends_on: {db: {condition: service_started, restart: true}}}
  side: {image: side, network_mode: 'service:app', depends_on: [app]}
  web: {image: web, depends_on: [app]}
  tool: {image: tool, profiles: [tools], links: [web], volumes: ['tools:/t']}
volumes: {data: {}, tools: {}, unused: {}, outside: {external: true, name: p_outside}}
networks: {back: {}, outside: {external: true, name: p_outside}}
";

/// Reads names of services and the words `+PROFILE`, `-p` (no files) and `--orphans`.
fn selection(line: &str) -> Selection {
    let words = || line.split_whitespace();
    let names = words().filter(|word| !word.starts_with(['+', '-']));
    let request = Request {
        stack: "p".to_owned(),
        files: vec![Source::Stdin(FILE.to_owned())],
        directory: "/p".into(),
        services: names.map(String::from).collect(),
        profiles: (words().filter_map(|word| word.strip_prefix('+')))
            .map(String::from)
            .collect(),
        ..Request::default()
    };
    Selection {
        files: (!line.contains("-p")).then(|| compose::load_project(&request).unwrap().0),
        names: request.services,
        orphans: line.contains("--orphans"),
    }
}

/// `old` is not in the file. Of the containers of `compose run`, one runs and one has exited.
const CONTAINERS: [&str; 8] = [
    "app", "db", "side", "web", "tool", "old", "db-runs", "tool-ran",
];

fn members() -> [Member<'static>; 8] {
    let graph = graph(selection("+*").files.as_ref(), &[]);
    CONTAINERS.map(|name| Member {
        service: name.split('-').next().unwrap(),
        image: if name == "old" { "p-old" } else { "former" },
        is_one_off: name.contains('-'),
        has_exited: name.ends_with("ran"),
        dependencies: graph.get(name).cloned().unwrap_or_default(),
    })
}

#[test]
fn each_verb_has_its_containers() {
    use Verb::{Down, Kill, Restart, Start, Stop};
    let members = members();
    for (verb, line, expected) in [
        (Stop, "", "app db side web"),
        (Stop, "+other --orphans", "app db side web"),
        (Stop, "+tools", "app db side web tool"),
        (Stop, "tool", "tool"),
        (Stop, "app", "app"),
        (Stop, "-p", "app db side web tool old"),
        (Stop, "-p nosuch", ""),
        (Kill, "", "app db side web db-runs"),
        (Kill, "--orphans", &CONTAINERS.join(" ")),
        (Kill, "--orphans db", "db db-runs"),
        (Start, "", "app db side web"),
        (Start, "web", "app db web"),
        (Start, "-p side", "app db side"),
        (Restart, "", "app db side web"),
        (Restart, "db", "app db side"),
        (Restart, "web", "web"),
        (Restart, "+tools web", "web tool"),
        (Down, "", "app db side web"),
        (Down, "db", "db"),
        (Down, "db web", "app db web"),
        (Down, "-p web", "web tool"),
        (Down, "--orphans", "app db side web old db-runs tool-ran"),
        (Down, "--orphans web", "web old tool-ran"),
    ] {
        let selection = selection(line);
        let scope = Scope::new(verb, &selection, &members).unwrap();
        let all = CONTAINERS.into_iter().zip(&members);
        let chosen = all.filter_map(|(name, one)| scope.has_container(one).then_some(name));
        assert_eq!(
            chosen.collect::<Vec<_>>().join(" "),
            expected,
            "{verb:?} {line}"
        );
    }
    assert!(Scope::new(Stop, &selection("web old"), &members).is_err());
}

#[test]
fn down_removes_only_what_its_services_use() {
    let members = members();
    // Volumes; networks; local images; all images.
    for (line, expected) in [
        ("", "data; back default; p-app; db p-app side web"),
        ("db", "data; back; ; db"),
        ("tool", "tools; default; ; tool"),
        ("--orphans web", "; default; p-old; p-old web"),
        (
            "-p",
            "data tools unused outside; back default outside; p-old; former p-old",
        ),
        ("-p nosuch", "; ; ; "),
    ] {
        let selection = selection(line);
        let scope = Scope::new(Verb::Down, &selection, &members).unwrap();
        let mut volumes = vec!["data", "tools", "unused", "outside"];
        volumes.retain(|key| scope.has_volume(&format!("p_{key}")));
        let mut networks = vec!["back", "default", "outside"];
        networks.retain(|key| scope.has_network(&format!("p_{key}")));
        let [local, all] = [RemoveImages::Local, RemoveImages::All]
            .map(|which| Vec::from_iter(scope.images("p", which, &members)).join(" "));
        let found = [volumes.join(" "), networks.join(" "), local, all];
        assert_eq!(found.join("; "), expected, "{line}");
    }
}

#[test]
fn replicas_are_a_count() {
    // The current replicas, the outdated ones, and those that there are to be.
    let table: [[&[u64]; 3]; 6] = [
        [&[], &[], &[1, 2]],
        [&[2], &[], &[2]],
        [&[2], &[], &[2, 3]],
        [&[1, 3, 4], &[], &[1, 3]],
        [&[3], &[1, 2], &[1, 3]],
        [&[1], &[2], &[]],
    ];
    for [current, outdated, expected] in table {
        let all = current.iter().chain(outdated);
        let existing = all.map(|one| (*one, outdated.contains(one))).collect();
        let numbers = replica_numbers(&existing, expected.len() as u64);
        assert_eq!(Vec::from_iter(numbers), expected, "{existing:?}");
    }
}
