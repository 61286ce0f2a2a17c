//! Only its owner writes to a volume, and a mount never turns into an empty volume silently.

use serde_json::json;
use tests::image::Image;

use super::{Shop, says};

/// Writes a file in which each of `services` runs. Those with a `+` mount the volume `data`.
fn write_services(shop: &Shop, services: &[&str]) {
    let mut text = "volumes: {data: {name: rows}}\nservices:\n".to_owned();
    for service in services {
        let volumes = if service.ends_with('+') {
            "['data:/d']"
        } else {
            "[]"
        };
        let name = service.trim_end_matches('+');
        text += &format!("  {name}: {{<<: *base, network_mode: none, volumes: {volumes}}}\n");
    }
    shop.write(&text);
}

#[test]
fn a_service_that_has_left_the_file_never_writes_beside_its_successor() {
    let shop = Shop::new(tests::host!());
    write_services(&shop, &["db+"]);
    shop.run("up -d").ok();
    write_services(&shop, &["database+"]);
    let old = &["service db of project shop", "--remove-orphans"];
    shop.run("up -d").refused(1, old);
    shop.run("up -d --dry-run").refused(1, old);
    shop.run("compose run --rm database true").refused(125, old);
    assert_eq!(shop.containers(), "shop-db-1 running");

    // Of two starts at once, exactly one wins.
    shop.run("stop shop-db-1").ok();
    shop.run("compose create").ok();
    let starts = ["shop-db-1", "shop-database-1"].map(|name| shop.spawn(&format!("start {name}")));
    assert_eq!(starts.map(|start| start.wait().code).iter().sum::<i32>(), 1);

    shop.run("up -d --remove-orphans").ok();
    shop.run("compose run -d --name once database").ok();
    write_services(&shop, &["store+"]);
    shop.run("up -d --remove-orphans")
        .refused(1, &["minictl stop once"]);
    shop.run("rm -f once").ok();
    write_services(&shop, &["database+"]);
    assert_eq!(shop.containers(), "shop-database-1 running");
    shop.run("compose down -v").ok();
}

#[test]
fn services_of_one_file_and_commands_typed_by_hand_share_a_volume() {
    let shop = Shop::new(tests::host!());
    write_services(&shop, &["db+", "tools"]);
    shop.run("up -d").ok();
    write_services(&shop, &["db+", "cron+", "tools"]);
    shop.run("up -d").ok();
    shop.run("compose restart db").ok();
    shop.run(&format!("run --rm -v rows:/d {} touch /d/row", shop.image))
        .ok();
    shop.run("compose run --rm -v data:/d tools ls /d")
        .ok()
        .prints("row");
    shop.run("volume ls -q").ok().prints("rows");

    // Another project gets it neither beside its owner, nor while that is stopped.
    for verb in ["stop", "start"] {
        shop.run("compose -p preview up -d")
            .refused(1, &["volume rows", "of project shop writes to it"]);
        shop.run(&format!("compose {verb}")).ok();
    }
    shop.write_as(
        "shared.yaml",
        "volumes: {data: {name: rows, external: true}}",
    );
    shop.run("compose -p preview -f compose.yaml -f shared.yaml up -d")
        .ok();
    shop.run("compose -p preview down").ok();

    // The volume goes to another service.
    write_services(&shop, &["db", "cron", "tools+"]);
    let handed_over = shop.run("up -d").ok();
    says(&handed_over, "another service gets its volume");
    says(&handed_over, "shop-db-1 no longer has volume rows at /d");
    shop.run("compose exec tools ls /d").ok().prints("row");
    shop.run("compose down -v").ok();
}

#[test]
fn a_container_keeps_its_volume_or_does_not_start() {
    let mut host = tests::host!();
    let relative = Image::busybox().configured(json!({"Volumes": {"data": {}}}));
    let image = host.registry().push("relative", "latest", &relative);
    let shop = Shop::new(host);
    shop.write(&format!(
        "services: {{db: {{<<: *base, image: '{image}', network_mode: none}}}}"
    ));
    shop.run("up -d").ok();
    shop.run("compose exec db touch /data/row").ok();
    shop.run("up -d --force-recreate").ok();
    shop.run("compose exec db ls /data").ok().prints("row");

    says(
        &shop.run("compose scale db=0").ok(),
        "stay in the anonymous volume",
    );
    shop.run("up -d").ok();
    shop.run("compose stop").ok();
    shop.host.script("rm -r data/volumes/*").ok();
    shop.run("compose start")
        .refused(1, &["no longer on this host"]);
    shop.run("compose down").ok();
}

#[test]
fn up_says_when_a_mount_becomes_empty() {
    let shop = Shop::new(tests::host!());
    let write = |key: &str, directory: &str| {
        let directory = shop.host.path(directory).display().to_string();
        shop.write(&format!(
            "volumes: {{{key}: }}\nservices:\n  \
             db: {{<<: *base, network_mode: none, volumes: ['{key}:/v', '{directory}:/d']}}"
        ));
    };
    write("rows", "one");
    shop.run("up -d").ok();
    shop.run("compose exec db touch /d/row").ok();
    write("rows", "two");
    says(&shop.run("up -d").ok(), "its files stay in");

    shop.run("compose stop").ok();
    shop.host
        .script("rmdir two; mv data/volumes/shop_rows .")
        .ok();
    shop.run("up -d").refused(1, &["no longer on this host"]);
    shop.host.script("mv shop_rows data/volumes").ok();
    says(&shop.run("up -d").ok(), "two has disappeared");

    shop.run("compose down").ok();
    write("renamed", "two");
    says(&shop.run("up -d").ok(), "give it `name: shop_rows`");
    shop.run("compose down -v").ok();
    shop.run("volume rm shop_rows").ok();
}
