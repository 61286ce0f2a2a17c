//! Autoscaling while replicas are missing.

use crate::stacks::stack::stack;

#[test]
fn a_service_that_has_outgrown_its_cluster_is_deployed_and_shrinks_again() {
    let stack = stack!(1, 0);
    let file = "
services:
  web:
    <<: *task
    init: true
    command: sh -c 'while :; do test -e /flags/busy || sleep 1; done'
    x-autoscale: {min: 1, max: 4, cpu: 2%, cooldown: 1s}
    deploy:
      placement: {max_replicas_per_node: 2}
      update_config: {monitor: 500ms}
";
    let wait_for = |replicas: &str| {
        stack.wait_until(replicas, || {
            stack.on("node1", "service ls").stdout.contains(replicas)
        });
    };
    stack.up(file, &[]).ok();
    stack.set_flag("busy");
    wait_for("2/4");
    stack.up(file, &[]).ok();
    wait_for("2/4");
    stack.clear_flag("busy");
    wait_for("1/1");
    stack.down().ok();
}
