//! What deletes acts on exactly what Docker would, and on nothing if its input is in doubt.

use std::fs::{self, File};
use std::path::PathBuf;

use serde_json::json;
use tests::docker_socket::DockerSocket;
use tests::host::Host;

#[test]
fn prune_removes_only_what_matches_its_filters() {
    let mut host = tests::host!();
    let image = host.busybox();
    for (noun, list) in [("volume", "ls"), ("network", "ls"), ("container", "ls -a")] {
        for name in ["one", "two"] {
            let rest = match noun {
                "container" => format!("--name {name} {image}"),
                _ => name.to_owned(),
            };
            host.minictl(format!("{noun} create --label team={name} {rest}"))
                .ok();
        }
        let all = if noun == "volume" { "-a" } else { "" };
        let prune = |filter: &str| host.minictl(format!("{noun} prune -f {all} --filter {filter}"));
        for wrong in [
            "name=one",
            "label",
            "label!=",
            "all=false",
            "until=0s --filter until=1s",
        ] {
            prune(wrong).refused(1, &["filter"]);
        }
        host.minictl("system prune -f --filter until=1h").ok();
        host.minictl("system prune -af --volumes --filter label=other")
            .ok();
        prune("label!=team=two").ok().has("Deleted");
        let left = host.minictl(format!(
            "{noun} {list} -f label=team --format {{{{.Labels}}}}"
        ));
        left.ok().prints("team=two");
        prune("label=team").ok().has("Deleted");
    }
    host.minictl("system prune -f --volumes --filter until=1h")
        .refused(1, &["until"]);
}

#[test]
fn the_api_refuses_filters_that_are_in_doubt() {
    let host = tests::host!();
    let socket = DockerSocket::start(&host);
    for query in [
        "volumes/prune?filters={'bad':[]}",
        "volumes/prune?filters={'all':['true','false']}",
        "images/prune?filters={'dangling':['false','true']}",
        "networks/prune?filters={'label!':['']}",
        "containers/prune?filters={'until':['1h','2h']}",
        "build/prune?filters={'until':['1h','0s']}",
        "build/prune?min-free-space=1",
    ] {
        socket
            .post(&format!("/{}", query.replace('\'', "%22")), &json!({}))
            .is(400);
    }
}

#[test]
fn a_volume_that_was_created_without_a_name_is_pruned() {
    let host = tests::host!();
    let socket = DockerSocket::start(&host);
    let volume = socket.post("/volumes/create", &json!({})).json();
    let pruned = socket.post("/volumes/prune", &json!({})).json();
    assert_eq!(pruned["VolumesDeleted"], json!([volume["Name"]]));
    assert_eq!(volume["Labels"], json!({"com.docker.volume.anonymous": ""}));
}

#[test]
fn a_copied_volume_is_not_taken_for_the_original() {
    let host = tests::host!();
    host.minictl("volume create data").ok();
    host.sh("cd $MINI_DATA_ROOT/volumes; cp -a data copy").ok();
    host.minictl("volume ls -q").ok().prints("copy\ndata");
    host.minictl("volume prune -af").ok().has("copy\ndata");
}

#[test]
fn a_container_that_loses_its_record_keeps_its_volumes() {
    let mut host = tests::host!();
    let image = host.busybox();
    for (damage, options, is_shared, left) in [
        ("echo >", "-f", false, 1),
        ("rm", "-f", false, 1),
        ("echo >", "-fv", true, 1),
        ("echo >", "-fv", false, 0),
    ] {
        host.minictl(format!("run --name db -v /data {image} touch /data/rows"))
            .ok();
        if is_shared {
            host.minictl(format!("create --volumes-from db {image}"))
                .ok();
        }
        let record = directory(&host, "containers", "db").join("container.json");
        host.sh(&format!("{damage} {}", record.display())).ok();
        host.minictl(format!("rm {options} db")).ok();
        let volumes = host.minictl("volume ls -q").ok().lines();
        assert_eq!(volumes.len(), left, "{damage} {options}");
        host.minictl("system prune -f --volumes").ok();
    }
}

#[test]
fn the_volume_of_a_container_that_is_being_created_stays() {
    let mut host = tests::host!();
    let image = host.busybox();
    // The creation waits where it fills this volume, after it has created the others.
    host.minictl("volume create slow").ok();
    let volumes = host.data_root().join("volumes");
    let slow = File::open(volumes.join("slow")).unwrap();
    slow.lock().unwrap();
    let mounts = "-v data:/data -v slow:/etc -v last:/last";
    let creating = host.spawn(format!("create --name db {mounts} {image}"));
    tests::eventually("it has its volumes", || {
        volumes.join("last").exists().then_some(())
    });
    host.minictl("volume rm data")
        .refused(1, &["being created"]);
    host.minictl("volume prune -af").ok();
    slow.unlock().unwrap();
    creating.wait().ok();
    host.minictl("rm db").ok();
    host.minictl("volume rm data slow last").ok();
}

