//! There is one list of problems, and its kinds are documented.

use std::fs;

use diagnosis::Kind;
use tests::images::repository;

use crate::rules::walk;

/// The code that shows problems.
const VIEWS: &[&str] = &[
    "cli/src/commands/system/doctor.rs",
    "cli/src/commands/why",
    "cli/src/commands/alert",
    "agent/node/alerts/src",
    "cli/src/commands/ui",
    "agent/frontend/dashboard/src",
    "agent/node/minid/src/metrics.rs",
    "manager/server/src/metrics.rs",
];

#[test]
fn no_view_makes_problems_of_its_own() {
    let mut files = Vec::new();
    for view in VIEWS {
        let path = repository().join(view);
        if path.is_dir() {
            walk(&path, &mut files);
        } else {
            files.push(path);
        }
    }
    // A view may say that it has no list, and add notices.
    let is_allowed =
        |kind: Kind| kind == Kind::Unchecked || kind.severity() == diagnosis::Severity::Notice;
    for file in files {
        let text = fs::read_to_string(&file).expect("a source file");
        let code = text.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
        for call in code.split("Problem::new(").skip(1) {
            let statement = call.split(';').next().unwrap_or_default();
            let is_named = |kind: &Kind| statement.contains(&format!("Kind::{kind:?},"));
            assert!(
                Kind::ALL
                    .iter()
                    .copied()
                    .find(is_named)
                    .is_some_and(is_allowed),
                "{} makes a problem: move the check to `checkup`, or to the leader's `diagnose`",
                file.display()
            );
        }
    }
}

#[test]
fn every_kind_is_documented() {
    let page = "docs/operations/problems.md";
    let text = fs::read_to_string(repository().join(page)).expect("the page");
    for kind in Kind::ALL {
        assert!(
            text.contains(&format!("\n| `{kind}` |")),
            "{page} lacks {kind}"
        );
    }
}
