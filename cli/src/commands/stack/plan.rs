//! The text of a plan, for `minictl plan` and `--dry-run`.

use api::v1::planned_change::What;
use api::v1::{DeployStackReply, PlannedChange};

/// The exit code of a plan that changes something.
pub(crate) const CHANGES: i32 = 2;
/// The text of a plan that changes nothing.
pub(crate) const NO_CHANGES: &str = "nothing would change\n";

/// 0 when nothing changes.
pub(super) fn exit_code(changes: &[PlannedChange]) -> i32 {
    if changes.is_empty() { 0 } else { CHANGES }
}

/// The changes, grouped by wave: first everything except services, last the removals.
pub(crate) fn text(plan: &DeployStackReply) -> String {
    let changes = &plan.changes[..];
    if changes.is_empty() {
        return NO_CHANGES.to_owned();
    }
    let (going, staying): (Vec<_>, Vec<_>) = changes
        .iter()
        .partition(|change| change.what() == What::Remove);
    let (services, others): (Vec<_>, Vec<_>) = staying
        .into_iter()
        .partition(|change| change.noun == "service");
    let mut text = String::new();
    group(&mut text, "first", &others);
    let mut waves: Vec<u32> = services.iter().map(|change| change.wave).collect();
    waves.sort_unstable();
    waves.dedup();
    for (place, wave) in waves.iter().enumerate() {
        let of: Vec<&PlannedChange> = services
            .iter()
            .copied()
            .filter(|change| change.wave == *wave)
            .collect();
        group(&mut text, &format!("wave {}", place + 1), &of);
    }
    group(&mut text, "no longer needed", &going);
    for line in &plan.release {
        text.push_str(&format!("{line}\n"));
    }
    text.push_str(&sum(changes));
    text
}

fn group(text: &mut String, head: &str, changes: &[&PlannedChange]) {
    if changes.is_empty() {
        return;
    }
    text.push_str(&format!("{head}:\n"));
    for change in changes {
        let mark = match change.what() {
            What::Create => "+ create",
            What::Update => "~ update",
            What::Adjust => "~ adjust",
            What::Remove => "- remove",
        };
        text.push_str(&format!("  {mark} {} {}\n", change.noun, change.name));
        for detail in &change.details {
            text.push_str(&format!("      {detail}\n"));
        }
    }
}

fn sum(changes: &[PlannedChange]) -> String {
    let count = |what: What| {
        changes
            .iter()
            .filter(|change| change.what() == what)
            .count()
    };
    format!(
        "{} to create, {} to update, {} to adjust without replacing tasks, {} to remove\n",
        count(What::Create),
        count(What::Update),
        count(What::Adjust),
        count(What::Remove)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(what: What, noun: &str, name: &str, wave: u32, details: &[&str]) -> PlannedChange {
        PlannedChange {
            what: what.into(),
            noun: noun.to_owned(),
            name: name.to_owned(),
            details: details.iter().map(|text| (*text).to_owned()).collect(),
            wave,
        }
    }

    #[test]
    fn a_plan_is_grouped_by_wave() {
        let changes = [
            change(What::Create, "network", "blog_back", 0, &[]),
            change(
                What::Update,
                "service",
                "blog_web",
                2,
                &["image: blog:v1 -> blog:v2"],
            ),
            change(What::Create, "service", "blog_db", 0, &[]),
            change(
                What::Adjust,
                "service",
                "blog_log",
                0,
                &["replicas: 1 -> 2"],
            ),
            change(What::Remove, "service", "blog_old", 0, &[]),
        ];
        let plan = DeployStackReply {
            changes: changes.to_vec(),
            ..DeployStackReply::default()
        };
        assert_eq!(
            text(&plan),
            "first:\n  + create network blog_back\nwave 1:\n  + create service blog_db\n  ~ adjust service blog_log\n      \
             replicas: 1 -> 2\nwave 2:\n  ~ update service blog_web\n      image: blog:v1 -> blog:v2\nno longer needed:\n  - remove service \
             blog_old\n2 to create, 1 to update, 1 to adjust without replacing tasks, 1 to remove\n"
        );
        assert_eq!(exit_code(&changes), 2);
        assert_eq!(text(&DeployStackReply::default()), "nothing would change\n");
        assert_eq!(exit_code(&[]), 0);
    }
}
