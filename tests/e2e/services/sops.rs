//! Files that are encrypted with SOPS are decrypted where the command is typed, or refused.

use tests::cluster_registry::BUSYBOX;
use tests::databases::set_up;
use tests::sshd::SshLab;

use crate::services::applications::{in_shop, shop_script};
use crate::services::kit::{address, cluster};

/// The names make `sops` choose dotenv for two files, and its binary format for the others.
const FILES: &str = r#"
    cat >compose.yaml <<END
services:
  web:
    image: $IMAGE
    init: true
    command: sleep 9999
    env_file: [app.env, .env.production]
    environment: [VARIABLE]
    secrets: [token]
    deploy: {update_config: {monitor: 100ms}}
secrets: {token: {file: token}}
END
    echo VARIABLE=plain-1 >.env; echo FIRST=plain-2 >app.env; echo SECOND=plain-3 >.env.production
    echo plain-4 >token
    with_tools() { PATH=$PATH:$TOOLS "$@"; }
    with_key() { SOPS_AGE_KEY_FILE=../identity with_tools "$@"; }
    rm -f ../identity; with_tools age-keygen -o ../identity; recipient=$(with_tools age-keygen -y ../identity)
    for file in .env app.env .env.production token; do with_tools sops encrypt -i --age $recipient $file; done

    refuses 'install it from' minictl up -d $WHERE
    refuses "one of the file's keys" with_tools minictl up -d $WHERE
    with_key minictl up -d --wait $WHERE
    prints 'plain-1 plain-2 plain-3 plain-4' with_key minictl compose exec web \
        sh -c 'echo $VARIABLE $FIRST $SECOND $(cat /run/secrets/token)'
    code 1 grep -r plain- .
    with_key minictl down"#;

fn script(options: &str) -> String {
    let tools = set_up("delivery");
    format!("TOOLS={tools} IMAGE={BUSYBOX} WHERE='{options}'{FILES}")
}

#[test]
fn a_project_a_stack_and_a_container_get_the_plain_text() {
    let Some(cluster) = cluster(1, 0) else { return };
    in_shop(&cluster, "node1", &script("--local"));

    let rest = r#"
        prints FIRST=plain-2 with_key minictl run --rm --env-file app.env $IMAGE env
        refuses 'install it from' minictl run --rm --env-file app.env $IMAGE env
        refuses 'install it from' minictl secret create token token
        refuses SOPS minictl run --rm -e "$(head -n 1 app.env)" $IMAGE env

        key=$(minictl key create ci --stack shop --allow registry=127.0.0.1:5000)
        MINI_KEY=$key MINI_HOST=tcp://10.66.0.11 with_key minictl up -d
        prints plain-4 with_key minictl compose exec web cat /run/secrets/token"#;
    in_shop(&cluster, "node1", &(script("") + rest));
}

#[test]
fn over_ssh_the_server_needs_no_key() {
    let Some(cluster) = cluster(1, 1) else { return };
    cluster.on("node2", "cluster leave").ok();
    let manager = address("node1");
    let lab = SshLab::start(&cluster, "node2", &[("node1", &manager)]);

    for options in ["--local", ""] {
        lab.laptop(&shop_script(&cluster, &script(options))).ok();
    }
}
