//! Random shell scripts that write a compose project and run commands on it. Pure.

use std::fmt;

use tests::random::Random;

/// The beginning of every script. Its other lines add services to the files.
pub(crate) const PRELUDE: &str = r#"# Run this in an empty directory called shop. Set $engine and $compose to the two commands, and
# export PLAIN and STATEFUL: busybox, and a busybox with `VOLUME /image`.
$engine volume create outside; $engine volume create foreign
tee compose.yaml other.yml >typo.yml <<'END'
x-base: &base {image: $PLAIN, command: sleep 999, stop_signal: SIGKILL}
volumes: {one: {}, two: {name: shop_two, external: "${EXTERNAL:-false}"}, outside: {external: true}, foreign: {name: foreign}}
networks: {back: {}}
services:
END
echo '  a: {<<: *base, volums: []}' >>typo.yml
echo COMPOSE_FILE=other.yml >other.env
"#;

/// Alternatives are separated by `|`.
const MOUNTS: &str = "one:/one|one:/one:ro|two:/two|outside:/outside|foreign:/foreign|/own|/own|\
    ./here:/bind|{type: tmpfs, target: /memory}|\"${MOUNT:-/image}\"";
const VARIABLES: &str = "a=1|b=1|c=1|ALL=1|ALL=2|CODE=3|EXTERNAL=true|MOUNT=one:/image|MOUNT=|\
    COMPOSE_PROFILES=x|COMPOSE_PROFILES=x,y|COMPOSE_REMOVE_ORPHANS=1|\
    COMPOSE_FILE=compose.yaml:other.yml";
const PROJECT_OPTIONS: &str = "--profile x|--profile y|--profile '*'|-p shop|-p shop|-f other.yml|\
    -f compose.yaml -f other.yml|--env-file other.env";
const MISTAKES: &str = "-f typo.yml|-p shop -f missing.yml|--env-file missing.env";

/// The verbs that take a list of services: how often each is drawn, and its groups of options.
const VERBS: [(usize, &str, &[&str]); 10] = [
    (
        6,
        "up -d",
        &[
            "--force-recreate|--no-recreate|-V",
            "--remove-orphans",
            "--no-deps",
            "--wait",
            "--scale a=2|--scale a=3",
        ],
    ),
    (
        1,
        "create",
        &["--force-recreate|--no-recreate", "--remove-orphans"],
    ),
    (
        4,
        "down",
        &["-v", "--volumes|--rmi all|--rmi local", "--remove-orphans"],
    ),
    (2, "stop", &[]),
    (2, "start", &[]),
    (3, "restart", &["--no-deps"]),
    (2, "kill", &["--remove-orphans"]),
    (3, "rm -f", &["-s", "-v|-sv"]),
    (1, "pause", &[]),
    (1, "unpause", &[]),
];

/// The lines after the prelude.
#[derive(Clone)]
pub(crate) struct Script(Vec<Vec<Part>>);

#[derive(Clone)]
enum Part {
    Fixed(String),
    /// The line is still valid without it.
    Optional(String),
}

impl Script {
    /// The script of a seed.
    pub(crate) fn generate(seed: u64) -> Script {
        let mut random = Random::new(seed);
        let names = &["a", "b", "c", "d"][..random.between(2, 4)];
        let mut writer = Writer {
            random,
            names,
            lines: Vec::new(),
        };
        let mut earlier = Vec::new();
        for name in names {
            let condition = writer.service(name, "compose.yaml", &earlier);
            earlier.push((*name, condition));
        }
        writer.service("e", "other.yml", &[]);
        writer.begin("$compose");
        writer.maybe(80, "--profile '*'");
        writer.maybe(50, "-f compose.yaml -f other.yml");
        writer.add(Part::Fixed("up -d".to_owned()));
        for _ in 0..writer.random.between(4, 8) {
            writer.step();
        }
        Script(writer.lines)
    }

    /// The text of each line.
    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|line| {
            let texts =
                (line.iter()).map(|(Part::Fixed(text) | Part::Optional(text))| text.as_str());
            texts.collect::<Vec<_>>().join(" ")
        })
    }

    /// Drops the lines after the one with this index.
    pub(crate) fn end_after(&mut self, line: usize) {
        self.0.truncate(line + 1);
    }

    /// The scripts that lack one line, then those that lack one optional part. Later lines come
    /// first, because they may need earlier ones.
    pub(crate) fn shorter(&self) -> Vec<Script> {
        let mut without_line = Vec::new();
        let mut without_part = Vec::new();
        for (line, parts) in self.0.iter().enumerate().rev() {
            let mut shorter = self.clone();
            shorter.0.remove(line);
            without_line.push(shorter);
            for part in (0..parts.len()).filter(|at| matches!(parts[*at], Part::Optional(_))) {
                let mut shorter = self.clone();
                shorter.0[line].remove(part);
                without_part.push(shorter);
            }
        }
        [without_line, without_part].concat()
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(PRELUDE)?;
        self.lines().try_for_each(|line| writeln!(f, "{line}"))
    }
}

