//! Names work in a stack as they do in a project.

use tests::host::binary;

use crate::front::Front;
use crate::stacks::stack::stack;

#[test]
fn tasks_that_are_starting_reach_themselves_and_their_peers_by_name() {
    let stack = stack!(1, 1);
    let file = |version: &str| {
        format!(
            "
x-server: &server
  <<: *task
  init: true
  command: httpd -f -h /flags
services:
  left: {{<<: *server, healthcheck: {{<<: *probe, test: wget -qO- right/run}}}}
  right: {{<<: *server, healthcheck: {{<<: *probe, test: wget -qO- left/run}}}}
  peer:
    <<: *server
    hostname: 'peer{{{{.Task.Slot}}}}'
    deploy: {{replicas: 2}}
    healthcheck: {{<<: *probe, test: wget -qO- peer1/run peer2/run tasks.peer/run}}
  own:
    <<: *server
    command: sh -c 'touch /tmp/{version}; exec httpd -f -h /tmp'
    healthcheck: {{<<: *probe, retries: 1000, test: wget -qO- own/{version}}}
"
        )
    };
    stack.up(&file("one"), &[]).ok();
    stack.up(&file("two"), &[]).ok();
    stack.down().ok();
}

#[test]
fn nginx_in_a_stack_waits_for_a_service_that_stops_first() {
    let stack = stack!(1, 1);
    let front = Front::new(stack.host());
    for (version, order, delay) in [
        ("one", "start", 0),
        ("two", "start", 1),
        ("three", "stop", 9),
    ] {
        let file = format!(
            "
services:
  front: {{<<: *task, {}}}
  app:
    <<: *task
    command: sh -c 'sleep {delay}; exec /probe serve 8000 graceful {version}'
    volumes: ['{}:/probe:ro']
    healthcheck: {{<<: *probe, test: 'wget -qO- 127.0.0.1:8000'}}
    deploy: {{update_config: {{order: {order}-first, monitor: 500ms}}}}
",
            front.keys,
            binary("probe").display()
        );
        stack.up(&file, &[]).ok();
        assert_eq!(front.failures_until(version), 0, "{version}");
    }
    stack.down().ok();
}
