//! A visitor gets one version of an application at a time, and a release that fails changes
//! nothing.

use tests::{Cluster, Running, wait};

use crate::services::applications::shop_script;

const FILE: &str = include_str!("whole.yaml");
const BEHIND_A_SITE: &str = include_str!("behind.yaml");

/// `visit COMMAND` runs a command while a visitor asks for page after page, and `pages` prints the
/// different answers that followed each other.
const FUNCTIONS: &str = r#"
    up() { minictl up -d --wait "$@"; }
    page() { curl -fsS -m 60 http://127.0.0.1:8080/ 2>&1; }
    visit() {
        page >../pages; touch ../visiting
        (set +x; while [ -e ../visiting ]; do page || true; sleep 0.05; done >>../pages) &
        "$@"
        rm ../visiting; wait; page >>../pages
    }
    pages() { uniq ../pages | xargs -d '\n' printf '%s, '; }
    trap 'rm -f ../visiting' EXIT
    export V=1; up
"#;

fn check(file: &str, script: &str) {
    let Some(mut cluster) = Cluster::start(1, 1) else {
        return;
    };
    cluster.registry(&["node1", "node2"]);
    cluster.host().write_file("shop/compose.yaml", file);

    let script = format!("{FUNCTIONS}{script}\nminictl down");
    let mut command = cluster.command("node1", "sh");
    command.args(["-ec", &shop_script(&cluster, &script)]);
    Running::start(command).wait_for(wait::timeout() * 8).ok();
}

#[test]
fn a_visitor_changes_its_version_once_and_only_for_one_that_works() {
    check(
        FILE,
        r#"
    export V=2
    refuses 'started beside the old version: shop/api, shop/web' minictl plan
    visit up; [ "$(pages)" = 'web1 api1, web2 api2, ' ]
    prints api2 minictl compose exec web cat /first-call

    V=3 FAULT=missing GATE_TIMEOUT=15s visit refuses 'answers with status 404 instead of 200' up
    [ "$(pages)" = 'web2 api2, ' ]
    prints 'nothing would change' minictl plan

    V=3 FAULT=worker visit refuses 'Error: no such queue' up --monitor 10s
    prints 'web2 api2' page; [ -z "$(grep -vE '^web(.) api\1$' ../pages)" ]
    prints 'nothing would change' minictl plan
    prints 'no such queue' minictl compose logs worker

    V=4 visit up --monitor 0s; [ "$(pages)" = 'web2 api2, web4 api4, ' ]"#,
    );
}

#[test]
fn a_rollback_and_a_renamed_site_lose_no_request() {
    check(
        FILE,
        r#"
    V=2 up
    visit minictl rollback; [ "$(pages)" = 'web2 api2, web1 api1, ' ]

    sed -i 's/^  web:/  front:/' compose.yaml
    V=2 FAULT=missing GATE_TIMEOUT=15s visit refuses 'instead of 200' up
    [ "$(pages)" = 'web1 api1, ' ]
    V=2 FAULT=exit visit refuses 'Error: no such page' up
    prints 'no such page' minictl compose logs --since 10m
    V=2 minictl plan 2>../warnings || true; code 1 grep 'same host' ../warnings
    V=2 visit up; [ "$(pages)" = 'web1 api1, web2 api2, ' ]
    [ "$(minictl compose ps --format '{{.Service}}' | sort -u | xargs)" = 'api front worker' ]"#,
    );
}

#[test]
fn the_next_release_waits_for_a_migration_job_until_that_is_stopped() {
    check(
        FILE,
        r#"
    V=2 MIGRATION='sleep 1d' up >../first 2>&1 &
    migrates() { minictl compose ps migrate | grep Running; }
    eventually migrates

    export V=3
    refuses 'job migrate of stack shop is still running' minictl plan
    refuses 'job migrate of stack shop is still running' up --wait-timeout 1
    up >../second 2>&1 & second=$!
    eventually grep 'minictl compose -p shop stop migrate' ../second; migrates

    # The release that has waited may start the job again before `stop` has seen it stopped.
    minictl compose -p shop stop migrate 2>../stop || grep 'another command' ../stop
    wait $second; prints 'web3 api3' page; wait"#,
    );
}

#[test]
fn no_visitor_meets_a_bad_release_behind_a_site_that_stays() {
    check(
        BEHIND_A_SITE,
        r#"
    tasks() { minictl compose ps -q --status running web; }; before=$(tasks)
    V=2 FAULT=missing visit refuses 'Error: no such page' up
    [ "$(pages)" = 'api1, ' ]
    V=2 visit up; [ "$(pages)" = 'api1, api2, ' ]
    has_own_tasks() { [ "$(tasks)" = "$before" ]; }; eventually has_own_tasks"#,
    );
}
