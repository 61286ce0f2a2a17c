use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;

const STEP: Duration = Duration::from_millis(10);

/// Two nodes. Only the probes of the first one meet an obstacle.
struct World {
    now: Duration,
    nodes: [Paths; 2],
    under_way: Vec<(Duration, usize, Action)>,
    delay: Duration,
    jitter_ms: u64,
    loss: f64,
    blocks: fn(&Probe) -> bool,
    random: SmallRng,
}

fn address(index: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, index as u8 + 1], 7946))
}

impl World {
    fn new(has_overlay: bool) -> World {
        let node = |index: usize| {
            let link = OverlayLink {
                name: "vx".to_owned(),
                port: 4789,
                mtu: 1450,
            };
            let overlay = has_overlay.then(|| (address(1 - index).ip(), vec![link]));
            let mut paths = Paths::new(address(index), true);
            paths.set_plan(PathPlan {
                overlays: overlay.into_iter().collect(),
                udp_ports: vec![4789],
                tcp_ports: vec![7949],
                managers: Vec::new(),
            });
            paths
        };
        World {
            now: Duration::ZERO,
            nodes: [node(0), node(1)],
            under_way: Vec::new(),
            delay: Duration::from_millis(110),
            jitter_ms: 0,
            loss: 0.0,
            blocks: |_| false,
            random: SmallRng::seed_from_u64(1),
        }
    }

    fn run(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        while self.now < end {
            self.now += STEP;
            if self.now.as_millis().is_multiple_of(TICK.as_millis()) {
                for index in 0..2 {
                    let other = BTreeMap::from([(address(1 - index), "other".to_owned())]);
                    let actions = self.nodes[index].tick(self.now, &other);
                    self.send(index, actions);
                }
            }
            let now = self.now;
            let due: Vec<_> = self
                .under_way
                .extract_if(.., |(at, ..)| *at <= now)
                .collect();
            for (_, sender, action) in due {
                self.deliver(sender, action);
            }
        }
    }

    fn send(&mut self, sender: usize, actions: Vec<Action>) {
        for action in actions {
            let jitter = Duration::from_millis(self.random.random_range(0..=self.jitter_ms));
            if !self.random.random_bool(self.loss) {
                let at = self.now + self.delay + jitter;
                self.under_way.push((at, sender, action));
            }
        }
    }

    fn deliver(&mut self, sender: usize, action: Action) {
        let message = match action {
            Action::Send(_, message) => message,
            Action::Probe(_, _, probe) if sender == 0 && (self.blocks)(&probe) => return,
            Action::Probe(_, round, probe) => Message {
                from: address(sender),
                round,
                body: Body::Probe(probe),
            },
        };
        let message = Message::decode(&message.encode(300)).expect("a message");
        let actions = self.nodes[1 - sender].receive(self.now, message);
        self.send(1 - sender, actions);
    }

    fn report(&self, of: usize) -> PathReport {
        self.nodes[of].reports()["other"].clone()
    }
}

#[test]
fn a_fault_is_named_by_its_sender_and_ends_with_its_cause() {
    let check = |has_overlay, blocks, expected: Fault, is_broken: bool| {
        let mut world = World::new(has_overlay);
        world.run(5);
        assert!(world.report(0).is_tested && world.report(0).faults.is_empty());
        world.blocks = blocks;
        world.run(20);
        assert_eq!(world.report(0).faults, [expected]);
        assert_eq!(world.report(1).faults, []);
        assert_eq!([0, 1].map(|of| world.report(of).is_broken), [is_broken; 2]);
        world.blocks = |_| false;
        world.run(12);
        assert_eq!(world.report(0), world.report(1));
        assert!(!world.report(0).is_broken);
    };
    let overlay: fn(&Probe) -> bool = |probe| matches!(probe, Probe::Overlay { .. });
    check(true, overlay, Fault::Overlay(4789), true);
    let large = |probe: &Probe| matches!(probe, Probe::Overlay { size, .. } if *size > 1347);
    check(true, large, Fault::Size(1347), true);
    let udp = |probe: &Probe| matches!(probe, Probe::Udp { .. });
    check(false, udp, Fault::UdpPort(4789), false);
    let tcp = |probe: &Probe| matches!(probe, Probe::Tcp { .. });
    check(true, tcp, Fault::TcpPort(7949), false);
}

#[test]
fn an_hour_with_loss_and_jitter_changes_no_decision() {
    let mut world = World::new(true);
    world.loss = 0.02;
    world.jitter_ms = 10;
    world.run(10);
    let steady = world.report(0).steady_round_trip;
    assert!((220..250).contains(&steady.as_millis()), "{steady:?}");
    for _ in 0..3600 {
        world.run(1);
        let report = world.report(0);
        assert!(report.faults.is_empty() && !report.is_broken, "{report:?}");
        assert_eq!(report.steady_round_trip, steady);
    }
}

#[test]
fn a_silent_node_has_no_closed_ports() {
    let mut world = World::new(true);
    world.run(5);
    world.loss = 1.0;
    world.run(60);
    assert_eq!(world.report(0).faults, []);
}

#[test]
fn a_link_is_tested_only_when_both_nodes_have_it() {
    let mut world = World::new(true);
    world.nodes[1].set_plan(PathPlan::default());
    world.blocks = |probe| matches!(probe, Probe::Overlay { .. });
    world.run(30);
    assert_eq!(world.report(0).faults, []);
}
