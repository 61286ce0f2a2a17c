//! The files of a commit as Git lists them, and whether they differ in what an application reads.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::Path;

use dockerfile::Ignore;
use model::following::{Head, InputPath, Inputs};
use sha2::{Digest, Sha256};

/// The mode of a submodule: see git-fast-import(1).
const SUBMODULE: &str = "160000";

/// The most bytes of the paths and patterns that are stored for a follower.
const MAX_INPUT_BYTES: usize = 8 << 10;

/// The attributes that change a file when it is checked out on Linux: see gitattributes(5).
const CONVERSIONS: [&str; 3] = ["crlf", "ident", "working-tree-encoding"];
/// The most files of attributes whose content is read, with one process each.
const MAX_ATTRIBUTE_FILES: usize = 8;

pub(crate) struct CommitTree {
    /// `MODE TYPE ID` of each file, link and submodule, by its path. Directories have no entries.
    objects: BTreeMap<String, String>,
    /// The lines of each `.gitattributes` that convert files, or else its object, by its path.
    attributes: BTreeMap<String, String>,
}

impl CommitTree {
    /// Reads the output of `git ls-tree -r -z`.
    pub(crate) fn parse(listing: &str) -> CommitTree {
        let entries = listing.split('\0').filter_map(|line| line.split_once('\t'));
        let entries = entries.map(|(object, path)| (path.to_owned(), object.to_owned()));
        let objects: BTreeMap<String, String> = entries.collect();

        let mut attributes = objects.clone();
        attributes.retain(|path, object| {
            Path::new(path).ends_with(".gitattributes") && !object.starts_with(SUBMODULE)
        });
        CommitTree {
            objects,
            attributes,
        }
    }

    /// Keeps only those lines of the files of attributes that convert files, so that a change of
    /// another line deploys nothing. `read` returns the content of the file with a path.
    pub(crate) fn read_attributes<E>(
        &mut self,
        read: impl Fn(&str) -> Result<String, E>,
    ) -> Result<(), E> {
        for (path, rules) in self.attributes.iter_mut().take(MAX_ATTRIBUTE_FILES) {
            let converts = |line: &&str| CONVERSIONS.iter().any(|word| line.contains(word));
            *rules = read(path)?.split_inclusive('\n').filter(converts).collect();
        }
        self.attributes.retain(|_, rules| !rules.is_empty());
        Ok(())
    }

    /// Whether this tree, which is that of `head`, has the same `inputs` as the one that they are
    /// of.
    pub(crate) fn has_same(&self, inputs: &Inputs, head: &Head) -> bool {
        self.checksum(inputs, head) == inputs.checksum
    }

    /// Gives the inputs that a reader has reported their checksum. If there are too many to store,
    /// whole directories count, or else the whole commit.
    pub(crate) fn seal(&self, mut inputs: Inputs, head: &Head) -> Inputs {
        if stored_bytes(&inputs) > MAX_INPUT_BYTES {
            for input in &mut inputs.paths {
                input.ignored.clear();
            }
        }
        if stored_bytes(&inputs) > MAX_INPUT_BYTES {
            inputs.paths = vec![InputPath::default()];
        }

        inputs.checksum = self.checksum(&inputs, head);
        inputs
    }

    /// Returns the path of a submodule among the inputs.
    pub(crate) fn submodule_among(&self, inputs: &Inputs) -> Option<&str> {
        let mut entries = inputs.paths.iter().flat_map(|input| self.entries(input));
        let (path, _) = entries.find(|(_, object)| object.starts_with(SUBMODULE))?;
        Some(path)
    }

    fn checksum(&self, inputs: &Inputs, head: &Head) -> String {
        let mut hash = Sha256::new();
        if inputs.uses_commit {
            hash.update(format!("{} {}\0", head.commit, head.reference));
        }

        let mut entries = BTreeMap::new();
        for input in &inputs.paths {
            let is_directory = self.below(&input.path).next().is_some();
            hash.update([u8::from(is_directory)]);
            for (path, object) in self.entries(input) {
                entries.insert(path, object);
                entries.extend(self.attributes(path));
            }
        }

        for (path, object) in entries {
            hash.update(format!("{object} {path}\0"));
        }
        hash.finalize()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect()
    }

    /// Returns the entry at the path of an input, a submodule on the way there, and the entries
    /// below it that were read.
    fn entries(&self, input: &InputPath) -> Vec<(&String, &String)> {
        let path = &input.path;
        let above = Path::new(path).ancestors().filter_map(Path::to_str);
        let mut entries: Vec<_> = above
            .filter_map(|path| self.objects.get_key_value(path))
            .collect();

        // With a pattern that can't be read, more files count than have to.
        let ignore = Ignore::new(input.ignored.iter().map(String::as_str)).unwrap_or_default();
        let parts = Ignore::all_but(&input.parts).unwrap_or_default();
        entries.extend(self.below(path).filter(|(name, _)| {
            let name = name[path.len()..].trim_start_matches('/');
            parts.may_include(name) && !ignore.excludes(name)
        }));
        entries
    }

