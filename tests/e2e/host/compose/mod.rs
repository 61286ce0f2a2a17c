//! `minictl up` and `minictl compose`: the services of compose files on one host.

mod faults;
mod options;
mod restarts;
mod restores;
mod results;
mod scope;
mod server_only;
mod updates;
mod verbs;
mod volumes;

use tests::accounts::Accounts;
use tests::host::binary;
use tests::{Host, Output, Running, eventually, http};

/// A host with the directory `shop`, in which all commands run.
struct Shop {
    host: Host,
    image: String,
}

impl Shop {
    fn new(mut host: Host) -> Shop {
        let image = host.busybox();
        Shop { host, image }
    }

    /// Writes the compose file. Services that merge `*base` have busybox and `/probe`, and end at
    /// once when they are stopped.
    fn write(&self, text: &str) {
        self.write_as("compose.yaml", text);
    }

    /// Writes a compose file like `write`, under the given name.
    fn write_as(&self, name: &str, text: &str) {
        let image = &self.image;
        let probe = binary("probe");
        let base = format!(
            "x-probe: &probe '{}:/probe:ro'\n\
             x-base: &base {{image: '{image}', init: true, command: sleep 1000, volumes: [*probe]}}\n",
            probe.display()
        );
        self.host.write_file(&format!("shop/{name}"), base + text);
    }

    /// Starts `minictl` with words as a shell reads them.
    fn spawn(&self, words: &str) -> Running {
        let mut command = self.host.command("/bin/sh");
        let directory = self.host.path("shop");
        let minictl = binary("minictl");
        let line = format!(
            "cd {}; exec {} {words}",
            directory.display(),
            minictl.display()
        );
        command.args(["-c", &line]);
        Running::start(command)
    }

    #[track_caller]
    fn run(&self, words: &str) -> Output {
        self.spawn(words).wait()
    }

    /// The names and states of all containers of the host, sorted.
    #[track_caller]
    fn containers(&self) -> String {
        let mut lines = self
            .run("ps -a --format '{{.Names}} {{.State}}'")
            .ok()
            .lines();
        lines.sort();
        lines.join(", ")
    }

    #[track_caller]
    fn id(&self, service: &str) -> String {
        self.run(&format!("compose ps -aq {service}")).ok().text()
    }

    /// The first word of the answer on the published port.
    #[track_caller]
    fn version(&self) -> String {
        let answer = eventually("the port answers", || {
            http::get(self.host.namespaces(), "127.0.0.1:8080", "/").ok()
        });
        answer.body.split(' ').next().unwrap_or_default().to_owned()
    }
}

#[track_caller]
fn says(output: &Output, text: &str) {
    assert!(
        output.stderr.contains(text),
        "should say {text:?}: {output}"
    );
}

const SHOP: &str = r#"
services:
  db:
    <<: *base
    command: sh -c 'echo db starts; sleep 0.2; touch /tmp/ready; exec sleep 1000'
    healthcheck: {test: test -e /tmp/ready, interval: 50ms, retries: 1000}
    volumes: [data:/data, ./made/here:/bound]
    networks: {back: {aliases: [database], ipv4_address: 10.9.0.9}}
    restart: unless-stopped
  migrate:
    <<: *base
    command: sh -c 'ping -c1 database >/dev/null && echo migrated | tee /data/schema'
    volumes: [data:/data]
    networks: [back]
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *base
    command: /probe serve 80 abrupt ${COMPOSE_PROJECT_NAME}
    ports: ["127.0.0.1:8080:80"]
    networks: [default, back]
    env_file: web.env
    secrets: [{source: key, mode: 0400, uid: "7"}]
    configs: [motd]
    depends_on: {migrate: {condition: service_completed_successfully}}
  sidecar: {<<: *base, network_mode: "service:web", pid: "service:web", volumes_from: ["db:ro"], container_name: side}
  debug: {<<: *base, profiles: [debug]}
