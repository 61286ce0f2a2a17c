//! `up` reports the result of its own containers.

use tests::{Host, eventually};

use super::Shop;

#[test]
fn the_replica_that_exits_first_gives_the_exit_code() {
    let Some(host) = Host::start() else { return };
    let shop = Shop::new(host);
    shop.write(
        r#"
services:
  tests:
    <<: *base
    scale: 2
    command: [sh, -c, 'trap "exit 0" TERM; trap "exit 7" USR1; echo ready; while :; do sleep 0.1; done']
"#,
    );
    for replica in ["shop-tests-1", "shop-tests-2"] {
        let up = shop.spawn("up --exit-code-from tests");
        eventually("both replicas run", || {
            (up.stdout().matches("ready").count() == 2).then_some(())
        });
        shop.run(&format!("kill -s USR1 {replica}")).ok();
        up.wait().code(7);
        shop.run("down").ok();
    }
}

#[test]
fn a_wait_does_not_succeed_because_a_later_command_stops_its_container() {
    let Some(host) = Host::start() else { return };
    let shop = Shop::new(host);
    let version = |probe: &str| {
        shop.write(&format!(
            r#"
services:
  web:
    <<: *base
    command: [sh, -c, 'trap "exit 0" TERM; while :; do sleep 0.1; done']
    healthcheck: {{test: [CMD, '{probe}'], interval: 100ms, start_period: 1h, start_interval: 100ms}}
"#
        ));
    };
    for later in ["compose stop", "up --wait"] {
        version("false");
        let overtaken = shop.spawn("up --wait");
        eventually("it waits", || {
            overtaken.stderr().contains("not healthy yet").then_some(())
        });
        version("true");
        shop.run(later).ok();
        overtaken.wait().refused(1, &["by a later command"]);
        shop.run("down").ok();
    }
}
