//! Which service of which stack may publish a port.

use model::{PortSpec, StackSpec};

use super::tests::{plan, service, stack, up};
use crate::allocator;
use crate::gate::test_cluster::TestCluster;

#[test]
fn a_published_port_belongs_to_one_service_and_may_move_within_a_stack() {
    let publishes = |name: &str| {
        let mut service = service(name);
        service.endpoint.ports = vec![PortSpec {
            published: 80,
            target: 80,
            ..PortSpec::default()
        }];
        service
    };
    let mut cluster = TestCluster::new();
    let refused = |cluster: &mut TestCluster, spec: &StackSpec, expected: &str| {
        let error = plan(cluster, spec).expect_err("it is refused").to_string();
        assert!(error.contains(expected), "{error}");
    };
    let both = stack(vec![publishes("a"), publishes("b")]);
    let expected = "services `shop_a` and `shop_b` both publish port 80";
    refused(&mut cluster, &both, expected);
    up(&mut cluster, &stack(vec![publishes("a"), service("b")]));
    let given = allocator::allocate(&cluster.state, cluster.now);
    cluster.apply(given.changes);
    let mut other = stack(vec![publishes("c")]);
    other.name = "other".into();
    refused(&mut cluster, &other, "port 80 belongs to service `shop_a`");
    let moved = stack(vec![service("a"), publishes("b")]);
    let moved = up(&mut cluster, &moved);
    assert_eq!(moved.len(), 2, "{moved:?}");
}