    /// Returns the files that decide how Git writes the one at `path`, such as its line endings.
    fn attributes(&self, path: &str) -> impl Iterator<Item = (&String, &String)> {
        let directories = Path::new(path).ancestors().skip(1);
        directories.filter_map(|directory| {
            self.attributes
                .get_key_value(directory.join(".gitattributes").to_str()?)
        })
    }

    fn below(&self, directory: &str) -> impl Iterator<Item = (&String, &String)> {
        let prefix = match directory {
            "" => String::new(),
            _ => format!("{directory}/"),
        };
        let from = (Bound::Included(prefix.clone()), Bound::Unbounded);
        let entries = self.objects.range::<String, _>(from);
        entries.take_while(move |(path, _)| path.starts_with(&prefix))
    }
}

fn stored_bytes(inputs: &Inputs) -> usize {
    let texts = inputs.paths.iter().flat_map(|input| {
        let below = input.parts.iter().chain(&input.ignored);
        below.chain([&input.path])
    });
    texts.map(|text| text.len() + 4).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: &str = "README.md apps/blog/a apps/shop/a apps/shop/a.log shop/compose.yaml";

    /// Returns the tree with [`FILES`], in which `changed` is new or has another content.
    fn tree(changed: &str, mode: &str) -> CommitTree {
        let files = FILES
            .split(' ')
            .map(|path| format!("100644 blob 1\t{path}\0"));
        CommitTree::parse(&format!(
            "{}{mode} blob 2\t{changed}\0",
            String::from_iter(files)
        ))
    }

    fn inputs() -> Inputs {
        let input = |path: &str, parts: &[&str], ignored: &[&str]| InputPath {
            path: path.to_owned(),
            parts: parts.iter().map(ToString::to_string).collect(),
            ignored: ignored.iter().map(ToString::to_string).collect(),
        };
        Inputs {
            paths: vec![
                input("shop/compose.yaml", &[], &[]),
                input("shop/.env", &[], &[]),
                input("docs", &[], &["*"]),
                input("", &["apps/shop", "*.json"], &["**/*.log"]),
            ],
            ..Inputs::default()
        }
    }

    #[test]
    fn only_what_was_read_or_looked_for_makes_a_difference() {
        let head = Head::default();
        let inputs = tree("README.md", "100644").seal(inputs(), &head);

        for (changed, is_same) in [
            ("shop/compose.yaml", false),
            ("shop/.env", false),
            ("apps/shop/a", false),
            ("apps/shop/new/b", false),
            ("docs/new", false),
            ("package.json", false),
            ("apps/.gitattributes", false),
            ("apps/blog/.gitattributes", true),
            ("NOTES.md", true),
            ("apps/shop/a.log", true),
            ("apps/shop-two/a", true),
            ("apps/blog/a", true),
            ("shop/notes.txt", true),
        ] {
            assert_eq!(
                tree(changed, "100644").has_same(&inputs, &head),
                is_same,
                "{changed}"
            );
        }
    }

    #[test]
    fn only_attributes_that_convert_files_make_a_difference() {
        let head = Head::default();
        let inputs = tree("README.md", "100644").seal(inputs(), &head);

        for (rules, is_same) in [("*.psd binary\n", true), ("* text eol=crlf\n", false)] {
            let mut tree = tree(".gitattributes", "100644");
            tree.read_attributes(|_| Ok::<_, ()>(rules.to_owned()))
                .unwrap();
            assert_eq!(tree.has_same(&inputs, &head), is_same, "{rules}");
        }
    }

    #[test]
    fn a_long_dockerignore_makes_only_its_context_count() {
        let head = Head::default();
        let context = InputPath {
            path: "apps/shop".to_owned(),
            ignored: vec!["a-pattern".to_owned(); 1000],
            ..InputPath::default()
        };
        let inputs = Inputs {
            paths: vec![context],
            ..Inputs::default()
        };
        let inputs = tree("README.md", "100644").seal(inputs, &head);

        assert!(tree("NOTES.md", "100644").has_same(&inputs, &head));
        assert!(!tree("apps/shop/a", "100644").has_same(&inputs, &head));
    }

    #[test]
    fn files_that_use_the_id_change_with_each_commit() {
        let tree = tree("README.md", "100644");
        let uses_commit = Inputs {
            uses_commit: true,
            ..inputs()
        };
        let next = Head {
            commit: "b".to_owned(),
            ..Head::default()
        };

        assert!(tree.has_same(&tree.seal(inputs(), &Head::default()), &next));
        assert!(!tree.has_same(&tree.seal(uses_commit, &Head::default()), &next));
    }

    #[test]
    fn only_a_submodule_that_is_read_is_found() {
        for (path, is_found) in [("apps/shop/theme", true), ("apps/blog/theme", false)] {
            let tree = tree(path, SUBMODULE);
            assert_eq!(tree.submodule_among(&inputs()), is_found.then_some(path));
        }
    }
}
