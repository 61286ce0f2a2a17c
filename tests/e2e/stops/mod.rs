//! How tasks stop, as their clients see it.

mod releases;

use tests::databases::set_up;
use tests::{Cluster, Host, Output, Running, eventually};

const SITE: &str = "ports: [{published: 3001, target: 8080, mode: http}]";
const URL: &str = "http://127.0.0.1:3001";
const VOLUME: &str = "volumes: [*code, 'data:/data']";

testkit::module_settings!(tier = release, speed = slow);

/// The stack `shop` on a cluster of one node. Its only service `web` runs Node.js.
struct Shop {
    cluster: Cluster,
}

impl Shop {
    fn start() -> Option<Shop> {
        let mut cluster = Cluster::start(1, 0)?;
        cluster.registry(&["node1"]).serve("blog-app");

        let host = cluster.host();
        host.write_file("shop/server.js", include_str!("server.js"));
        host.write_file("shop/worker.js", include_str!("worker.js"));
        host.write_file("shop/slow-start.js", include_str!("slow-start.js"));
        host.write_file("shop/release.js", include_str!("release.js"));
        Some(Shop { cluster })
    }

    fn host(&self) -> &Host {
        self.cluster.host()
    }

    fn spawn(&self, script: &str) -> Running {
        let script = format!("cd {}; {script}", self.host().path("shop").display());
        let mut command = self.cluster.command("node1", "sh");
        command.args(["-ec", &script]);
        Running::start(command)
    }

    #[track_caller]
    fn run(&self, script: &str) -> Output {
        self.spawn(script).wait().ok()
    }

    #[track_caller]
    fn until(&self, script: &str) {
        eventually(script, || {
            (self.spawn(script).wait().code == 0).then_some(())
        });
    }

    /// Deploys a version of the service with these further keys.
    #[track_caller]
    fn up(&self, version: u32, keys: &str) -> Output {
        self.try_up(version, keys).ok()
    }

    fn try_up(&self, version: u32, keys: &str) -> Output {
        self.try_up_beside(version, keys, "")
    }

    fn try_up_beside(&self, version: u32, keys: &str, other_services: &str) -> Output {
        let code = self.host().path("shop");
        let file = format!(
            "x-code: &code '{}:/shop:ro'
x-base: &base
  image: 127.0.0.1:5000/blog-app
  command: /shop/server.js
  user: root
  init: true
  healthcheck: {{disable: true}}
  volumes: [*code]
  environment: [VERSION={version}]
services: {{web: {{<<: *base, {keys}}}, {other_services}}}
volumes: {{data: {{}}}}",
            code.display()
        );
        self.host().write_file("shop/compose.yaml", file);
        self.spawn("minictl stack up -c compose.yaml shop").wait()
    }

    #[track_caller]
    fn serves(&self, version: u32) {
        self.until(&format!("curl -s {URL} | grep 'version {version}'"));
    }

    #[track_caller]
    fn runs(&self, containers: usize) {
        self.until(&format!("[ $(minictl ps -q | wc -l) = {containers} ]"));
    }

    /// Returns the list of its tasks, in lower case.
    fn tasks(&self) -> String {
        self.run("minictl service ps shop/web")
            .text()
            .to_lowercase()
    }

    /// Sends slow POSTs during a change, and requires that all succeed.
    #[track_caller]
    fn loses_no_post(&self, change: impl FnOnce() -> Output) -> Output {
        let posts = self.spawn(&format!(
            "until rm enough 2>/dev/null; do
                 curl -s -d x -o /dev/null -w '%{{http_code}}\\n' {URL} & sleep 0.3
             done; wait"
        ));
        prints(&posts, "200");
        let changed = change();
        self.run("touch enough");
        let codes = posts.wait().lines();
        assert!(
            codes.iter().all(|code| code == "200"),
            "{codes:?} {changed}"
        );
        changed
    }

    /// Begins an upload that makes progress until the file `uploaded` exists.
    fn upload(&self) -> Running {
        let upload = self.spawn(&format!(
            "until rm uploaded 2>/dev/null; do echo part; sleep 0.2; done | curl -sv -X POST -T - {URL}/upload 2>&1"
        ));
        prints(&upload, "100 Continue");
        upload
    }
}

#[track_caller]
fn prints(running: &Running, text: &str) {
    eventually(text, || running.stdout().contains(text).then_some(()));
}

#[test]
fn requests_wait_for_the_successor_of_a_task_that_is_killed() {
    let Some(shop) = Shop::start() else { return };
    // As process 1, Node.js serves until SIGKILL.
    shop.up(1, &format!("{SITE}, {VOLUME}, init: false"));
    shop.serves(1);
    let advised = format!("{SITE}, {VOLUME}, init: true");
    shop.loses_no_post(|| shop.up(2, &advised))
        .refused(0, &["was killed 10 s", "`init: true`"]);

    let update = shop.up(3, &advised);
    assert!(!update.stderr.contains("killed"), "{update}");
}

#[test]
fn restarting_and_scaling_down_lose_no_request() {
    let Some(shop) = Shop::start() else { return };
    let replicas = |count| format!("{SITE}, deploy: {{replicas: {count}}}");
    shop.up(1, &replicas(2));
    shop.serves(1);
    shop.loses_no_post(|| {
        shop.run("minictl compose restart");
        shop.up(1, &replicas(1))
    });
}

