//! The options and commands that scripts for Docker Compose use.

use super::{Shop, says};

#[test]
fn a_dry_run_changes_nothing() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {web: {<<: *base, volumes: ['data:/data']}}\nvolumes: {data: {}}");
    let events = || shop.run("events --since 24h --until 0s").ok().stdout;
    let check = |words: &str, code: i32, text: &str| {
        let before = events();
        says(&shop.run(words).code(code), text);
        assert_eq!(events(), before, "{words}");
    };
    shop.run("plan").code(2);
    check("compose --dry-run up", 0, "shop_data  Would be created");
    check("compose create --dry-run", 0, "web-1  Would be created");
    shop.run("up -d").ok();
    assert!(events().contains("start"));
    shop.run("plan").ok().has("nothing would change");
    check("up --dry-run", 0, "web-1  Up to date");
    check("up --dry-run --force-recreate", 0, "Would be replaced");
    check("down -v --dry-run", 0, "shop_data  Would be removed");
    for verb in ["stop", "kill", "rm -sf", "pull"] {
        check(&format!("compose {verb} --dry-run"), 0, "Would be");
    }
    check("compose run --dry-run web", 1, "nothing was done");
    shop.run("down -v").ok();
}

#[test]
fn scripts_for_compose_work() {
    let shop = Shop::new(tests::host!());
    let text = "services: {job: {<<: *base, pull_policy: never, command: sh -c 'echo out; echo err >&2; sleep 0.3; exit 3'}}
volumes: {spare: {labels: [v=1]}}\nnetworks: {spare: {}}";
    shop.write(text);
    let compose = |words: &str| shop.run(&format!("compose --compatibility {words}"));
    says(&compose("--progress json pull").ok(), r#""text":"Skipped""#);
    says(
        &compose("--parallel -1 pull --policy always").ok(),
        "Pulled",
    );
    let up = compose("--all-resources --progress quiet --verbose up -y --menu=false").ok();
    assert_eq!(up.stderr, "job_1  | err\n");
    up.prints("job_1  | out\njob_1 exited with code 3");
    compose("volumes -q").ok().prints("shop_spare");
    shop.run("network inspect shop_spare").ok();
    compose("commit job saved").ok();
    shop.run("rmi saved").ok();
    compose("export job | tar t").ok().has("bin/sh");

    shop.host.write_file("shop/more.env", "A='1'\nB=1\n");
    compose("run -d --env-from-file more.env -e B=2 --cap-drop ALL job sh").ok();
    compose("exec job sh -c 'echo $A$B; ! chown 1 /tmp'")
        .ok()
        .prints("12");
    compose("attach job <<END\nexit 7\nEND").code(7);
    compose("wait --down-project job").code(3);
    assert_eq!(shop.containers(), "");

    shop.write(&text.replace("v=1", "v=2"));
    compose("--all-resources up -y").refused(1, &["does not delete data"]);
    compose("--all-resources create").refused(0, &["keeps its former settings"]);
    compose("--all-resources down -v").ok();
    compose("volumes -q").ok().prints("");
}

#[test]
fn config_prints_the_files_in_other_forms() {
    let shop = Shop::new(tests::host!());
    shop.write(
        "services:
  web: {<<: *base, ports: ['${WEB_PORT:-8080}:80'], volumes: ['./here:/here']}
  incomplete: {profiles: [extra]}",
    );
    let config = |words: &str| shop.run(&format!("compose config {words}")).ok();
    let port = &config("--format json web").json()["services"]["web"]["ports"][0];
    assert!(port["published"] == "8080" && port["target"] == 80);
    config("--no-interpolate --no-path-resolution")
        .has("\"${WEB_PORT:-8080}:80")
        .has("./here");
    assert_eq!(
        config("--variables --format json").json()["WEB_PORT"]["DefaultValue"],
        "8080"
    );
    config("--profiles").prints("extra");
    config("--lock-image-digests").has(&format!("{}@sha256:", shop.image));
    shop.run("compose --profile extra config -q").code(1);
    shop.run("compose --profile extra config --no-consistency --services")
        .ok()
        .prints("incomplete\nweb");
}
