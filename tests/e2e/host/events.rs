//! The events of one host.

use tests::wait::eventually;

#[test]
fn events_are_recorded_filtered_and_followed() {
    let mut host = tests::host!();
    let image = host.busybox();
    let follower = host.spawn("events --filter container=db --filter type=container");
    let past = |options: &str| {
        let lines = host
            .minictl(format!("events --until 0s {options}"))
            .ok()
            .lines();
        lines.join(", ")
    };
    host.minictl("network create shop").ok();
    host.minictl(format!(
        "run -d --name web --init -l tier=front --network shop -v data:/data --health-cmd true --health-interval 20ms {image} sleep 1000"
    ))
    .ok();
    eventually("it is healthy", || {
        (past("-f event=health_status --format {{.Action}}") == "health_status: healthy")
            .then_some(())
    });
    for command in [
        "exec web echo hi",
        "pause web",
        "unpause web",
        "update --cpus 1 web",
        "rename web db",
    ] {
        host.minictl(command).ok();
    }
    eventually("the follower has begun", || {
        host.minictl("update --cpus 1 db").ok();
        follower
            .stdout()
            .contains(" container update ")
            .then_some(())
    });
    for command in ["stop db", "rm db", "network rm shop", "volume rm data"] {
        host.minictl(command).ok();
    }
    host.minictl(["rmi", &image]).ok();

    let actions = |filter: &str| past(&format!("--filter {filter} --format {{{{.Action}}}}"));
    let of_container = actions("label=tier=front");
    let begins = "create, start, health_status: healthy, exec_create: echo hi, exec_start: echo hi, pause, unpause, update, rename, update";
    assert!(of_container.starts_with(begins), "{of_container}");
    assert!(
        of_container.ends_with("update, kill, die, stop, destroy"),
        "{of_container}"
    );
    assert_eq!(
        actions("network=shop"),
        "create, connect, disconnect, destroy"
    );
    assert_eq!(actions("volume=data"), "create, mount, unmount, destroy");
    assert_eq!(actions("type=image"), "pull, untag, delete");
    assert_eq!(
        past("-f event=die -f event=start --format ({{.Actor.Attributes.exitCode}})"),
        "(), (143)"
    );
    assert_eq!(past("--since 0s"), "");
    host.minictl("system prune -f --volumes").ok();
    assert_eq!(
        past("-f event=prune --format {{.Type}}"),
        "container, network, volume, image"
    );
    let died =
        host.minictl("system events --since 1h --until 0s -f event=die --format '{{json .}}'");
    assert_eq!(died.ok().json()["from"], *image);

    eventually("the follower has seen the end", || {
        follower
            .stdout()
            .contains(" container destroy ")
            .then_some(())
    });
    follower.signal(libc::SIGINT);
    follower.wait().ok().has("exitCode=143, image=");

    host.minictl(format!("run -q --rm --network none {image} true"))
        .ok();
    assert_eq!(actions("event=attach"), "attach");
}
