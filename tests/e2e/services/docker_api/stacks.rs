//! `docker stack`.

use std::fs;

use tests::cluster_registry::BUSYBOX;

use super::Swarm;

const STACK: &str = r#"
x-task: &task
  image: IMAGE
  init: true
services:
  db:
    <<: *task
    command: sleep 1000
    healthcheck: {test: "true", interval: 100ms}
    secrets: [password]
  web:
    <<: *task
    command: sh -c "cat /settings; exec sleep 1000"
    configs: [settings]
    deploy:
      mode: global
      labels: {mini.depends-on: "db:service_healthy"}
secrets:
  password: {file: content}
configs:
  settings: {file: content}
"#;

pub(super) fn are_shared_with_minictl(swarm: &Swarm) {
    let api = &swarm.manager;
    let host = swarm.cluster.host();
    let minictl = |words: &str| swarm.cluster.on("node1", words).ok();
    let file = host.path("stack.yaml").display().to_string();
    fs::write(&file, STACK.replace("IMAGE", BUSYBOX)).expect("write the stack");
    fs::write(host.path("content"), "blue\n").expect("write a file");
    let mut events = api
        .get(r#"/events?filters={"config":["shop_settings"]}"#.replace('"', "%22").as_str())
        .is(200);

    let deploy = ["stack", "deploy", "-c", &file, "shop"];
    api.docker(deploy).ok().has("Creating network shop_default");
    let services = [
        "stack",
        "services",
        "--format",
        "{{.Name}} {{.Replicas}}",
        "shop",
    ];
    swarm.wait_for(&services, &["shop_db 1/1", "shop_web 2/2"]);
    swarm.wait_for(&["service", "logs", "--raw", "shop_web"], &["blue"; 2]);
    let event = String::from_utf8(events.chunk().expect("an event")).expect("text");
    assert!(event.contains(r#""Action":"create""#), "{event}");
    minictl("stack services shop").has("shop/web");
    minictl("service inspect --pretty shop_web").has("service_healthy");

    let tasks = swarm.docker("stack ps -q shop");
    api.docker(deploy).ok().has("Updating service shop_web");
    assert_eq!(swarm.docker("stack ps -q shop"), tasks);
    assert_eq!(
        api.get("/services/shop_web").json().get("PreviousSpec"),
        None
    );

    // Proxies and monitors find a task by its address on a network.
    let network = api.get("/networks/shop_default").is(200).json();
    let task = tasks.lines().next().expect("a task");
    let task = api.get(&format!("/tasks/{task}")).is(200).json();
    let attached = &task["NetworksAttachments"][0];
    assert_eq!(attached["Network"]["ID"], network["Id"]);
    assert!(
        attached["Addresses"][0]
            .as_str()
            .is_some_and(|address| address.ends_with("/20"))
    );

    api.docker("stack rm shop")
        .ok()
        .has("Removing network shop_default");
    swarm.cluster.eventually("the stack is gone", || {
        (!minictl("stack ls").text().contains("shop")).then_some(())
    });

    let ours = format!(
        "services: {{idle: {{image: '{BUSYBOX}', shm_size: 1g, deploy: {{replicas: 0}}}}}}"
    );
    fs::write(&file, ours).expect("write the stack");
    minictl(&format!("stack up -f {file} ours"));
    assert_eq!(
        swarm.docker("stack services --format {{.Name}} ours"),
        "ours_idle"
    );
    swarm.docker("service update -d ours_idle");
    assert_eq!(
        api.get("/services/ours_idle").json().get("PreviousSpec"),
        None
    );
    minictl("stack down ours");
}
