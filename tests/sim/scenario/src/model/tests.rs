//! Shows the model a product that breaks each promise, and one that keeps it.

use super::Model;
use crate::file::Edit;
use crate::{
    Action, Container, Disk, File, Host, Kind, Link, Membership, Node, Observation, Outcome,
    Overlap, Reply, Role, Row, Service, Stage, StoredCopy, VolumeAction,
};

const HOME: Node = Node::ALL[0];
const COPY: Node = Node::ALL[1];
const SPARE: Node = Node::ALL[2];

const DB: &str = "stack/shop/db/1/shop_data/owned";
const WEB: &str = "stack/shop/web/1";

/// A model that has seen a stack with a replicated volume write the rows 1 and 2, and the state
/// that it is shown next.
struct Scene {
    model: Model,
    now: Observation,
    line: usize,
}

impl Scene {
    fn new() -> Scene {
        let host = |node| Host {
            node,
            link: Link::Up,
            disk: Disk::Good,
            has_wrong_clock: false,
            membership: Membership::Active,
            images: [1].into(),
            copies: Vec::new(),
            containers: Vec::new(),
        };
        let now = Observation {
            hosts: Node::ALL.map(host).into(),
            ..Observation::default()
        };
        let model = Model::new(Stage::Simulation, now.clone());
        let mut scene = Scene {
            model,
            now,
            line: 2,
        };
        scene.now.services = [DB, WEB].map(service).into();
        scene.host(HOME).containers = vec![container(DB)];
        scene.host(SPARE).containers = vec![container(WEB)];
        scene.store(HOME, "shop_data", Role::Live, 2);
        scene.store(COPY, "shop_data", Role::Replica, 2);
        scene.expect(deploy("copies=1 backup=true"), Reply::done(), &[]);
        scene
    }

    fn host(&mut self, node: Node) -> &mut Host {
        &mut self.now.hosts[node.index()]
    }

    /// Gives a host a copy with the first rows, in place of the one that it had of this volume.
    fn store(&mut self, node: Node, volume: &str, role: Role, rows: usize) {
        let copies = &mut self.host(node).copies;
        copies.retain(|copy| copy.volume != volume);
        copies.push(StoredCopy {
            volume: volume.to_owned(),
            role,
            rows: (1..=rows).map(|line| Row { line, node: HOME }).collect(),
        });
    }

    fn switch_home_off(&mut self) {
        let home = self.host(HOME);
        home.link = Link::Off;
        home.membership = Membership::Down;
        home.containers.clear();
        self.now.problems = vec!["shop/db waits for shop_data".to_owned()];
    }

    #[track_caller]
    fn expect(&mut self, action: Action, reply: Reply, expected: &[Kind]) {
        let mut found = self.model.note(self.line, vec![(action, reply)]);
        found.extend(self.model.check(&self.now));
        let kinds: Vec<Kind> = found.iter().map(|violation| violation.kind).collect();
        assert_eq!(kinds, expected, "{found:?}");
        self.model.accept(self.now.clone());
        self.line += 1;
    }

    #[track_caller]
    fn expect_after_wait(&mut self, expected: &[Kind]) {
        self.expect(Action::Wait, Reply::done(), expected);
    }
}

fn container(text: &str) -> Container {
    Container::parse(text).expect("a container")
}

fn service(template: &str) -> Service {
    Service {
        template: container(template),
        replicas: 1,
        has_backups: true,
        has_failing_site: false,
        verdicts: Vec::new(),
    }
}

fn deploy(edits: &str) -> Action {
    let mut file = File::default();
    for edit in edits.split_whitespace() {
        file.apply(Edit::parse(edit).expect("an edit"));
    }
    Action::Deploy {
        stack: "shop".to_owned(),
        file,
        prune: false,
        is_pushed: false,
    }
}

fn on_volume(action: VolumeAction) -> Action {
    Action::Volume("shop_data".to_owned(), action)
}

fn warning(text: &str) -> Reply {
    Reply {
        warnings: vec![text.to_owned()],
        ..Reply::done()
    }
}

#[test]
fn a_volume_on_another_host_than_the_named_one_is_found() {
    for (node, expected) in [(COPY, &[][..]), (SPARE, &[Kind::WrongHost; 2])] {
        let mut scene = Scene::new();
        scene.store(node, "mark", Role::Live, 0);
        let action = Action::CreateOverSsh(COPY, "mark".to_owned());
        scene.expect(action, Reply::done(), expected);
    }
}

#[test]
fn a_second_writer_is_found_unless_sharing_was_asked_for() {
    let cases = [
        (
            "stack/shop/store/1/shop_data/owned",
            &[Kind::FormerServiceWrites][..],
        ),
        ("stack/shop/db/2/shop_data/owned", &[Kind::TwoVersionsWrite]),
        ("stack/blog/db/1/shop_data/owned", &[Kind::TwoStacksWrite]),
        (
            "project/shop/db/1/shop_data/owned",
            &[Kind::StackAndProjectWrite],
        ),
        ("stack/blog/db/1/shop_data/shared", &[]),
    ];
    for (second, expected) in cases {
        let mut scene = Scene::new();
        scene.now.overlaps.push(Overlap {
            first: container(DB),
            second: container(second),
        });
        scene.expect_after_wait(expected);
    }
}

#[test]
fn writers_on_two_hosts_are_found() {
    let mut scene = Scene::new();
    scene.host(HOME).link = Link::Cut;
    scene.now.problems = vec!["shop_data has no copy".to_owned()];
    scene.store(COPY, "shop_data", Role::Live, 2);
    scene.host(COPY).containers.push(container(DB));
    scene.expect_after_wait(&[Kind::TwoHostsWrite]);
}