networks: {back: {internal: true, ipam: {config: [{subnet: 10.9.0.0/24}]}}}
volumes: {data: {}}
secrets: {key: {file: ./key}}
configs: {motd: {content: hello}}
"#;

#[testkit::settings(tier = quick)]
#[test]
fn a_project_comes_up_from_nothing_and_goes_down_to_nothing() {
    let shop = Shop::new(tests::host!());
    shop.write(SHOP);
    shop.host.write_file("shop/web.env", "COLOUR=green\n");
    shop.host.write_file("shop/key", "first");
    let up = shop.run("up -d --wait").ok();
    assert_eq!(up.stderr.matches("warning").count(), 1, "{up}");
    assert!(up.stderr.contains("gets a copy of the file"), "{up}");
    let all = "shop-db-1 running, shop-migrate-1 exited, shop-web-1 running, side running";
    assert_eq!(shop.containers(), all);
    assert_eq!(shop.version(), "shop");
    assert!(shop.host.path("shop/made/here").is_dir());
    let look = "echo $COLOUR $(cat /run/secrets/key /motd) $(stat -c %u:%a /run/secrets/key)";
    shop.run(&format!("compose exec web sh -c '{look}'"))
        .ok()
        .prints("green firsthello 7:400");
    shop.run("compose exec web nslookup -type=a db")
        .ok()
        .has("10.9.0.9");
    let shared = "cat /data/schema; wget -qO- 127.0.0.1; ps";
    let seen = shop
        .run(&format!("compose exec sidecar sh -c '{shared}'"))
        .ok();
    seen.has("migrated")
        .has("shop 127.0.0.1")
        .has("/probe serve");
    shop.run("compose port web 80")
        .ok()
        .prints("127.0.0.1:8080");
    shop.run("compose ls").ok().has("running(3)");
    shop.run("why").ok().has("it has completed");
    let logs = shop.run("compose logs db migrate").ok();
    assert_eq!(
        logs.lines(),
        ["db-1       | db starts", "migrate-1  | migrated"]
    );
    let policy = shop
        .host
        .inspect("shop-db-1", "/HostConfig/RestartPolicy/Name");
    assert_eq!(policy, "unless-stopped");

    // Only what has changed is replaced, and what shares its namespaces.
    let db = shop.id("db");
    let web = shop.id("web");
    let sidecar = shop.id("sidecar");
    shop.run("up -d").ok();
    assert_eq!(shop.id("web"), web);
    shop.host.write_file("shop/key", "second");
    shop.run("up -d").ok();
    assert!(shop.id("db") == db && shop.id("web") != web && shop.id("sidecar") != sidecar);
    shop.run("compose exec web cat /run/secrets/key")
        .ok()
        .prints("second");

    shop.run("compose run --rm -e A=1 db sh -c 'echo $A; cat /data/schema; exit 3'")
        .code(3)
        .prints("1\nmigrated");
    shop.run("up -d --scale debug=2 debug").ok();
    shop.run("compose ps --format {{.Name}} debug")
        .ok()
        .prints("shop-debug-1\nshop-debug-2");
    shop.run("up -d debug").ok();
    shop.run("compose ps -a --format {{.Name}} debug")
        .ok()
        .prints("shop-debug-1");
    shop.run("compose rm -sf debug").ok();
    shop.run("compose stop").ok();
    shop.run("compose ps -q").ok().prints("");
    shop.run("compose start").ok();
    shop.run("compose restart db").ok();
    assert_eq!(shop.containers(), all);

    shop.run("down").ok();
    shop.run("why").code(1).has("minictl up -d web");
    shop.run("volume ls -q").ok().prints("shop_data");
    shop.host.minictl("down -p shop -v").ok();
    shop.run("volume ls -q").ok().prints("");
    assert!(!shop.run("network ls").ok().stdout.contains("shop"));
    assert!(!shop.host.data_root().join("projects/shop").exists());
}

