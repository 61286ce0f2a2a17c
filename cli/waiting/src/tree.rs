//! The live picture: services, their slots, and why they wait. Pure; the terminal is elsewhere.

use std::time::Duration;

use crate::plain::without_clocks;
use crate::progress::{Progress, ServiceProgress, SlotProgress};

/// Slots of a service that are shown one by one.
const SHOWN: usize = 6;

/// At most `rows` lines with at most `columns` characters. If there isn't enough room, leaves out
/// slots first, then converged services.
pub(crate) fn lines(
    progress: &Progress,
    passed: Duration,
    rows: usize,
    columns: usize,
) -> Vec<String> {
    let whole = draw(&progress.services.iter().collect::<Vec<_>>(), SHOWN);
    let head = (!progress.title.is_empty()).then(|| {
        let done = progress.services.iter().filter(|service| service.converged);
        let activity = progress.release.as_ref().and_then(|release| {
            let message = Some(release.message.as_str()).filter(|text| !text.is_empty());
            message.or(release.activity)
        });
        let activity = activity.map_or_else(String::new, |text| format!("  {text}"));
        format!(
            "{}  {}/{} services  {}{activity}",
            progress.title,
            done.count(),
            progress.services.len(),
            clock(passed)
        )
    });
    let room = rows.saturating_sub(usize::from(head.is_some())).max(1);
    let body = if whole.len() <= room {
        whole
    } else {
        short(progress, room)
    };
    let lines = head.into_iter().chain(body);
    lines.map(|line| cut(&line, columns)).collect()
}

/// One line per service, those in progress first.
fn short(progress: &Progress, room: usize) -> Vec<String> {
    let (done, busy): (Vec<&ServiceProgress>, Vec<&ServiceProgress>) = progress
        .services
        .iter()
        .partition(|service| service.converged);
    let mut lines = draw(&busy, 0);
    lines.truncate(room.saturating_sub(1));
    let hidden = busy.len() - lines.len().min(busy.len());
    let more = match hidden {
        0 => String::new(),
        hidden => format!("{hidden} more in progress, "),
    };
    lines.push(format!("... {more}{} up to date", done.len()));
    lines
}

fn draw(services: &[&ServiceProgress], most: usize) -> Vec<String> {
    let width = |of: &dyn Fn(&ServiceProgress) -> usize| {
        let widths = services.iter().map(|service| of(service));
        widths.max().unwrap_or(0)
    };
    let names = width(&|service| service.name.chars().count());
    let counts = width(&|service| service.count().len());
    let mut lines = Vec::new();
    for service in services {
        let mark = match (service.converged, service.failed || service.failing) {
            (true, _) if service.unproven.is_zero() => "+",
            (_, true) => "!",
            _ => "-",
        };
        let line = format!(
            "{mark} {:<names$}  {:>counts$}  {}",
            service.name,
            service.count(),
            service.state()
        );
        if service.converged {
            lines.push(line);
            continue;
        }
        let reasons = reasons(service);
        if most == 0 {
            let first = reasons.first().map(|reason| format!(": {reason}"));
            lines.push(format!("{line}{}", first.unwrap_or_default()));
            continue;
        }
        lines.push(line);
        lines.extend(reasons.iter().map(|reason| format!("    {reason}")));
        lines.extend(slots(service, most, &reasons));
    }
    lines
}

/// The reasons, and the rollout's own.
fn reasons(service: &ServiceProgress) -> Vec<String> {
    let mut reasons = service.reasons.clone();
    let message = &service.message;
    if !message.is_empty() && !reasons.iter().any(|reason| reason.contains(message)) {
        reasons.push(message.clone());
    }
    reasons
}

/// Slots that aren't ready yet. Texts that are among the service's reasons aren't repeated.
fn slots(service: &ServiceProgress, most: usize, reasons: &[String]) -> Vec<String> {
    let open: Vec<&SlotProgress> = service.slots.iter().filter(|slot| !slot.settled).collect();
    let names = open.iter().map(|slot| slot.name.chars().count()).max();
    let names = names.unwrap_or(0);
    let line = |slot: &&SlotProgress| {
        let state = slot.state.to_string();
        let known = |reason: &String| without_clocks(reason).contains(&without_clocks(&slot.text));
        let text = if reasons.iter().any(known) {
            ""
        } else {
            &slot.text
        };
        let line = format!(
            "    {:<names$}  {state:<9}  {}  {text}",
            slot.name, slot.node
        );
        line.trim_end().to_owned()
    };
    let mut lines: Vec<String> = open.iter().take(most).map(line).collect();
    if open.len() > most {
        lines.push(format!("    ... {} more", open.len() - most));
    }
    lines
}

/// `01:05`.
fn clock(passed: Duration) -> String {
    let seconds = passed.as_secs();
    format!("{:02}:{:02}", seconds / 60, seconds % 60)
}

fn cut(text: &str, columns: usize) -> String {
    text.chars().take(columns).collect()
}

#[cfg(test)]
mod tests {
    use model::TaskState;

    use super::super::progress::tests::slot;
    use super::*;

    fn progress() -> Progress {
        let db = ServiceProgress {
            name: "db".to_owned(),
            running: 2,
            wanted: 2,
            converged: true,
            ..ServiceProgress::default()
        };
        let web = ServiceProgress {
            name: "web".to_owned(),
            wanted: 10,
            reasons: vec!["db service_healthy 1/2, 00:12, deadline 04:48".to_owned()],
            slots: (1..=10)
                .map(|n| {
                    slot(
                        &format!("web.{n}"),
                        TaskState::Ready,
                        "node1",
                        "db service_healthy 1/2",
                    )
                })
                .collect(),
            ..ServiceProgress::default()
        };
        Progress {
            title: "blog  deployment 3".to_owned(),
            services: vec![db, web],
            converged: false,
            release: None,
        }
    }

    #[test]
    fn services_slots_and_reasons_are_drawn() {
        let lines = lines(&progress(), Duration::from_secs(65), 40, 60);
        assert_eq!(
            lines[..4],
            [
                "blog  deployment 3  1/2 services  01:05",
                "+ db    2/2  running",
                "- web  0/10  waiting",
                "    db service_healthy 1/2, 00:12, deadline 04:48",
            ]
        );
        assert_eq!(lines[4], "    web.1   ready      node1");
        assert_eq!(lines.last().map(String::as_str), Some("    ... 4 more"));
        assert_eq!(lines.len(), 11);
    }

    #[test]
    fn a_small_terminal_shows_what_is_at_work() {
        fn check(rows: usize, columns: usize, expected: &[&str]) {
            assert_eq!(lines(&progress(), Duration::ZERO, rows, columns), expected);
        }
        check(
            3,
            48,
            &[
                "blog  deployment 3  1/2 services  00:00",
                "- web  0/10  waiting: db service_healthy 1/2, 00",
                "... 1 up to date",
            ],
        );
        check(
            2,
            30,
            &[
                "blog  deployment 3  1/2 servic",
                "... 1 more in progress, 1 up t",
            ],
        );
    }
}
