//! The periodic jobs of one host.

use tests::Host;

fn jobs(host: &Host) -> Vec<String> {
    let format = "system jobs --format {{.Job}},{{.Of}},{{.Result}}";
    host.minictl(format).ok().lines()
}

#[test]
fn one_command_runs_all_jobs_and_the_list_has_their_results() {
    let mut host = tests::host!();
    let image = host.busybox();
    let to = host.path("backups").display().to_string();
    host.write_file("compose.yaml", format!(
        "name: p
services: {{db: {{image: '{image}', init: true, command: sleep 999, volumes: ['v:/d']}}}}
volumes: {{v: {{x-backup: {{repo: {to}, schedule: '@yearly', secret: keys, drill: {{schedule: '@yearly'}}}}}}}}
secrets: {{keys: {{content: RESTIC_PASSWORD=word}}}}
"
    ));
    host.script("minictl up -d; minictl alert set --webhook http://127.0.0.1:1/ --after 1h")
        .ok();
    let expected = [
        "backup,volume p_v",
        "verify,volume p_v",
        "drill,volume p_v",
        "alerts,this host",
        "clean-up,this host",
    ];
    assert_eq!(jobs(&host), expected.map(|job| format!("{job},-")));

    // The destination is missing, which keeps no other job from running.
    host.minictl("system jobs --run")
        .refused(1, &["volume p_v"]);
    let listed = jobs(&host);
    assert!(
        listed[0].starts_with("backup,volume p_v,failed: "),
        "{listed:?}"
    );
    assert_eq!(
        listed[3..],
        ["alerts,this host,ok", "clean-up,this host,ok"]
    );
    host.script("mkdir backups; minictl volume backup p_v; minictl down -v")
        .ok();
    host.minictl("alert off").ok();
}

#[test]
fn the_images_of_old_deployments_are_removed_and_no_others() {
    let mut host = tests::host!();
    let base = host.busybox();
    for version in ["1", "2", "3"] {
        let image = tests::image::Image::busybox()
            .configured(serde_json::json!({"Env": [format!("V={version}")]}));
        host.registry().push("app", version, &image);
    }
    host.write_file(
        "compose.yaml",
        "name: p
services:
  built: {build: image, init: true, command: /bin/sleep 999}
  tagged: {build: {context: image, labels: [a=b]}, image: 'own:${VERSION}', init: true, command: /bin/sleep 999}
  pulled: {image: '127.0.0.1:5000/app:${VERSION}', init: true, command: /bin/sleep 999}
",
    );
    // A person has pulled the first version, and may want it for something else.
    host.minictl("pull -q 127.0.0.1:5000/app:1").ok();
    for version in 1..=3 {
        host.write_file(
            "image/Dockerfile",
            format!("FROM {base}\nENV V={version}\n"),
        );
        host.script(&format!("VERSION={version} minictl up -d --build"))
            .ok();
    }
    let images = || {
        let mut names = host
            .minictl("images --format {{.Repository}}:{{.Tag}}")
            .ok()
            .lines();
        names.retain(|name| !name.contains("busybox"));
        names.sort();
        names.join(" ").replace("127.0.0.1:5000/", "")
    };
    let all = images();
    host.minictl("system jobs --run clean-up").ok().prints("");
    assert_eq!(images(), all);

    host.script("touch -d '8 days ago' data/task-images/*; rm run/job-clean-up.json")
        .ok();
    // A rollback may need them, until `down` ends the history.
    host.minictl("system jobs --run clean-up").ok().prints("");
    assert_eq!(images(), all);

    host.script("export VERSION=3; minictl down; minictl up -d; rm run/job-clean-up.json")
        .ok();
    host.minictl("system jobs --run clean-up")
        .ok()
        .has("Removed the unused image");
    assert_eq!(images(), "app:1 app:3 own:3 p-built:latest");

    // The newest builds may exist nowhere else.
    host.script("VERSION=3 minictl down").ok();
    host.script("touch -d '1 year ago' data/task-images/*; rm run/job-clean-up.json")
        .ok();
    host.minictl("system jobs --run clean-up").ok();
    assert_eq!(images(), "app:1 own:3 p-built:latest");
}