#[test]
fn up_in_the_foreground_shows_logs_and_ends_with_its_containers() {
    let shop = Shop::new(tests::host!());
    shop.write(
        "services:\n  db: {<<: *base, command: sh -c 'echo listening; exec sleep 1000'}\n  \
         tests: {<<: *base, command: sh -c 'printf failed; exit 4', depends_on: [db]}\n",
    );
    let up = shop.spawn("up");
    let has = |running: &Running, text: &str, times: usize| {
        eventually(text, || {
            (running.stdout().matches(text).count() == times).then_some(())
        });
    };
    has(&up, "db-1     | listening", 1);
    has(&up, "tests-1  | failed\ntests-1 exited with code 4", 1);
    let logs = shop.spawn("compose logs -f db");
    has(&logs, "listening", 1);
    shop.run("compose restart db").ok();
    has(&up, "listening", 2);
    has(&logs, "listening", 2);
    up.signal(libc::SIGINT);
    up.wait().code(130);
    logs.wait().ok();
    assert_eq!(shop.containers(), "shop-db-1 exited, shop-tests-1 exited");

    shop.run("up --exit-code-from tests").code(4).has("failed");
    assert_eq!(shop.containers(), "shop-db-1 exited, shop-tests-1 exited");
    shop.run("up --no-deps tests")
        .ok()
        .has("exited with code 4");

    // A dependency that fails holds up only what needs it.
    shop.write(
        "services:\n  setup: {<<: *base, command: sh -c 'echo no disk; exit 2'}\n  \
         app: {<<: *base, depends_on: {setup: {condition: service_completed_successfully}}}\n  \
         other: {<<: *base, depends_on: {setup: {condition: service_completed_successfully, required: false}}}\n",
    );
    let words = [
        "service app",
        "shop-setup-1 exited with code 2",
        "no disk",
        "--remove-orphans",
    ];
    shop.run("up -d").refused(1, &words);
    shop.run("up -d --remove-orphans other").ok();
    assert_eq!(
        shop.containers(),
        "shop-app-1 created, shop-other-1 running, shop-setup-1 exited"
    );
    shop.run("compose logs nosuch")
        .refused(1, &["no such service: nosuch"]);
    shop.run("down").ok();
}

#[test]
fn images_are_built_and_watched_files_reach_the_containers() {
    let shop = Shop::new(tests::host!());
    let write = |name: &str, text: &str| shop.host.write_file(&format!("shop/{name}"), text);
    let steps = "ARG WHO\nRUN echo $WHO > /who\nCOPY version /version\nCOPY src /app\n";
    write("Dockerfile", &format!("FROM {}\n{steps}", shop.image));
    write("version", "1");
    write("src/old", "");
    write("settings", "");
    shop.write(
        r#"
services:
  app:
    build: {args: [WHO=me]}
    init: true
    command: sh -c 'echo runs $$(cat /who /version); exec sleep 1000'
    develop:
      watch:
        - {path: src, action: sync, target: /app, ignore: ["**/*.log"]}
        - {path: settings, action: sync+restart, target: /etc/app/settings}
        - {path: version, action: rebuild}
"#,
    );
    shop.run("up -d").ok();
    shop.run("compose ps --format {{.Image}}")
        .ok()
        .prints("shop-app");
    let first = shop.id("app");
    let watch = shop.spawn("up --watch");
    eventually("it watches", || {
        watch.stderr().contains("Watching").then_some(())
    });
    assert_eq!(
        shop.id("app"),
        first,
        "a build from the cache replaces nothing"
    );
    let shows = |command: &str, text: &str| {
        let look = || shop.run(&format!("compose exec app {command}")).text();
        eventually(text, || (look() == text).then_some(()));
    };
    let logs = |text: &str| eventually(text, || watch.stdout().contains(text).then_some(()));

    write("src/deep/debug.log", "");
    write("src/deep/new", "");
    std::fs::remove_file(shop.host.path("shop/src/old")).expect("remove a file");
    shows("find /app -type f", "/app/deep/new");
    for target in ["deep/new", "elsewhere"] {
        shop.host
            .script(&format!("ln -sfn {target} shop/src/link"))
            .ok();
        shows("readlink /app/link", target);
    }
    shows("find /app -type f", "/app/deep/new");
    write("settings", "fast");
    logs("runs me 1");
    shows("cat /etc/app/settings", "fast");
    assert_eq!(shop.id("app"), first);
    write("version", "2");
    logs("runs me 2");
    eventually("it is replaced", || {
        watch.stderr().contains("Recreated").then_some(())
    });
    watch.signal(libc::SIGTERM);
    assert_ne!(watch.wait().code, 0);

    let watch = shop.spawn("compose watch --quiet");
    eventually("it watches", || {
        watch.stderr().contains("Watching").then_some(())
    });
    let former = shop.run("compose images -q app").ok().text();
    let exists = || shop.run(&format!("image inspect {former}")).code == 0;
    assert!(exists());
    write("version", "3");
    eventually("the former image is removed", || (!exists()).then_some(()));
    watch.signal(libc::SIGTERM);
    assert!(!watch.wait().stderr.contains("Building"));
    shop.run("down --rmi local").ok();
    let images = shop.run("images --format {{.Repository}}").ok().text();
    assert!(
        images.contains("busybox") && !images.contains("shop-app"),
        "{images}"
    );
}

