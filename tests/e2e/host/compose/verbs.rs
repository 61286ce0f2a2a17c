//! The commands beside `up` and `down`, replicas, and hooks.

use super::{Shop, says};

#[test]
fn the_commands_for_containers_work_on_services() {
    let shop = Shop::new(tests::host!());
    let pushed = shop.image.replace("busybox", "app");
    shop.write(&format!(
        "services:\n  web: {{<<: *base, environment: ['V=${{A}}${{B}}']}}\n  \
         app: {{<<: *base, image: '{pushed}', build: {{dockerfile_inline: 'FROM {}'}}}}\n",
        shop.image
    ));
    shop.host.write_file("shop/first.env", "A=1\nB=1\n");
    shop.host.write_file("shop/second.env", "B=2\n");
    let compose = |words: &str| {
        shop.run(&format!(
            "compose --env-file first.env --env-file second.env {words}"
        ))
    };
    compose("create --build").ok();
    assert_eq!(shop.containers(), "shop-app-1 created, shop-web-1 created");
    compose("scale web=2").ok();
    compose("exec --index 2 web sh -c 'echo $V'")
        .ok()
        .prints("12");
    compose("top").ok().has("shop-web-2\nUID").has("sleep 1000");
    compose("stats --no-stream --format {{.Name}}")
        .ok()
        .prints("shop-web-1\nshop-web-2");
    compose("images --format '{{.ContainerName}} {{.Repository}}:{{.Tag}}' app")
        .ok()
        .prints(&format!("shop-app-1 {pushed}"));
    compose("--version").ok().has("compose version");
    compose("version --short")
        .ok()
        .prints(env!("CARGO_PKG_VERSION"));

    compose("cp second.env web:/copied").ok();
    compose("cp --index 2 web:/copied back").ok();
    shop.host
        .sh(&format!("cat {}", shop.host.path("shop/back").display()))
        .ok()
        .prints("B=2");
    compose("cp - web:/").refused(1, &["several containers", "--index"]);
    compose("cp --index 3 web:/copied .").refused(1, &["no container number 3"]);

    compose("pause").ok();
    assert_eq!(
        shop.containers(),
        "shop-app-1 created, shop-web-1 paused, shop-web-2 paused"
    );
    compose("unpause web").ok();
    compose("events --until 0s web")
        .ok()
        .has("container unpause");
    let created = compose("events --until 0s --json app").ok().json();
    assert_eq!([&created["service"], &created["action"]], ["app", "create"]);

    compose("push -q").ok().prints(&pushed);
    compose("build -q --push").ok().prints(&pushed);
    compose("ps --services --filter status=created")
        .ok()
        .prints("app");
    compose("ls -q --filter name=other").ok().prints("");
    compose("down --rmi all").ok();
    shop.run("images -q").ok().prints("");
    shop.run(&format!("pull -q {pushed}")).ok();
}

#[test]
fn scaling_a_service_leaves_its_dependencies_alone() {
    let shop = Shop::new(tests::host!());
    shop.write("services:\n  db: {<<: *base}\n  web: {<<: *base, depends_on: [db]}\n");
    shop.run("compose scale db=2").ok();
    shop.run("compose scale web=1").ok();
    assert_eq!(
        shop.containers(),
        "shop-db-1 running, shop-db-2 running, shop-web-1 running"
    );
    let db = shop.id("db");
    let web = shop.id("web");
    shop.run("up -d --always-recreate-deps web").ok();
    assert!(!db.contains(&shop.id("db")) && shop.id("web") == web);
    shop.run("down").ok();
}

