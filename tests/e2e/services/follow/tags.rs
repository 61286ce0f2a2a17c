//! `minictl outdated`, and the automatic updates of `pull_policy`.

use super::in_cluster;

/// `db` asks for updates, and `web` doesn't. Both are listed when their tag moves.
#[test]
fn a_stack_updates_the_service_that_has_asked_for_it() {
    in_cluster(
        r#"
    NAME=${IMAGE%/*}/db:17
    release() { printf 'FROM %s\nENV RELEASE=%s\nCMD %s' $IMAGE $1 "${2:-exec sleep 9999}" | minictl build -q -t $NAME --push -; }
    has() { prints RELEASE=$2 minictl compose exec -T $1 env; }
    outdated() { minictl outdated --format '{{.Service}} {{.Update}}'; }
    cat >compose.yaml <<END
x-idle: &idle
  image: $NAME
  init: true
  deploy: {update_config: {monitor: 1s, failure_action: rollback}, rollback_config: {monitor: 100ms}}
services:
  db: {<<: *idle, pull_policy: every_1s, volumes: ['data:/data'], healthcheck: {test: 'true', interval: 1s}}
  web: *idle
volumes: {data: {}}
END
    release 1; minictl up -d --wait; [ -z "$(outdated)" ]

    release 2; prints 'web by hand' outdated
    eventually has db 2; has web 1
    eventually prints before-release minictl volume snapshots
    eventually prints 'newer image' problems; eventually minictl doctor

    release 3 false; eventually prints 'automatic update' problems; eventually has db 2
    prints 'db by hand: the automatic one has failed' outdated
    count=$(deployments); sleep 4; [ $(deployments) = $count ]

    release 4; eventually has db 4; eventually minictl doctor
    minictl up -d --wait --pull always; has web 4; [ -z "$(outdated)" ]"#,
    );
}

#[test]
fn automatic_updates_end_with_the_key_or_follower_that_has_deployed_them() {
    let script = r#"
        NAME=${IMAGE%/*}/web:1
        release() { printf 'FROM %s\nENV RELEASE=%s' $IMAGE $1 | minictl build -q -t $NAME --push -; }
        has() { prints RELEASE=$1 minictl compose exec -T web env; }
        stays() { sleep 12; has $1; prints 'by hand' minictl outdated; prints "$2" problems; }
        last() { minictl deployments --format '{{.Reason}} by {{.By}}'; }
        cat >compose.yaml <<END
services:
  web: {image: '$NAME', init: true, command: sleep 9999, pull_policy: every_1s, deploy: {update_config: {monitor: 100ms}}}
END
        release 1; key=$(minictl key create --stack shop $ALLOW ci)
        MINI_HOST= MINI_KEY=$key minictl up -d --wait
        release 2; eventually has 2; prints 'automatic update by key ci' last

        # An administrator who changes one setting doesn't become the author.
        minictl service update -q --label-add team=a shop/web
        minictl key rm ci; release 3; stays 2 revoked

        create_forge; push first; minictl follow add $SSH#main --interval 24h $ALLOW; add_deploy_key
        minictl follow now shop; eventually minictl doctor
        release 4; eventually has 4; prints 'automatic update by key follower.shop' last
        minictl follow rm shop; release 5; stays 4 followed

        minictl up -d --wait; eventually has 5; eventually minictl doctor"#;
    in_cluster(script);
}

#[test]
fn a_tag_that_has_not_moved_costs_no_download_of_a_manifest() {
    let script = r#"
        echo "services: {web: {image: '$IMAGE', init: true, command: sleep 9999}}" >compose.yaml
        requests() { grep -c "\"$1 /v2/busybox/manifests" ../registry/docker/registry/v2/access.log; }
        minictl up -d; downloads=$(requests GET); heads=$(requests HEAD || true)

        minictl outdated; [ $(requests GET) = $downloads ]; [ $(requests HEAD) -gt $heads ]"#;
    in_cluster(script);
}

#[test]
fn the_key_of_a_follower_decrypts_its_files() {
    // The daemon of a lab has no `sops` in its `PATH`, so the script mounts one there.
    let script = r#"
        mount --bind $(dirname $(command -v sops)) /usr/local/sbin
        create_forge; push first; minictl follow add $SSH#main --interval 24h $ALLOW; add_deploy_key
        echo '    env_file: secret.env' >>compose.yaml
        encrypt() { echo PASSWORD=swordfish >secret.env; sops encrypt -i --age "$1" secret.env; }

        encrypt $(age-keygen | age-keygen -y); push second; refuses 'to its recipients' minictl follow now shop
        encrypt "$(minictl follow ls --format '{{.PublicKey}}')"; push third
        minictl follow now shop; prints PASSWORD=swordfish minictl compose exec web env
        umount -l /usr/local/sbin"#;
    in_cluster(script);
}
