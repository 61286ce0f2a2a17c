//! Who can read which secret, and with whose rights a command runs.

mod authors;
mod cluster_keys;
mod holders;

use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Output};

use crate::services::kit::address;

/// Runs a script on a node, in the directory that all nodes share.
#[track_caller]
fn sh(cluster: &Cluster, node: &str, script: &str) -> Output {
    let directory = cluster.host().directory().display();
    cluster.sh(
        node,
        &format!("cd {directory}; export PWD IMAGE={BUSYBOX}\n{script}"),
    )
}

/// Creates a deploy key for the stack `shop`. Returns a function that runs a script with it.
fn deploy_key<'a>(cluster: &'a Cluster, words: &str) -> impl Fn(&str) -> Output + use<'a> {
    let allowed = if words.contains("--read-only") {
        ""
    } else {
        "--allow registry=127.0.0.1:5000"
    };
    let create = format!("minictl key create --stack shop {allowed} {words}");
    let key = sh(cluster, "node1", &create).ok().text();
    move |script| {
        sh(
            cluster,
            "node1",
            &format!("export MINI_HOST= MINI_KEY={key}; {script}"),
        )
    }
}

/// Writes `FILE.yml` with a service `db` that does nothing. `service` has further keys of that, and
/// `rest` those of the file.
fn write_stack(cluster: &Cluster, file: &str, service: &str, rest: &str) {
    let text = format!(
        "services: {{db: {{image: $IMAGE, init: true, command: sleep 9999, \
         deploy: {{update_config: {{monitor: 100ms}}}}, {service}}}}}\n{rest}"
    );
    cluster.host().write_file(&format!("{file}.yml"), text);
}

/// Returns a script that sends a request with `MINI_KEY`, and prints the raw reply. The request is
/// empty, unless it has to name the stack `shop`.
fn call(method: &str) -> String {
    format!(
        r#"echo ${{MINI_KEY#*-1-}}== | basenc -d --base64url | sed 's/\\n/\n/g; s/"/\n/g' >key.pem
        case {method} in GetStack) printf '\0\0\0\0\6\n\4shop' ;; *) head -c 5 /dev/zero ;; esac |
            curl -sk --noproxy '*' -E key.pem -H 'content-type: application/grpc' \
            --data-binary @- https://{}:2377/mini.v1.Control/{method}"#,
        address("node1")
    )
}