#[test]
fn hooks_run_after_a_start_and_before_a_stop() {
    let shop = Shop::new(tests::host!());
    let write = |last: &str| {
        shop.write(&format!(
            r#"
services:
  web:
    <<: *base
    user: "7"
    volumes: [./notes:/notes]
    post_start:
      - {{command: sh -c 'echo started $$A $$(id -u) >> all', user: root, working_dir: /notes, environment: {{A: b}}}}
      - {{command: "{last}"}}
    pre_stop:
      - {{command: "false"}}
      - {{command: sh -c 'echo stopping >> /notes/all', user: root}}
"#
        ));
    };
    let notes = || {
        let text = std::fs::read_to_string(shop.host.path("shop/notes/all"));
        text.expect("notes").lines().collect::<Vec<_>>().join(", ")
    };
    write("sh -c 'sleep 1000 & echo warmed'");
    says(&shop.run("up -d").ok(), "Hook: warmed");
    says(
        &shop.run("compose restart").code(1),
        "warning: hook `false` failed",
    );
    assert_eq!(notes(), "started b 0, stopping, started b 0");

    write("ls /missing");
    shop.run("up -d")
        .refused(1, &["`ls /missing` failed", "No such file"]);
    let before = notes();
    shop.host.minictl("down -p shop").code(1);
    assert_eq!(notes(), before + ", stopping");
}

#[test]
fn a_stop_hook_runs_to_its_end_when_up_is_interrupted() {
    let shop = Shop::new(tests::host!());
    shop.write(
        r#"
services:
  db:
    <<: *base
    volumes: [./notes:/notes]
    pre_stop: [{command: sh -c 'sleep 1; echo saved >>/notes/all'}]
  tests: {<<: *base, command: "true", depends_on: [db], profiles: [tests]}
"#,
    );
    let up = shop.spawn("up");
    tests::eventually("it runs", || up.stderr().contains("Started").then_some(()));
    up.signal(libc::SIGINT);
    up.wait().code(128 + libc::SIGINT);
    shop.run("compose --profile tests up --abort-on-container-exit")
        .ok();
    shop.host
        .script("cat shop/notes/all")
        .prints("saved\nsaved");
    shop.run("compose --profile tests down").ok();
}

#[test]
fn a_service_needs_only_its_own_secrets_and_an_image_for_its_platform() {
    let shop = Shop::new(tests::host!());
    shop.write(
        r#"
services:
  tests: {<<: *base}
  foreign: {<<: *base, platform: linux/s390x}
  api: {<<: *base, secrets: [key], env_file: missing.env}
  web: {<<: *base, depends_on: [api]}
secrets: {key: {environment: NOT_SET}}
"#,
    );
    shop.run("compose run --rm tests echo passed")
        .ok()
        .prints("passed");
    shop.run("compose run --rm web true")
        .refused(1, &["missing.env"]);
    shop.host.write_file("shop/missing.env", "");
    shop.run("up -d web").refused(1, &["NOT_SET must be set"]);
    let config = shop.run("compose config --format json").ok();
    says(&config, "NOT_SET is not set");
    assert_eq!(config.json()["networks"]["default"]["name"], "shop_default");

    shop.run("up -d foreign").refused(1, &["s390x"]);
    shop.run("up -d --pull never foreign")
        .refused(1, &["not for linux/s390x"]);
    shop.run(&format!(
        "run --rm --platform linux/s390x {} true",
        shop.image
    ))
    .refused(125, &["s390x"]);
    assert_eq!(shop.containers(), "");
    shop.run("down").ok();
}

#[test]
fn compose_files_and_variables_may_come_from_pipes() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {web: {<<: *base, volumes: ['./notes:/notes'], labels: [v=$V]}}");
    let config = |options: &str| {
        let line = format!("minictl compose {options} config");
        shop.host.script(&format!("cd shop; bash -c '{line}'"))
    };
    config("-f <(cat compose.yaml) --env-file <(echo V=piped)")
        .ok()
        .has("name: shop")
        .has("shop/notes")
        .has("piped");
    config("-f /dev/stdin <compose.yaml").ok().has("name: shop");
    config("-f oci://example.org/shop").refused(1, &["is a URL"]);
}

