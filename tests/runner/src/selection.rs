//! Selects tests by their tier and their name.

use std::str::FromStr;

use crate::catalog::Test;
use crate::error::{Error, Result};
use crate::settings::{Speed, Tier};

/// The package of the end-to-end tests.
pub(crate) const END_TO_END: &str = "tests";

/// The simulation of Raft takes minutes to compile, so the quick tier does without it.
const WITHOUT_QUICK_TESTS: &str = "simulation";

/// The tests that `tests/vm/hosts` runs for the tier `vm`.
const IN_VIRTUAL_MACHINE: &str = "tests::runtime::unified::";

/// CI must stay under an hour. Don't raise this: a slow test enters CI only if another one leaves.
const MAX_SLOW_TESTS_IN_CI: usize = 81;

/// What was asked for. An empty list doesn't restrict.
pub(crate) struct Filter<'a> {
    pub(crate) tiers: &'a [Tier],
    /// Words in the name of an end-to-end test, or `PACKAGE::WORDS`.
    pub(crate) names: &'a [String],
}

impl Filter<'_> {
    /// Returns whether the package may have a test that matches, and so must be built.
    pub(crate) fn needs_package(&self, package: &str) -> bool {
        if self.names.is_empty() {
            return self.tiers != [Tier::Quick] || has_quick_tests(package);
        }
        self.names
            .iter()
            .any(|name| words_for(name, package).is_some())
    }

    /// Returns the tests that match. A name without any is an error.
    pub(crate) fn apply<'t>(&self, all: &'t [Test]) -> Result<Vec<&'t Test>> {
        let mut tests: Vec<&Test> = all.iter().filter(|test| self.has_tier_of(test)).collect();

        for name in self.names {
            if !tests.iter().any(|test| is_named(test, name)) {
                return Err(Error::NoSuchTest(name.clone()));
            }
        }
        if !self.names.is_empty() {
            tests.retain(|test| self.names.iter().any(|name| is_named(test, name)));
        }
        Ok(tests)
    }

    fn has_tier_of(&self, test: &Test) -> bool {
        if self.tiers.is_empty() {
            test.settings.tier <= Tier::Release
        } else {
            self.tiers.contains(&test.settings.tier)
        }
    }
}

pub(crate) fn has_quick_tests(package: &str) -> bool {
    package != WITHOUT_QUICK_TESTS
}

fn is_named(test: &Test, name: &str) -> bool {
    words_for(name, &test.package.name).is_some_and(|words| test.name.contains(words))
}

/// Returns the words to look for in a package, if the name concerns it.
fn words_for<'a>(name: &'a str, package: &str) -> Option<&'a str> {
    match name.split_once("::") {
        Some((first, words)) if first == package => Some(words),
        _ => (package == END_TO_END).then_some(name),
    }
}

/// Checks that CI has not grown, and that no test is in a tier that would never run it.
pub(crate) fn check_tiers(all: &[Test]) -> Result<()> {
    for test in all {
        let is_reached = match test.settings.tier {
            Tier::Quick => has_quick_tests(&test.package.name),
            Tier::Vm => test.id().starts_with(IN_VIRTUAL_MACHINE),
            _ => true,
        };
        if !is_reached {
            return Err(Error::NeverRun(test.id()));
        }
    }

    let count = all
        .iter()
        .filter(|test| test.settings.tier <= Tier::Ci && test.settings.speed == Speed::Slow)
        .count();
    if count > MAX_SLOW_TESTS_IN_CI {
        return Err(Error::TooManySlowTests {
            count,
            limit: MAX_SLOW_TESTS_IN_CI,
        });
    }
    Ok(())
}

/// One of several equal shares of a list, written as `NUMBER/COUNT`. The first has the number 1.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shard {
    number: usize,
    count: usize,
}

impl Shard {
    pub(crate) fn of<T: Copy>(self, all: &[T]) -> Vec<T> {
        let share = all.iter().skip(self.number - 1).step_by(self.count);
        share.copied().collect()
    }
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> std::result::Result<Shard, Self::Err> {
        if let Some((number, count)) = text.split_once('/')
            && let (Ok(number), Ok(count)) = (number.parse(), count.parse())
            && (1..=count).contains(&number)
        {
            return Ok(Shard { number, count });
        }
        Err("write it like 1/2 or 2/2")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(tiers: &[Tier], names: &str) -> Result<Vec<String>> {
        let all = [
            Test::example("runtime::mounts::unit", Tier::Quick),
            Test::example("tests::runtime::mounts::whole", Tier::Ci),
            Test::example("tests::runtime::unified::mounts", Tier::Vm),
            Test::example("tests::stacks::up", Tier::Release),
        ];
        let names: Vec<String> = names.split_whitespace().map(str::to_owned).collect();
        let filter = Filter {
            tiers,
            names: &names,
        };

        let tests = filter.apply(&all)?;
        assert!(
            tests
                .iter()
                .all(|test| filter.needs_package(&test.package.name))
        );
        Ok(tests.iter().map(|test| test.name.clone()).collect())
    }

    #[test]
    fn tests_are_selected_by_tier_and_by_name() {
        let cases: [(&[Tier], &str, &[&str]); 5] = [
            (&[Tier::Quick], "", &["mounts::unit"]),
            (
                &[Tier::Quick, Tier::Ci],
                "tests::",
                &["runtime::mounts::whole"],
            ),
            (&[], "mounts", &["runtime::mounts::whole"]),
            (
                &[],
                "runtime::",
                &["mounts::unit", "runtime::mounts::whole"],
            ),
            (
                &[],
                "runtime::unit stacks::",
                &["mounts::unit", "stacks::up"],
            ),
        ];
        for (tiers, names, expected) in cases {
            assert_eq!(selected(tiers, names).unwrap(), expected, "{names}");
        }
    }

    #[test]
    fn a_name_without_a_test_is_an_error_even_beside_a_good_one() {
        let result = selected(&[], "stacks:: nothing");
        assert!(matches!(result, Err(Error::NoSuchTest(name)) if name == "nothing"));
    }

    #[test]
    fn a_slow_test_enters_ci_only_if_another_one_leaves() {
        let mut slow = Test::example("tests::stacks::up", Tier::Ci);
        slow.settings.speed = Speed::Slow;
        let mut all = vec![slow; MAX_SLOW_TESTS_IN_CI + 1];
        assert!(check_tiers(&all).is_err());

        all[0].settings.tier = Tier::Quick;
        assert!(check_tiers(&all).is_err());

        all[0].settings.tier = Tier::Release;
        assert!(check_tiers(&all).is_ok());
    }

    #[test]
    fn shards_have_each_test_once() {
        let shares = ["1/2", "2/2"].map(|text| Shard::from_str(text).unwrap().of(&[1, 2, 3]));
        assert_eq!(shares, [vec![1, 3], vec![2]]);

        for wrong in ["0/2", "3/2", "1/0", "1"] {
            assert!(Shard::from_str(wrong).is_err(), "{wrong}");
        }
    }
}
