//! From changed files to the tests that `make check` runs. The table is `areas.toml`.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::catalog::{Package, Test};
use crate::error::{Error, Result};
use crate::selection::{END_TO_END, has_quick_tests};
use crate::settings::Tier;

/// A change of these may affect every crate.
const SHARED_BY_ALL: [&str; 5] = [
    ".cargo",
    "Cargo.lock",
    "Cargo.toml",
    "tests/kit/base",
    "tests/kit/macros",
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Areas {
    #[serde(rename = "area")]
    areas: Vec<Area>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Area {
    paths: Vec<PathBuf>,
    tests: Vec<String>,
    #[serde(default)]
    fixtures: bool,
}

/// The tests that a change concerns.
#[derive(Debug, Default)]
pub(crate) struct Affected {
    /// How the IDs of tests begin, each with the last tier to include.
    prefixes: BTreeSet<(String, Tier)>,
    /// Whether they need `make fixtures`.
    pub(crate) needs_fixtures: bool,
}

impl Areas {
    pub(crate) fn read() -> Areas {
        toml::from_str(include_str!("../areas.toml")).expect("areas.toml is valid")
    }

    /// `files` are relative to the repository.
    pub(crate) fn affected_by(&self, files: &[String], packages: &[Package]) -> Affected {
        let mut affected = Affected::default();
        affected.add("tests::rules::", Tier::Quick);

        for file in files.iter().map(Path::new) {
            if let Some(package) = package_of(file, packages)
                && package.name != END_TO_END
            {
                affected.add(&format!("{}::", package.name), Tier::Quick);
            }

            if SHARED_BY_ALL.iter().any(|path| file.starts_with(path)) {
                affected.add("", Tier::Quick);
            } else if let Some(area) = self.area_of(file) {
                for prefix in &area.tests {
                    affected.add(prefix, Tier::Ci);
                }
                affected.needs_fixtures |= area.fixtures;
            } else if let Ok(in_tests) = file.strip_prefix("tests/e2e") {
                affected.add_edited_tests(in_tests);
            } else {
                affected.add("tests::", Tier::Quick);
            }
        }
        affected
    }

    /// Checks that the table names no tests that were renamed, or have left CI.
    pub(crate) fn check_names(&self, all: &[Test]) -> Result<()> {
        let in_ci = all.iter().filter(|test| test.settings.tier <= Tier::Ci);
        let ids: Vec<String> = in_ci.map(Test::id).collect();

        for prefix in self.areas.iter().flat_map(|area| &area.tests) {
            let is_built = has_quick_tests(package_in(prefix));
            if is_built && !ids.iter().any(|id| id.starts_with(prefix)) {
                return Err(Error::StaleArea(prefix.clone()));
            }
        }
        Ok(())
    }

    fn area_of(&self, file: &Path) -> Option<&Area> {
        file.ancestors().find_map(|ancestor| {
            let mut areas = self.areas.iter();
            areas.find(|area| area.paths.iter().any(|path| path == ancestor))
        })
    }
}

fn package_of<'a>(file: &Path, packages: &'a [Package]) -> Option<&'a Package> {
    file.ancestors().find_map(|ancestor| {
        packages
            .iter()
            .find(|package| package.directory == ancestor)
    })
}

fn package_in(prefix: &str) -> &str {
    prefix
        .split_once("::")
        .map_or(prefix, |(package, _)| package)
}

impl Affected {
    pub(crate) fn needs_package(&self, package: &str) -> bool {
        self.prefixes.iter().any(|(prefix, _)| {
            package_in(prefix) == package || (prefix.is_empty() && has_quick_tests(package))
        })
    }

    pub(crate) fn includes(&self, test: &Test) -> bool {
        let id = test.id();
        self.prefixes
            .iter()
            .any(|(prefix, last)| id.starts_with(prefix) && test.settings.tier <= *last)
    }

    fn add(&mut self, prefix: &str, last: Tier) {
        self.prefixes.insert((prefix.to_owned(), last));
    }

    /// A module's own tests run in any tier. The file may also be a helper of its folder, such as
    /// `host/mod.rs`, so the quick tests of that folder run too.
    fn add_edited_tests(&mut self, file: &Path) {
        let folder = file.with_file_name("");
        let is_nested_module = file.ends_with("mod.rs") && folder.components().count() > 1;
        let module = if is_nested_module {
            folder.clone()
        } else {
            file.with_extension("")
        };

        self.add(&prefix_of(&module), Tier::Release);
        self.add(&prefix_of(&folder), Tier::Quick);
        self.needs_fixtures = true;
    }
}

/// Turns `host/names` into `tests::host::names::`.
fn prefix_of(module: &Path) -> String {
    let mut prefix = format!("{END_TO_END}::");
    for name in module {
        prefix += &format!("{}::", name.display());
    }
    prefix
}

impl fmt::Display for Affected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (prefix, last) in &self.prefixes {
            writeln!(f, "  {prefix}* (up to the tier {last})")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = r#"area = [
        { paths = ["cli"], tests = ["tests::host::"] },
        { paths = ["cli/project"], tests = ["tests::stacks::"] },
    ]"#;

    fn all() -> [Test; 7] {
        [
            Test::example("cli::a", Tier::Quick),
            Test::example("project::b", Tier::Quick),
            Test::example("tests::host::ps::c", Tier::Quick),
            Test::example("tests::host::ps::d", Tier::Ci),
            Test::example("tests::stacks::up::e", Tier::Ci),
            Test::example("tests::stacks::up::f", Tier::Release),
            Test::example("tests::rules::r", Tier::Quick),
        ]
    }

    #[test]
    fn a_file_selects_the_tests_of_its_crate_and_of_its_area() {
        let areas: Areas = toml::from_str(TABLE).unwrap();
        let packages = [
            ("cli", "cli"),
            ("project", "cli/project"),
            ("tests", "tests"),
        ];
        let packages = packages.map(|(name, directory)| Package {
            name: name.to_owned(),
            directory: directory.into(),
        });

        for (file, expected) in [
            ("cli/src/lib.rs", "acdr"),
            ("cli/project/src/lib.rs", "ber"),
            ("clippy.toml", "cr"),
            ("Cargo.lock", "abcr"),
            ("tests/kit/src/host.rs", "cr"),
            ("tests/e2e/stacks/up.rs", "efr"),
            ("tests/e2e/stacks/up/mod.rs", "efr"),
            ("tests/e2e/host/mod.rs", "cr"),
        ] {
            let affected = areas.affected_by(&[file.to_owned()], &packages);
            let letters: String = all()
                .iter()
                .filter(|test| affected.needs_package(&test.package.name))
                .filter(|test| affected.includes(test))
                .filter_map(|test| test.name.chars().last())
                .collect();
            assert_eq!(letters, expected, "{file}");
        }
    }

    #[test]
    fn an_area_without_tests_is_an_error() {
        let areas: Areas = toml::from_str(TABLE).unwrap();

        assert!(areas.check_names(&all()).is_ok());
        assert!(areas.check_names(&all()[..4]).is_err());
    }

    #[test]
    fn the_paths_of_the_table_exist() {
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for area in Areas::read().areas {
            for path in area.paths {
                assert!(repository.join(&path).exists(), "{}", path.display());
            }
        }
    }
}