#[test]
fn an_ordinary_user_brings_a_project_up_and_updates_it() {
    let mut host = tests::host!();
    let image = host.busybox();
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    for version in ["one", "two"] {
        let serve = format!("mkdir /www; echo {version} > /www/index.html; exec httpd -f -h /www");
        let file = format!(
            "services: {{web: {{image: '{image}', init: true, ports: ['8080:80'], command: [sh, -c, '{serve}']}}}}"
        );
        let mut up = ann.spawn("up -d -p shop -f -");
        up.write(&file);
        up.close_stdin();
        up.wait().ok();
        let answer = eventually("the port answers", || {
            http::get(host.namespaces(), "127.0.0.1:8080", "/").ok()
        });
        assert_eq!(answer.body.trim(), version);
    }
    ann.minictl("down -p shop").ok();
    ann.minictl("ps -aq").ok().prints("");
}

#[test]
fn up_and_down_leave_alone_what_is_not_theirs() {
    let shop = Shop::new(tests::host!());
    let file = |external: bool, user: &str| {
        shop.write(&format!(
            "services: {{db: {{<<: *base, user: {user}, networks: [n], volumes: ['v:/v', 'rescued:/r']}}}}\n\
             networks: {{n: {{name: shared, external: {external}}}}}\n\
             volumes: {{v: {{name: kept, external: {external}}}, rescued: {{name: '${{RESCUED}}', external: true}}}}\n"
        ));
    };
    shop.run(&format!("create --name old -v /r {} true", shop.image))
        .ok();
    shop.run("rm old").ok();
    let rescued = shop.run("volume ls -q").ok().text();
    shop.host
        .write_file("shop/.env", format!("RESCUED={rescued}"));
    file(false, "root");
    shop.run("up -d").ok();
    let db = shop.id("db");

    // The image has the labels of the project.
    shop.run("commit shop-db-1 snapshot").ok();
    shop.run("create --name debug snapshot").ok();
    shop.run("up -d").ok();
    assert_eq!(shop.id("db"), db);

    file(true, "nobody-at-all");
    shop.run("up -d").refused(1, &["nobody-at-all"]);
    assert_eq!(shop.containers(), "debug created, shop-db-1 created");

    shop.run("down -p shop -v").ok();
    assert_eq!(shop.containers(), "debug created");
    shop.run("rm debug").ok();
    shop.run(&format!("volume rm kept {rescued}")).ok();
    shop.run("network rm shared").ok();
}