/// A command with the word `SERVICE` in place of each name of a service, which is one letter.
pub(crate) fn without_names(command: &str) -> String {
    let words = command
        .split(' ')
        .map(|word| if word.len() == 1 { "SERVICE" } else { word });
    words.collect::<Vec<_>>().join(" ")
}

struct Writer {
    random: Random,
    /// The services of compose.yaml.
    names: &'static [&'static str],
    lines: Vec<Vec<Part>>,
}

impl Writer {
    /// Adds a service, which may depend on `earlier` ones. Returns the condition that it can meet.
    fn service(&mut self, name: &str, file: &str, earlier: &[(&str, &str)]) -> &'static str {
        self.begin(&format!("echo '  {name}: {{<<: *base,"));
        let condition = if self.maybe(20, "command: [sh, -c, \"exit ${CODE:-0}\"],") {
            "completed_successfully"
        } else if self.maybe(
            10,
            "healthcheck: {test: \"exit ${CODE:-0}\", interval: 1s, retries: 1},",
        ) {
            "healthy"
        } else {
            "started"
        };
        self.maybe(
            70,
            &format!("environment: [\"V=${{{name}:-}}-${{ALL:-}}\"],"),
        );
        self.maybe(20, "image: $STATEFUL,");
        self.maybe(
            3 + 15 * earlier.len(),
            "profiles: [x],|profiles: [y],|profiles: [x, y],",
        );
        // Compose shares with a random replica, so only b is shared with, and it has only one.
        if name != "b" {
            self.maybe(20, "scale: 2,|deploy: {replicas: 2},");
        }
        let one = self.choose(MOUNTS);
        let other = self.choose(MOUNTS);
        self.maybe(80, &format!("volumes: [{one}],|volumes: [{one}, {other}],"));
        let sharing = "network_mode: \"service:b\",|volumes_from: [b],";
        if !(earlier.contains(&("b", "started")) && self.maybe(30, sharing)) {
            // Networks are what takes Docker the most time.
            if !self.maybe(75, "network_mode: none,") {
                self.maybe(40, "networks: [back],");
            }
        }
        if !earlier.is_empty() {
            let (on, condition) = self.random.one_of(earlier);
            let more = self.choose("|, restart: true|, required: false");
            self.maybe(
                60,
                &format!("depends_on: {{{on}: {{condition: service_{condition}{more}}}}},"),
            );
        }
        self.add(Part::Fixed(format!("}}' >>{file}")));
        condition
    }

    /// Adds a command, perhaps after a change of the variables.
    fn step(&mut self) {
        if self.random.below(3) == 0 {
            let variable = self.choose(VARIABLES);
            self.begin(&format!("echo {variable} >>.env"));
        }
        let service = *self.random.one_of(self.names);
        let kind = self.random.below(16);
        if kind == 0 {
            let verb = self.choose("rm -f|stop");
            return self.begin(&format!("$engine {verb} shop-{service}-1 || true"));
        }
        self.lines.push(Vec::new());
        self.maybe(5, "COMPOSE_PROJECT_NAME=shop|COMPOSE_PROJECT_NAME=second");
        self.add(Part::Fixed("$compose".to_owned()));
        if !self.maybe(4, MISTAKES) {
            self.maybe(45, PROJECT_OPTIONS);
        }
        match kind {
            1 => {
                let count = self.random.below(4);
                self.add(Part::Fixed(format!("scale a={count}")));
            }
            2 => {
                self.add(Part::Fixed(format!("run --name once{}", self.lines.len())));
                self.maybe(40, "--no-deps|--remove-orphans");
                let rest = self.choose("-d SERVICE|-T SERVICE true|-T --rm SERVICE false");
                self.add(Part::Fixed(rest.replace("SERVICE", service)));
            }
            _ => {
                let weighted = VERBS.iter().flat_map(|verb| vec![verb; verb.0]);
                let (_, verb, groups) = **self.random.one_of(&weighted.collect::<Vec<_>>());
                self.add(Part::Fixed(verb.to_owned()));
                for group in groups {
                    self.maybe(30, group);
                }
                self.maybe(40, service);
                self.maybe(12, "a|b|c|e");
            }
        }
    }

    fn begin(&mut self, text: &str) {
        self.lines.push(vec![Part::Fixed(text.to_owned())]);
    }

    fn add(&mut self, part: Part) {
        self.lines.last_mut().expect("a line was begun").push(part);
    }

    /// Adds one of the alternatives with this probability. Returns whether it did.
    fn maybe(&mut self, percent: usize, alternatives: &str) -> bool {
        let is_added = self.random.below(100) < percent;
        if is_added {
            let text = self.choose(alternatives);
            self.add(Part::Optional(text.to_owned()));
        }
        is_added
    }

    fn choose<'a>(&mut self, alternatives: &'a str) -> &'a str {
        let all: Vec<&str> = alternatives.split('|').collect();
        all[self.random.below(all.len())]
    }
}
