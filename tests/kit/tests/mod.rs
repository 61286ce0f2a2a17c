//! Tests of the kit itself. A check that can't fail would hide faults of the product.

mod chaos;

use tests::args::Args;
use tests::generator::Outcome;
use tests::intended_differences;
use tests::random::Random;
use tests::table::{Cell, Table};

#[test]
fn lines_are_split_as_a_shell_would() {
    assert_eq!("".args(), [""; 0]);
    assert_eq!(
        " run  -e A='b c' '' sh\n".args(),
        ["run", "-e", "A=b c", "", "sh"]
    );
}

#[test]
fn a_seed_decides_everything() {
    let thrown = |seed| {
        let mut random = Random::new(seed);
        (0..200).map(|_| random.between(3, 9)).collect::<Vec<_>>()
    };
    assert_eq!(thrown(7), thrown(7));
    assert_ne!(thrown(7), thrown(8));
    for wanted in 3..=9 {
        assert!(thrown(7).contains(&wanted), "{wanted}");
    }
    assert!(thrown(7).iter().all(|number| (3..=9).contains(number)));
}

#[test]
fn lost_data_and_false_success_are_never_intended() {
    for (difference, is_intended) in [
        (
            "compose down -v ; exit 0/0; volume foreign: line 9/none;",
            true,
        ),
        (
            "compose down -v ; exit 0/0; volume shop_one: none/line 9;",
            false,
        ),
        (
            "compose stop ; exit 0/0; container shop-a-1: exited/running;",
            false,
        ),
        ("compose up -d --wait ; exit 0/1; result: 0/1;", false),
    ] {
        assert_eq!(
            intended_differences::find(difference).is_some(),
            is_intended,
            "{difference}"
        );
    }
}

#[test]
fn a_missed_limit_fails_the_table_and_a_missed_goal_does_not() {
    let mut table = Table::new("what", &["limit", "goal"]);
    let row = |meets_limit| {
        vec![
            Cell::limit("2".into(), meets_limit),
            Cell::goal("1".into(), false),
        ]
    };
    table.push(row(true));
    assert!(!table.misses_a_limit());
    table.push(row(false));
    assert!(table.misses_a_limit());
    assert_eq!(
        table.to_string(),
        "what\n\n| limit | goal |\n|---|---|\n| 2 ok | 1 not yet |\n| 2 **missed** | 1 not yet |\n"
    );
}

#[test]
fn the_results_of_autocannon_are_added() {
    let mut sum = Outcome::default();
    let told = serde_json::json!({
        "requests": {"total": 100}, "errors": 3, "timeouts": 1, "non2xx": 2, "latency": {"p99": 7},
    });
    sum.add(&told);
    assert_eq!((sum.requests, sum.failed), (103, 5));
    assert_eq!(sum.reasons, "2 reset or refused, 1 timed out, 2 not 2xx");
    let calm = serde_json::json!({"requests": {"total": 50}, "errors": 0, "latency": {"p99": 4}});
    sum.add(&calm);
    assert_eq!((sum.requests, sum.failed, sum.p99_ms), (153, 5, 7.0));
}
