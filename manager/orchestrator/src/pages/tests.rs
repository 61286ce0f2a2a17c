use model::{FailureAction, Node, NodeState, PortSpec, PublishMode, Task, TaskState};
use store::Transaction;

use super::*;

const SHOP: &str = "<title>Shop</title></html>";
const INSTALLER: &str = "<title>Installation</title></html>";

/// A site with one task.
struct Shop {
    view: View,
    service: Service,
    /// What its ingress has reported last.
    probes: Vec<PageProbes>,
}

impl Shop {
    fn new(failure_action: FailureAction) -> Shop {
        let mut port = PortSpec {
            target: 80,
            published: 80,
            ..PortSpec::default()
        };
        port.set_mode(PublishMode::Http);
        let mut service = Service::default();
        service.spec.endpoint.ports.push(port);
        service
            .spec
            .update
            .get_or_insert_default()
            .set_failure_action(failure_action);

        let mut shop = Shop {
            view: View::default(),
            service,
            probes: Vec::new(),
        };
        shop.deploy();
        shop
    }

    fn deploy(&mut self) {
        self.service.revision += 1;
        let mut node = Node {
            id: "n".to_owned(),
            ..Node::default()
        };
        node.status.set_state(NodeState::Ready);
        let mut task = Task {
            id: "t".to_owned(),
            node_id: node.id.clone(),
            revision: self.service.revision,
            ..Task::default()
        };
        task.set_desired_state(TaskState::Running);
        task.status.set_state(TaskState::Running);
        task.status.routable = true;

        self.view = View::default();
        self.view.apply(Transaction {
            changes: vec![Change::create(node), Change::create(task)],
            ..Transaction::default()
        });
    }

    /// Lets probes get these pages, and returns what is reported as wrong.
    fn probe(&mut self, path: Option<&str>, recent: Vec<Page>) -> Option<String> {
        self.probes = vec![PageProbes {
            task_id: "t".to_owned(),
            site: "*".to_owned(),
            path: path.map(str::to_owned),
            recent,
            answered_at: None,
        }];
        self.service.usual_pages = usual_pages(&self.view, &self.service, &self.probes);
        let fault = reports(&self.view, &self.service, &self.probes)
            .pop()?
            .fault?;
        Some(fault.description)
    }

    fn shows(&mut self, status: u16, body: &str) -> Option<String> {
        self.probe(None, vec![page(status, body); 3])
    }
}

fn page(status: u16, body: &str) -> Page {
    Page::of(status, body.as_bytes(), true)
}

#[test]
fn a_worse_page_is_reported_however_long_it_lasts_and_whatever_is_deployed() {
    for (status, body, expected) in [
        (500, SHOP, "answers with status 500"),
        (0, "", "does not answer"),
        (404, SHOP, "answers with status 404 instead of 200"),
        (200, "", "is empty"),
        (200, INSTALLER, "shows an installer"),
    ] {
        for failure_action in [FailureAction::Rollback, FailureAction::Continue] {
            let mut shop = Shop::new(failure_action);
            let now = if status == 0 {
                Page::NO_ANSWER
            } else {
                page(status, body)
            };
            assert_eq!(shop.shows(200, SHOP), None);

            for _ in 0..2 {
                assert_eq!(shop.probe(None, vec![now; 3]).as_deref(), Some(expected));
                shop.deploy();
                assert_eq!(shop.probe(None, vec![now]).as_deref(), Some(expected));
            }
            assert_eq!(shop.shows(200, SHOP), None);
        }
    }
}

#[test]
fn an_edit_a_login_and_a_passing_error_are_no_faults() {
    let mut shop = Shop::new(FailureAction::Rollback);
    for (status, body) in [
        (200, SHOP),
        (200, "<title>Sale</title></html>"),
        (401, ""),
        (302, ""),
    ] {
        assert_eq!(shop.shows(status, body), None);
    }
    assert_eq!(
        shop.probe(None, vec![page(200, SHOP), page(500, ""), page(500, "")]),
        None
    );

    // None of these has lowered the standard.
    assert!(shop.shows(404, "").is_some());
}

#[test]
fn a_better_page_becomes_the_usual_one() {
    for (status, body) in [(200, INSTALLER), (404, SHOP), (200, "starting up")] {
        let mut shop = Shop::new(FailureAction::Rollback);
        assert_eq!(shop.shows(status, body), None);
        assert_eq!(shop.shows(200, SHOP), None);
        assert!(shop.shows(status, body).is_some(), "{body}");
    }
}

#[test]
fn only_a_deployment_that_is_not_compared_can_bring_a_worse_page() {
    for (failure_action, body, is_reported) in [
        (FailureAction::Rollback, "text", true),
        (FailureAction::Continue, "text", false),
        (FailureAction::Continue, INSTALLER, true),
    ] {
        let mut shop = Shop::new(failure_action);
        shop.shows(200, SHOP);
        shop.deploy();
        assert_eq!(
            shop.shows(200, body).is_some(),
            is_reported,
            "{failure_action:?} {body}"
        );
    }
}

#[test]
fn an_error_needs_no_usual_page_but_a_first_start_may_take_its_time() {
    let mut shop = Shop::new(FailureAction::Rollback);
    assert_eq!(shop.shows(503, ""), None);
    assert!(!reports(&shop.view, &shop.service, &shop.probes)[0].answers);
    assert!(shop.shows(500, "").is_some());
}

#[test]
fn a_worse_page_can_be_approved_but_an_error_cannot() {
    let mut shop = Shop::new(FailureAction::Rollback);
    shop.shows(200, SHOP);

    for (status, is_approved) in [(200, true), (404, true), (500, false), (503, false)] {
        assert!(shop.shows(status, "").is_some());
        let change = approve(&shop.view, &shop.service, &shop.probes);
        assert_eq!(change.is_some(), is_approved, "{status}");
    }
}

#[test]
fn the_named_path_must_succeed() {
    let mut shop = Shop::new(FailureAction::Rollback);
    shop.shows(200, SHOP);
    for (status, is_reported) in [(204, false), (404, true), (424, true)] {
        let fault = shop.probe(Some("/healthz"), vec![page(status, ""); 3]);
        assert_eq!(fault.is_some(), is_reported, "{status}");
    }
}