#[test]
fn env_files_count_wherever_a_variable_is_read() {
    let shop = Shop::new(tests::host!());
    let write = |name: &str, text: &str| shop.host.write_file(&format!("shop/{name}"), text);
    write(".env", "V=outer\nCOMPOSE_REMOVE_ORPHANS=true");
    write("part.env", "W=inner");
    let step = "RUN --mount=type=secret,id=v cp /run/secrets/v /built";
    write("Dockerfile", &format!("FROM {}\n{step}", shop.image));
    shop.write_as(
        "part.yml",
        "services: {part: {<<: *base, secrets: [w], environment: [W]}}\nsecrets: {w: {environment: W}}",
    );
    shop.write(
        "include: [{path: part.yml, env_file: part.env}]
services: {app: {build: {secrets: [v]}, init: true, command: sleep 1000}}
secrets: {v: {environment: V}}",
    );
    shop.run("compose run -e V app sh -c 'echo $V $(cat /built)'")
        .ok()
        .prints("outer outer");
    shop.run("up -d").ok();
    assert_eq!(shop.containers(), "shop-app-1 running, shop-part-1 running");
    shop.run("compose exec -e V part sh -c 'echo $V $W $(cat /run/secrets/w)'")
        .ok()
        .prints("outer inner inner");
    shop.run("down").ok();
}

#[test]
fn pre_start_runs_once_before_the_replicas_of_a_new_version() {
    let shop = Shop::new(tests::host!());
    let write = |script: &str| {
        shop.write(&format!(
            "services: {{web: {{<<: *base, scale: 2, environment: [V=a], volumes: [./notes:/notes, /own],
  pre_start: [{{command: sh -c '{script}'}}, {{image: '{}', command: touch /own/made}}]}}}}",
            shop.image
        ));
    };
    let notes = || shop.host.script("cat shop/notes/all").ok().text();
    write("echo $$V >> /notes/all");
    shop.run("up -d --scale web=1").ok();
    shop.run("compose exec web ls /own/made").ok();
    shop.run("up -d").ok();
    assert_eq!(notes(), "a");
    write("echo b >> /notes/all");
    shop.run("up -d").ok();
    shop.run("compose stop").ok();
    shop.run("compose -p shop start --wait").ok();
    write("echo broken; exit 17");
    shop.run("up -d")
        .refused(1, &["pre_start[0] exited with code 17", "broken"]);
    assert_eq!(notes(), "a\nb\nb");
    assert_eq!(shop.containers(), "shop-web-1 created, shop-web-2 created");
    shop.run("down -v").ok();
}

#[test]
fn a_changed_network_is_created_again_under_the_same_containers() {
    let shop = Shop::new(tests::host!());
    let up = |subnet: u8| {
        shop.write(&format!(
            "services: {{web: {{<<: *base}}}}
networks: {{default: {{ipam: {{config: [{{subnet: 10.9.{subnet}.0/24}}]}}}}}}"
        ));
        shop.run("up -d")
    };
    let address = || {
        shop.run("compose exec web sh -c 'cat /kept && hostname -i'")
            .ok()
    };
    up(1).ok();
    shop.run("compose exec web touch /kept").ok();
    shop.run("compose run -d --rm --name guest web").ok();
    up(2).refused(1, &["guest uses it"]);
    shop.run("rm -f guest").ok();
    shop.run("network create --subnet 10.9.2.0/24 taken").ok();
    up(2).refused(1, &["taken"]);
    address().has("10.9.1.");
    shop.run("network rm taken").ok();
    up(2).ok();
    shop.write(
        "services: {web: {<<: *base, networks: {default: {ipv4_address: 10.9.2.9}}}}
networks: {default: {ipam: {config: [{subnet: 10.9.3.0/24}]}}}",
    );
    shop.run("up -d").refused(1, &["is in no subnet"]);
    address().has("10.9.2.");
    shop.run("down").ok();
}
