//! Builds test programs with cargo, and asks them for their tests.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::command;
use crate::error::Result;
use crate::settings::{self, Settings, Tier};

/// One test of a program that is built.
#[derive(Debug, Clone, Default)]
pub(crate) struct Test {
    pub(crate) package: Package,
    pub(crate) program: PathBuf,
    /// Its path in the program, such as `host::names::addresses_resolve_to_names`.
    pub(crate) name: String,
    pub(crate) settings: Settings,
}

impl Test {
    /// Returns the name with its package in front.
    pub(crate) fn id(&self) -> String {
        format!("{}::{}", self.package.name, self.name)
    }

    #[cfg(test)]
    pub(crate) fn example(id: &str, tier: Tier) -> Test {
        let (package, name) = id.split_once("::").unwrap();
        let mut test = Test::default();
        test.package.name = package.to_owned();
        test.name = name.to_owned();
        test.settings.tier = tier;
        test
    }
}

/// A crate of the workspace that has tests.
#[derive(Debug, Clone, Default)]
pub(crate) struct Package {
    pub(crate) name: String,
    /// Relative to the repository.
    pub(crate) directory: PathBuf,
}

pub(crate) struct Workspace {
    root: PathBuf,
    packages: Vec<Package>,
}

impl Workspace {
    pub(crate) fn read() -> Result<Workspace> {
        let json = command::output(cargo().args(["metadata", "--no-deps", "--format-version=1"]))?;
        let metadata: Metadata = serde_json::from_str(&json)?;

        let mut packages = Vec::new();
        for member in metadata.packages {
            if member.targets.iter().any(|target| target.test) {
                packages.push(Package {
                    name: member.name,
                    directory: directory_of(&member.manifest_path, &metadata.workspace_root),
                });
            }
        }

        Ok(Workspace {
            root: metadata.workspace_root,
            packages,
        })
    }

    pub(crate) fn packages(&self) -> &[Package] {
        &self.packages
    }

    /// Builds the test programs of the packages with a wanted name, and returns their tests,
    /// sorted.
    pub(crate) fn build_tests(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<Test>> {
        let mut build = cargo();
        build.args([
            "build",
            "--tests",
            "--message-format=json-render-diagnostics",
        ]);
        build.args(["--package", "workspace-features"]);
        for package in &self.packages {
            if is_wanted(&package.name) {
                build.args(["--package", &package.name]);
            }
        }

        let mut tests = Vec::new();
        for line in command::output(&mut build)?.lines() {
            if let Message::CompilerArtifact {
                manifest_path,
                profile: Profile { test: true },
                executable: Some(program),
            } = serde_json::from_str(line)?
            {
                tests.extend(tests_in(&program, self.package_of(&manifest_path))?);
            }
        }

        tests.sort_by_cached_key(Test::id);
        Ok(tests)
    }

    fn package_of(&self, manifest: &Path) -> &Package {
        let directory = directory_of(manifest, &self.root);
        self.packages
            .iter()
            .find(|package| package.directory == directory)
            .expect("cargo builds only the tests that it was asked for")
    }
}

fn tests_in(program: &Path, package: &Package) -> Result<Vec<Test>> {
    let list = ["--list", "--format=terse"];
    let all = command::output(Command::new(program).args(list))?;
    let ignored = command::output(Command::new(program).args(list).arg("--ignored"))?;
    let ignored = names_in(&ignored);

    let mut tests = Vec::new();
    for (name, mut settings) in settings::resolve(&names_in(&all))? {
        if ignored.contains(&name) {
            settings.tier = Tier::Ignored;
        }
        tests.push(Test {
            package: package.clone(),
            program: program.to_owned(),
            name: name.to_owned(),
            settings,
        });
    }
    Ok(tests)
}

fn names_in(listing: &str) -> Vec<&str> {
    listing
        .lines()
        .filter_map(|line| line.strip_suffix(": test"))
        .collect()
}

fn directory_of(manifest: &Path, root: &Path) -> PathBuf {
    let relative = manifest.strip_prefix(root).unwrap_or(manifest);
    relative.with_file_name("")
}

fn cargo() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// The output of cargo-metadata(1).
#[derive(Deserialize)]
struct Metadata {
    workspace_root: PathBuf,
    packages: Vec<Member>,
}

#[derive(Deserialize)]
struct Member {
    name: String,
    manifest_path: PathBuf,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    test: bool,
}

/// A line of `--message-format=json`: see "External Tools" in the Cargo Book.
#[derive(Deserialize)]
#[serde(tag = "reason", rename_all = "kebab-case")]
enum Message {
    CompilerArtifact {
        manifest_path: PathBuf,
        profile: Profile,
        executable: Option<PathBuf>,
    },
    #[serde(other)]
    Other,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}
