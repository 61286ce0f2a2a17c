//! A server that is in no cluster yet, used from a laptop over ssh.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;
use tests::images::repository;
use tests::sshd::SshLab;

/// Runs a bash script in a directory that only the laptop has, once with the complete program and
/// once with the Linux build of the one for macOS.
fn on_laptop(script: &str) {
    for program in ["minictl", "minictl-client"] {
        let Some(mut cluster) = Cluster::unjoined_hosts(2) else {
            return;
        };
        cluster.registry(&["node1"]);
        let checks = repository().join("tests/compat/clients/checks");
        let start = format!(
            "IMAGE={BUSYBOX}; . {checks:?}; mkdir shop; mount -t tmpfs laptop shop; cd shop; set -x
            minictl() {{ command {program} \"$@\"; }}"
        );
        cluster.host().write_file("laptop.sh", start + script);

        SshLab::start(&cluster, "node2", &[("node1", "10.66.0.11")])
            .laptop("unshare --mount bash -euo pipefail laptop.sh </dev/null")
            .ok();
    }
}

#[test]
fn the_files_of_certificates_are_those_of_the_laptop() {
    on_laptop(
        r#"
        echo "services: {web: {image: '$IMAGE', init: true, command: httpd -f, x-https: {host: shop.localhost, port: 80}}}" >compose.yaml
        minictl up -d 2>said; grep 'cluster of one node' said
        prints shop.localhost minictl certificate ls
        minictl certificate root >root.pem; curl -sS --cacert root.pem --connect-to ::10.66.0.11: https://shop.localhost
        minictl certificate renew shop.localhost
        minictl certificate settings --directory https://acme.test/directory --ca-file root.pem >settings
        grep 'CA file: *set' settings
        prints web minictl ui"#,
    );
}

#[test]
fn a_secret_that_only_a_backup_needs_is_sent() {
    on_laptop(
        r#"
        echo RESTIC_PASSWORD=word >keys; mkdir ../backups
        echo "services: {db: {image: '$IMAGE', init: true, command: sleep 600, volumes: ['data:/data']}}
volumes: {data: {x-backup: {repo: $(realpath ../backups), schedule: '@yearly', secret: keys}}}
secrets: {keys: {file: keys}}" >compose.yaml
        minictl compose --dry-run up -d; minictl up -d
        eventually minictl volume backup shop_data"#,
    );
}

#[test]
fn a_rollback_asks_on_the_laptop_before_it_returns_data() {
    on_laptop(
        r#"
        echo 'volumes: {data: }
services:
  db: {build: ., command: sleep 600, init: true, volumes: ["data:/data"], deploy: {update_config: {monitor: 100ms}}}' >compose.yaml
        for version in first second; do
            printf "FROM $IMAGE\nENV VERSION=$version" >Dockerfile
            minictl up -d --build; minictl compose exec db sh -c 'echo $VERSION >/data/format'
        done
        shown() { minictl compose exec db sh -c 'echo $VERSION $(cat /data/format)'; }

        echo n | refuses 'gives up all writes' minictl rollback --with-data
        prints 'second second' shown
        echo y | minictl rollback --with-data
        prints 'first first' shown"#,
    );
}
