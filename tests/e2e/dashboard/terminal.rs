//! `minictl ui` in tmux.

use tests::Cluster;
use tests::cluster::program;
use tests::cluster_registry::BUSYBOX;

/// A terminal that runs `minictl ui` on `node1`, and then says how that has ended.
struct Terminal<'a> {
    cluster: &'a Cluster,
    tmux: String,
}

impl<'a> Terminal<'a> {
    fn open(cluster: &'a Cluster, columns: u16, rows: u16) -> Self {
        let tmux = format!(
            "tmux -u -S {}",
            cluster.host().path(format!("tmux-{columns}")).display()
        );
        let ui = format!(
            "{} lab exec --name {} node1 -- minictl ui",
            program("minictl"),
            cluster.lab_name()
        );
        let script = format!(
            "{tmux} new-session -d -x {columns} -y {rows} '{ui}; echo ended with $?; read line' >/dev/null 2>&1"
        );
        cluster.host().sh(&script).ok();
        Terminal { cluster, tmux }
    }

    /// Keys as tmux names them, separated by spaces.
    #[track_caller]
    fn press(&self, keys: &str) -> &Self {
        self.cluster
            .host()
            .sh(&format!("{} send-keys {keys}", self.tmux))
            .ok();
        self
    }

    /// Waits until the screen has all these texts, and returns it.
    #[track_caller]
    fn shows(&self, texts: &[&str]) -> String {
        let mut screen = String::new();
        let found = tests::wait::until(|| {
            screen = self
                .cluster
                .host()
                .sh(&format!("{} capture-pane -p", self.tmux))
                .ok()
                .stdout;
            texts.iter().all(|text| screen.contains(text)).then_some(())
        });
        assert!(
            found.is_some(),
            "{texts:?} should be on the screen:\n{screen}"
        );
        screen
    }
}

impl Drop for Terminal<'_> {
    fn drop(&mut self) {
        self.cluster
            .host()
            .sh(&format!("{} kill-server", self.tmux));
    }
}

#[test]
fn the_terminal_shows_and_changes_a_cluster() {
    let mut cluster = tests::cluster!(1, 1);
    cluster.registry(&["node1", "node2"]);
    let stack = format!(
        r#"
services:
  db:
    image: {BUSYBOX}
    init: true
    command: [sh, -c, 'printf "\033[2J\033]0;title\007needle\nhay\n"; sleep 600']
    healthcheck: {{test: test -e /tmp/ready, interval: 300ms, start_period: 10m, start_interval: 300ms}}
    deploy: {{placement: {{constraints: [node.hostname == node2]}}}}
  web:
    image: {BUSYBOX}
    init: true
    command: sleep 600
    depends_on: {{db: {{condition: service_healthy}}}}
    deploy: {{placement: {{constraints: [node.hostname == node1]}}}}
"#
    );
    let file = cluster.host().write_file("shop.yaml", stack);
    cluster
        .on("node1", format!("stack up -d -c {} shop", file.display()))
        .ok();

    let small = Terminal::open(&cluster, 80, 24);
    let large = Terminal::open(&cluster, 200, 50);
    for terminal in [&small, &large] {
        terminal.shows(&["shop/web  0/1 running"]);
        let screen = terminal.press("Tab").shows(&[
            "All is well · 1 of 1 manager · 2 nodes",
            "waits for db healthy 0/1",
            " of 5:00",
            "◐ db.1",
            "cpu ",
        ]);
        assert!(
            screen
                .lines()
                .any(|line| line.contains("node1 leader") && line.contains("node2 worker")),
            "{screen}"
        );
    }

    // Logs are text, whatever they contain.
    small.press("Right End").shows(&[">◐ db.1"]);
    small
        .press("l")
        .shows(&["Logs: Task shop/db.1", "␛[2J␛]0;title␇needle", "hay"]);
    small.press("/ N E E D Enter").shows(&["/NEED "]);
    cluster.eventually("the search hides other lines", || {
        (!small.shows(&["needle"]).contains("hay")).then_some(())
    });
    small.press("Escape").shows(&[">◐ db.1"]);
    small
        .press("Enter")
        .shows(&["Task shop/db.1", "[Shell]", "not healthy yet"]);

    // A command in a shell opens the gate.
    small.press("s").shows(&["/ #"]);
    small
        .press("'touch /tmp/ready; exit' Enter")
        .shows(&["Task shop/db.1"]);
    large.shows(&["2 of 2 tasks", "● web.1"]);

    let replicas = || {
        cluster
            .on(
                "node1",
                "service ls -f name=shop/web --format {{.Replicas}}",
            )
            .ok()
            .text()
    };
    large.press("Tab").shows(&["shop/web  1/1 running"]);
    large
        .press("End Enter")
        .shows(&["Service shop/web", "[Scale]"]);
    large
        .press("Down Down Enter 3 Enter")
        .shows(&["$ minictl service scale -d shop/web=3", "Run it?"]);
    large
        .press("y")
        .shows(&["Done:", "u to undo", "4 of 4 tasks"]);
    assert_eq!(replicas(), "3/3");
    large
        .press("u")
        .shows(&["2 tasks will be stopped", "shop/web=1"]);
    large.press("y").shows(&["2 of 2 tasks"]);

    cluster
        .on("node1", "ui")
        .ok()
        .has("node2 worker")
        .has("● db.1");
    cluster.lab("kill", "node1").ok();
    small.shows(&["Out of date"]);
    cluster
        .on("node1", "ui")
        .ok()
        .has("1 problem")
        .has("minid doesn't answer");
    // The beginning of a sequence holds nothing up.
    small.press("M-[");
    cluster.lab("start", "node1").ok();
    small.shows(&["All is well"]);
    small.press("q").shows(&["ended with 0"]);
    large.press("C-c").shows(&["ended with 0"]);
}

#[test]
fn a_manager_shows_the_projects_of_its_host() {
    let mut cluster = tests::cluster!(1, 0);
    cluster.registry(&["node1"]);
    let project =
        format!("services: {{web: {{image: '{BUSYBOX}', init: true, command: sleep 600}}}}");
    let file = cluster.host().write_file("blog.yaml", project);
    let compose = format!("compose -p blog -f {}", file.display());
    cluster.on("node1", format!("{compose} --local up -d")).ok();

    cluster.on("node1", "ui").ok().has("blog-web-1");
    let terminal = Terminal::open(&cluster, 200, 50);
    terminal.shows(&["1 of 1 task", "blog", "web  1/1 running"]);

    cluster.on("node1", format!("{compose} down")).ok();
    terminal.shows(&["0 of 0 tasks", "No services."]);
}