#[test]
fn only_the_newest_copy_that_answers_may_take_over() {
    for (link, expected) in [(Link::Up, &[Kind::OlderCopyWins][..]), (Link::Off, &[])] {
        let mut scene = Scene::new();
        scene.switch_home_off();
        scene.host(COPY).link = link;
        scene.store(SPARE, "shop_data", Role::Replica, 1);
        scene.expect_after_wait(&[]);
        scene.store(SPARE, "shop_data", Role::Live, 1);
        scene.host(SPARE).containers.push(container(DB));
        scene.expect(
            on_volume(VolumeAction::Failover(None)),
            Reply::done(),
            expected,
        );
    }
}

#[test]
fn rows_that_vanish_are_found() {
    let mut scene = Scene::new();
    scene.store(HOME, "shop_data", Role::Live, 0);
    scene.expect_after_wait(&[Kind::VolumeEmptied]);

    let mut scene = Scene::new();
    scene.store(HOME, "shop_data", Role::Live, 1);
    scene.store(COPY, "shop_data", Role::Replica, 1);
    scene.expect_after_wait(&[Kind::RowsDestroyed, Kind::OlderCopyWins]);
}

#[test]
fn a_copy_takes_over_only_if_that_was_asked_for() {
    let mut scene = Scene::new();
    scene.switch_home_off();
    scene.store(COPY, "shop_data", Role::Replica, 1);
    scene.expect_after_wait(&[]);
    scene.store(COPY, "shop_data", Role::Live, 1);
    scene.expect_after_wait(&[Kind::WentBackSilently]);
}

#[test]
fn a_new_empty_volume_needs_a_warning() {
    let renamed = "stack/shop/db/1/shop_files/owned";
    let cases = [
        (Reply::done(), &[Kind::MountEmptiedSilently][..]),
        (warning("shop_data stays behind"), &[]),
    ];
    for (reply, expected) in cases {
        let mut scene = Scene::new();
        scene.now.services[0] = service(renamed);
        scene.host(HOME).containers = vec![container(renamed)];
        scene.store(HOME, "shop_files", Role::Live, 0);
        scene.expect(deploy("volume=files"), reply, expected);
    }
}

#[test]
fn a_node_must_hand_over_or_refuse_to_leave() {
    let cases = [
        (Outcome::Done, &[Kind::LeftWithVolume][..]),
        (Outcome::Refused, &[]),
    ];
    for (outcome, expected) in cases {
        let mut scene = Scene::new();
        scene.switch_home_off();
        scene.expect(Action::Leave(HOME), Reply::new(outcome, ""), expected);
    }
}

#[test]
fn a_move_must_happen_even_from_a_full_disk() {
    let mut scene = Scene::new();
    scene.host(HOME).disk = Disk::Full;
    scene.expect_after_wait(&[]);
    let action = on_volume(VolumeAction::Move(SPARE));
    let failure = Reply::new(Outcome::Failed, "no space");
    scene.expect(action.clone(), failure, &[Kind::StuckOnBadDisk]);
    scene.expect(action, Reply::done(), &[Kind::FalseVolumeSuccess]);
}

#[test]
fn protection_only_ends_with_a_warning() {
    let silent = [Kind::BackupsEndedSilently, Kind::ReplicationEndedSilently];
    for (reply, expected) in [(Reply::done(), &silent[..]), (warning("shop_data"), &[])] {
        let mut scene = Scene::new();
        scene.now.services[0].has_backups = false;
        scene.host(COPY).copies.clear();
        scene.expect(deploy(""), reply, expected);
    }
}

#[test]
fn a_copy_needs_the_image() {
    let mut scene = Scene::new();
    scene.host(COPY).images.clear();
    scene.expect_after_wait(&[Kind::CopyWithoutImage]);
}

#[test]
fn the_list_of_problems_is_compared_with_the_truth() {
    let mut scene = Scene::new();
    scene.host(HOME).containers.clear();
    scene.expect_after_wait(&[Kind::DataNotFound, Kind::ProblemMissing]);

    let mut scene = Scene::new();
    scene.now.problems = vec!["shop/web is unwell".to_owned()];
    scene.expect_after_wait(&[Kind::ProblemInvented]);

    let mut scene = Scene::new();
    scene.now.services[1].has_failing_site = true;
    scene.now.services[1].verdicts = vec![("doctor", false), ("why", true)];
    scene.expect_after_wait(&[Kind::FailingSiteMissing, Kind::ProblemsDisagree]);
}

#[test]
fn the_result_of_a_deployment_is_compared_with_what_runs() {
    let success = |running: &[&str]| Reply {
        running: Some(running.iter().copied().map(container).collect()),
        ..Reply::done()
    };
    let new = "stack/shop/web/2";
    let cases = [
        ("version=2", success(&[new]), &[][..]),
        ("version=2", success(&[WEB]), &[Kind::FalseSuccess]),
        ("version=2", success(&[WEB, new]), &[Kind::OldTasksRemain]),
        ("version=2-broken", Reply::done(), &[Kind::FalseSuccess]),
        (
            "version=2",
            Reply::new(Outcome::Failed, ""),
            &[Kind::FalseFailure],
        ),
    ];
    for (edits, reply, expected) in cases {
        Scene::new().expect(deploy(edits), reply, expected);
    }
}

#[test]
fn the_last_good_deployment_must_be_restored() {
    for (outcome, expected) in [
        (Outcome::Done, &[][..]),
        (Outcome::Refused, &[Kind::LastGoodLost]),
    ] {
        let mut scene = Scene::new();
        scene.expect(
            deploy("version=2-broken"),
            Reply::new(Outcome::Failed, ""),
            &[],
        );
        let action = Action::Rollback("shop".to_owned());
        scene.expect(action, Reply::new(outcome, ""), expected);
    }
}
