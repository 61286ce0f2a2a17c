//! `docker service`, `docker secret` and `docker config`.

use serde_json::{Value, json};
use tests::cluster_registry::BUSYBOX;

use super::Swarm;

/// Options with which the docker command does not watch new tasks for five seconds.
const BRIEFLY: &str = "--update-monitor 100ms --rollback-monitor 100ms --update-parallelism 0";

pub(super) fn are_updated_and_rolled_back(swarm: &Swarm) {
    let api = &swarm.manager;
    let shown = |format: &str| swarm.docker(["service", "inspect", "-f", format, "web"]);
    let create =
        format!("service create --name web --init -p 8080:80 {BRIEFLY} {BUSYBOX} sleep 1000");
    api.docker(create.as_str()).ok().has("converged");
    assert!(shown("{{.Spec.TaskTemplate.ContainerSpec.Image}}").contains("@sha256:"));
    api.docker("service inspect --pretty web")
        .ok()
        .has("PublishedPort = 8080");

    // The managers record the progress of an update in the service. A client that has read its spec
    // before may still update it.
    api.docker("service update -d --env-add A=1 web").ok();
    let read = api.get("/services/web").is(200).json();
    swarm.wait_for(
        &["service", "inspect", "-f", "{{.UpdateStatus.State}}", "web"],
        &["completed"],
    );
    let update = format!("/services/web/update?version={}", read["Version"]["Index"]);
    let unchanged = api.post(&update, &read["Spec"]).is(200).json();
    assert_eq!(unchanged, json!({ "Warnings": null }));
    let mut global = read["Spec"].clone();
    global["Mode"] = json!({ "Global": {} });
    api.post(&update, &global)
        .refused(501, "mode change is not allowed");

    api.docker("service scale web=2")
        .ok()
        .has("2 out of 2 tasks");
    api.post(&update, &read["Spec"])
        .refused(409, "update out of sequence");
    for replicas in ["1", "2"] {
        api.docker("service rollback web").ok().has("converged");
        let format = "{{.Spec.Mode.Replicated.Replicas}} {{.Spec.TaskTemplate.ContainerSpec.Env}}";
        assert_eq!(shown(format), format!("{replicas} [A=1]"));
    }

    // The process ends with 0 when it is stopped. Docker would count that as a completed task.
    let unhealthy = "service update -d --update-failure-action rollback --health-cmd false --health-interval 50ms --health-retries 1 web";
    swarm.docker(unhealthy);
    let state = ["service", "inspect", "-f", "{{.UpdateStatus.State}}", "web"];
    swarm.wait_for(&state, &["rollback_completed"]);
    api.docker("service ps --no-trunc web")
        .ok()
        .has("unhealthy");
    api.docker("service rollback web")
        .refused(1, &["does not have a previous spec"]);
    api.docker("service update -d --log-driver gelf web")
        .refused(1, &["invalid log driver"]);
    swarm.docker("service rm web");
    api.get("/services/web").refused(404, "web");
}

pub(super) fn jobs_and_files(swarm: &Swarm) {
    let api = &swarm.manager;
    let secret = json!({ "Name": "s1", "Data": "c2VzYW1l" });
    let id = api.post("/secrets/create", &secret).is(201).json()["ID"].take();
    api.post("/secrets/create", &secret).is(409);
    let read = api.get("/secrets/s1").is(200).json();
    assert_eq!(read["Spec"], json!({ "Name": "s1", "Labels": {} }));
    let update = format!("/secrets/s1/update?version={}", read["Version"]["Index"]);
    api.post(&update, &json!({ "Data": "eA==" }))
        .refused(400, "only the labels");
    api.post(&update, &json!({ "Labels": { "a": "b" } }))
        .is(200);
    assert_eq!(
        swarm.docker("secret ls -f label=a=b --format {{.Name}}"),
        "s1"
    );

    let files =
        "--secret source=s1,target=a,mode=0400 --secret source=s1,target=b,uid=7,gid=8,mode=0444";
    let job = format!(
        "service create --name job --mode replicated-job --replicas 3 --max-concurrent 2 {files} {BUSYBOX} \
         stat -c %u:%g:%a /run/secrets/a /run/secrets/b"
    );
    api.docker(job.as_str()).ok().has("job complete");
    let listed = swarm.docker("service ls -f name=job --format {{.Replicas}}");
    assert_eq!(listed, "0/2 (3/3 completed)");
    let states = ["service", "ps", "--format", "{{.DesiredState}}", "job"];
    swarm.wait_for(&states, &["Complete"; 3]);
    api.docker("service logs -t job")
        .ok()
        .has("job.1.")
        .has("| 0:0:400")
        .has("| 7:8:444");

    let with_file = |file: Value| {
        let container = json!({ "Image": BUSYBOX, "Secrets": [{ "SecretID": id, "File": file }] });
        let spec = json!({ "TaskTemplate": { "ContainerSpec": container }, "Mode": { "Replicated": { "Replicas": 0 } } });
        api.post("/services/create", &spec)
    };
    with_file(json!({ "UID": "www" })).refused(400, "must be a number");
    with_file(Value::Null).refused(400, "File is missing");
    let created = with_file(json!({ "Name": "a" })).is(201).json();
    api.docker("secret rm s1").refused(1, &["job"]);
    swarm.docker([
        "service",
        "rm",
        "job",
        created["ID"].as_str().expect("an ID"),
    ]);
    swarm.docker("secret rm s1");
}
