use super::*;

/// Lets a task do what a letter says, in one second.
///
/// Probes: `g` is good, `e` gets 500, `u` gets no answer. Visitors, each beside a good probe: `V`
/// has 20 good requests, `F` has 20 that fail, `f` has one that fails, and `w` keeps one waiting.
fn act(answers: &mut ResponseCounts, letter: char) {
    match letter {
        'e' => answers.failed_probes += 1,
        'u' => answers.unanswered_probes += 1,
        _ => answers.good_probes += 1,
    }
    let (total, failed) = match letter {
        'V' => (20, 0),
        'F' => (20, 20),
        'f' => (1, 1),
        _ => (0, 0),
    };
    answers.total += total;
    answers.failed += failed;
    answers.recently_failed = failed;
    answers.longest_wait_ms = match letter {
        'w' => answers.longest_wait_ms + 1000,
        _ => 0,
    };
}

/// Updates `updated`, while the site `web` does what the letters say; the last one is repeated.
/// Returns the verdict and its second.
fn outcome(updated: &str, before: char, after: &str, has_outage: bool) -> String {
    let margins = [("web".to_owned(), 1)].into();
    let mut trial = Trial::new(&ServiceSpec::default(), updated, &margins);
    let mut task = Reading {
        site: "web".to_owned(),
        source: "old".to_owned(),
        role: if updated == "web" {
            Role::Old
        } else {
            Role::Other
        },
        answers: ResponseCounts::default(),
    };
    trial.record(std::slice::from_ref(&task));
    assert_eq!(trial.baseline(Duration::ZERO), None);
    act(&mut task.answers, before);
    trial.record(std::slice::from_ref(&task));
    let baseline = trial.baseline(Duration::ZERO).unwrap();

    if has_outage {
        trial.note_other_outage();
    }
    if task.role == Role::Old {
        task.source = "new".to_owned();
        task.role = Role::New;
        task.answers = ResponseCounts::default();
    }
    let last = after.chars().last().unwrap();
    for (second, letter) in (0..200).zip(after.chars().chain(std::iter::repeat(last))) {
        match trial.judge(&baseline, Duration::from_secs(second)) {
            Verdict::Ready => return format!("passes at {second}"),
            Verdict::Failed(_) => return format!("fails at {second}"),
            Verdict::Waiting(_) => act(&mut task.answers, letter),
        }
        trial.record(std::slice::from_ref(&task));
    }
    "never ends".to_owned()
}

#[test]
fn a_site_is_judged_by_its_new_tasks() {
    for (before, after, expected) in [
        ('g', "g", "passes at 5"),
        ('g', "uuuuuuuuug", "passes at 10"),
        ('g', "u", "fails at 60"),
        ('g', "e", "fails at 4"),
        ('g', "eg", "passes at 5"),
        ('g', "ggu", "fails at 6"),
        // A release need not do better than its predecessor.
        ('e', "e", "passes at 5"),
        ('e', "u", "fails at 60"),
        ('F', "F", "passes at 5"),
        // A predecessor that is still starting excuses nothing.
        ('u', "g", "passes at 5"),
        ('u', "u", "fails at 60"),
        ('u', "e", "fails at 60"),
        // The front page works, and other pages don't.
        ('V', "F", "fails at 1"),
        ('V', "VVVfV", "passes at 7"),
        ('V', "wwwwwwwV", "passes at 8"),
        ('V', &"wwwwwwwwwf".repeat(9), "fails at 50"),
        ('V', "w", "passes at 68"),
    ] {
        assert_eq!(
            outcome("web", before, after, false),
            expected,
            "{before} {after}"
        );
    }
}

#[test]
fn a_service_behind_a_site_is_judged_by_that() {
    for (before, after, expected) in [
        ('g', "g", "passes at 5"),
        ('g', "u", "fails at 4"),
        ('g', "geggeggeg", "fails at 5"),
        ('V', "F", "fails at 1"),
        ('u', "u", "passes at 5"),
        ('F', "F", "passes at 5"),
    ] {
        assert_eq!(
            outcome("app", before, after, false),
            expected,
            "{before} {after}"
        );
    }
}

#[test]
fn a_site_gets_time_to_recover_from_an_outage_of_its_database() {
    for updated in ["web", "app"] {
        assert_eq!(outcome(updated, 'V', "eeeeeFFFV", true), "passes at 11");
        assert_eq!(outcome(updated, 'V', "F", true), "fails at 31");
        assert_eq!(outcome(updated, 'g', "e", true), "fails at 31");
    }
}