#[test]
fn image_prune_removes_spare_names_and_reports_deleted_images() {
    let mut host = tests::host!();
    let image = host.busybox();
    let id = host.inspect(&image, "/Id");
    let socket = DockerSocket::start(&host);
    let prune = || {
        let path = "/images/prune?filters={%22dangling%22:[%22false%22]}";
        socket.post(path, &json!({})).json()["ImagesDeleted"].clone()
    };
    for (used, kept) in [("app:1", "1"), (id.as_str().unwrap(), "2")] {
        for tag in 0..3 {
            host.minictl(["tag", id.as_str().unwrap(), &format!("app:{tag}")])
                .ok();
        }
        host.minictl(format!("create --name user {used}")).ok();
        assert!(!prune().to_string().contains("Deleted"));
        host.minictl("images --format {{.Tag}}").ok().prints(kept);
        host.minictl("rm user").ok();
    }
    assert_eq!(prune(), json!([{"Untagged": "app:2"}, {"Deleted": id}]));
}

#[test]
fn no_image_is_removed_on_a_guess() {
    let mut host = tests::host!();
    let image = host.busybox();
    let id = host.inspect(&image, "/Id");
    host.minictl(format!("run -d --name db {image} sleep 1000"))
        .ok();
    fs::write(
        directory(&host, "images/active", "db").join("snapshot.json"),
        "",
    )
    .unwrap();
    for line in ["image prune -af", &format!("rmi -f {image}")] {
        host.minictl(line).refused(1, &["snapshot is damaged"]);
    }
    host.minictl("exec db ls /bin/sh").ok();
    host.minictl("rm -f db").ok();
    // Without its configuration, nobody knows whether it matches a filter.
    let config = id.as_str().unwrap().replace(':', "/");
    fs::remove_file(host.data_root().join("images/blobs").join(config)).unwrap();
    host.minictl("image prune -afv --filter label=old")
        .ok()
        .has("it is damaged");
    host.minictl("image prune -af").ok().has("Deleted");
}

#[test]
fn force_removes_an_image_by_its_id_unless_it_runs() {
    let mut host = tests::host!();
    let image = host.busybox();
    let id = host.inspect(&image, "/Id");
    let remove = || host.minictl(["rmi", "-f", id.as_str().unwrap()]);
    host.minictl(format!("run -d --name db {image} sleep 1000"))
        .ok();
    remove().refused(1, &["in use by container db"]);
    host.minictl("kill db").ok();
    remove().ok().has("Untagged");
    host.minictl("rm db").ok();
}

/// People write `rm -f $(minictl ps -aq --filter ...)`.
#[test]
fn filters_list_no_more_containers_than_in_docker() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("create --name new {image}")).ok();
    host.minictl(format!("tag {image} shop")).ok();
    host.minictl("commit new shop:1").ok();
    host.minictl("create --name old shop:1").ok();
    for (filter, names) in [
        ("id=", ""),
        ("ancestor=shop", "new"),
        ("ancestor=shop:1", "old"),
    ] {
        host.minictl(["ps", "-a", "--format", "{{.Names}}", "-f", filter])
            .ok()
            .prints(names);
    }
    host.minictl("rm old new").ok();
}

/// The directory of a container in a part of the data root.
fn directory(host: &Host, part: &str, container: &str) -> PathBuf {
    let id = host.inspect(container, "/Id");
    host.data_root().join(part).join(id.as_str().unwrap())
}

#[test]
fn commands_wait_for_a_removal_that_is_under_way() {
    let mut host = tests::host!();
    let image = host.busybox();
    // The subshell acts as a slow remover, and leaves the rest of its work to the next command.
    host.script(&format!(
        "minictl create --name other {image}
        for command in 'rm -f web' 'create --name web {image}' 'rename other web'; do
            directory=$MINI_DATA_ROOT/containers/$(minictl create --name web {image})
            (flock 9; mv $directory/container.json $directory/removed.json
                touch begun; sleep 1; touch ended) 9<$directory &
            until [ -e begun ]; do sleep 0.01; done
            minictl $command
            rm begun ended
            minictl rm -f web
        done"
    ))
    .ok();
}