#[test]
fn endless_streams_end_cleanly() {
    let Some(shop) = Shop::start() else { return };
    let keys = format!("{SITE}, {VOLUME}, x-drain-timeout: 1h");
    shop.up(1, &keys);
    shop.serves(1);
    let node = set_up("conda nodejs 26.10.0");
    let socket = shop.spawn(&format!(
        "{node}/bin/node -e 'const socket = new WebSocket(\"{URL}\");
         socket.onopen = () => console.log(\"open\");
         socket.onclose = (event) => console.log(event.code, event.wasClean)'"
    ));
    let events = shop.spawn(&format!("curl -sSN {URL}/events"));
    prints(&socket, "open");
    prints(&events, "data");

    shop.up(2, &keys);
    socket.wait().has("1012 true");
    let events = events.wait().ok();
    assert!(events.stdout.ends_with("event\n\n"), "{events}");
}

#[test]
fn an_upload_outlasts_an_update_or_is_reported() {
    let Some(shop) = Shop::start() else { return };
    shop.up(1, SITE);
    shop.serves(1);
    let upload = shop.upload();
    let update = shop.up(2, SITE);
    shop.serves(2);
    shop.run("touch uploaded");
    upload.wait().ok().has("version 1");
    update.refused(0, &["in the background"]);
    shop.runs(1);

    let limited = |time| format!("{SITE}, {VOLUME}, x-drain-timeout: {time}");
    let upload = shop.upload();
    shop.up(3, &limited("1s"))
        .refused(0, &["1 busy connection", "`x-drain-timeout`"]);
    upload.wait();
    shop.serves(3);
    shop.loses_no_post(|| shop.up(4, &limited("1h")));
}

#[test]
fn a_task_that_stops_first_serves_until_its_upload_has_ended() {
    let Some(shop) = Shop::start() else { return };
    let keys = format!("{SITE}, {VOLUME}");
    shop.up(1, &keys);
    shop.serves(1);

    for (version, command) in [
        (1, None),
        (2, Some("minictl compose restart")),
        (2, Some("minictl service rollback shop/web")),
    ] {
        let upload = shop.upload();
        // The upload has to count as a long one, and to outlast a drain.
        shop.run("sleep 2");
        let visitor = shop.spawn(&format!("sleep 15; curl -s {URL}; touch uploaded"));
        match command {
            Some(command) => shop.run(command),
            None => shop.up(2, &keys),
        };

        visitor.wait().ok().has(&format!("version {version}"));
        upload.wait().ok().has(&format!("version {version}"));
        shop.serves(2);
    }
}

#[test]
fn a_worker_finishes_its_job_or_is_reported() {
    let Some(shop) = Shop::start() else { return };
    let up = |version, keys: &str| {
        let worker =
            "command: /shop/worker.js, deploy: {update_config: {order: stop-first, monitor: 1s}}";
        let output = shop.up(version, &format!("{worker}, {keys}"));
        shop.until(&format!(
            "minictl compose logs | grep 'working on {version}'"
        ));
        output
    };
    up(1, "");
    up(2, "stop_grace_period: 1s").refused(0, &["in the background"]);
    assert!(shop.tasks().contains("finishing"));

    up(3, "stop_grace_period: 1h").refused(0, &["was killed 1 s", "`stop_grace_period`"]);
    assert!(shop.tasks().contains("stop_grace_period"));
    shop.run("minictl why shop/web").has("`stop_grace_period`");
    shop.runs(2);
    shop.run("touch done");
    shop.runs(1);
    let update = up(4, VOLUME);
    assert!(!update.stderr.contains("killed"), "{update}");

    // Two writers of a volume never overlap.
    shop.run("rm done");
    std::thread::scope(|scope| {
        scope.spawn(|| up(5, &format!("{VOLUME}, stop_grace_period: 1s")));
        let old = shop.run("minictl ps -q").text();
        shop.run("sleep 15; minictl ps -q; touch done").prints(&old);
    });
    shop.run("rm done; minictl down")
        .refused(0, &["was killed 1 s"]);
}

#[test]
fn a_program_that_is_still_starting_gets_its_stop_signal() {
    let Some(shop) = Shop::start() else { return };
    // Without its signal, it would be killed after the grace period, or keep the volume for as long
    // as a job may take.
    let keys = format!(
        "command: /shop/slow-start.js, init: false, {VOLUME}, deploy: {{update_config: {{monitor: 1s}}}}"
    );
    let is_starting = |version| {
        shop.until(&format!("minictl compose logs | grep 'starting {version}'"));
    };
    shop.up(1, &keys);
    is_starting(1);

    let update = shop.up(2, &keys);
    is_starting(2);
    let down = shop.run("minictl down");
    for output in [update, down] {
        assert!(!output.stderr.contains("killed"), "{output}");
    }
}

#[test]
fn one_old_task_stays_in_reserve() {
    let Some(shop) = Shop::start() else { return };
    let keep = |time| {
        format!(
            "{SITE}, deploy: {{replicas: 2, update_config: {{monitor: 1s}}, labels: {{mini.http.keep-old: {time}}}}}"
        )
    };
    shop.up(1, &keep("1h"));
    for version in [2, 3] {
        shop.up(version, &keep("1h")).refused(0, &["in reserve"]);
        shop.runs(3);
        assert_eq!(shop.tasks().matches("reserve").count(), 1);
        shop.run(&format!("curl -s '{URL}/[1-20]' | sort -u"))
            .prints(&format!("version {version}"));
    }
    for replicas in [1, 2] {
        shop.run(&format!("minictl compose scale web={replicas}"));
        shop.runs(replicas + 1);
    }
    shop.up(7, &keep("1h"));
    shop.run("minictl rollback");
    shop.runs(2);

    shop.up(4, &keep("3s"));
    shop.runs(2);
    shop.up(5, &keep("1h"));
    shop.run("minictl down");
    shop.runs(0);

    let with_volume = format!("{SITE}, {VOLUME}, deploy: {{labels: {{mini.http.keep-old: 1h}}}}");
    shop.up(6, &with_volume);
    shop.up(7, &with_volume).refused(0, &["`keep-old`"]);
    shop.runs(1);
}
