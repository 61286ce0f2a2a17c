//! Limits circular references between the files of a crate: such files can only be understood
//! together.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proc_macro2::{Delimiter, TokenStream, TokenTree};

use super::{name, packages};

/// The maximum number of files in a circle.
const MOST: usize = 4;

#[testkit::settings(tier = ci)]
#[test]
fn few_files_refer_to_each_other_in_a_circle() {
    for package in packages() {
        let mut largest = BTreeSet::new();
        for target in package["targets"].as_array().expect("targets") {
            let kinds = target["kind"].as_array().expect("kinds");
            if kinds.iter().any(|kind| kind == "lib" || kind == "bin") {
                let root = Path::new(target["src_path"].as_str().expect("a path"));
                let mut files = Files::default();
                files.read(root.parent().expect("a directory"), "", root);
                let circle = largest_circle(&files.uses());
                if circle.len() > largest.len() {
                    largest = circle;
                }
            }
        }
        let found = largest.len();
        assert!(
            found <= MOST,
            "{}: {found} files refer to each other in a circle: {largest:?}. Move what the others need to a file below them",
            name(&package)
        );
    }
}

#[test]
fn the_parts_of_the_engine_use_each_other_in_one_direction() {
    let engine = packages()
        .into_iter()
        .find(|package| name(package) == "engine");
    let engine = engine.expect("the package of the engine");
    let root = Path::new(engine["targets"][0]["src_path"].as_str().expect("a path"));
    let mut files = Files::default();
    files.read(root.parent().expect("a directory"), "", root);

    let part_of = |module: &str| module.split("::").next().unwrap_or(module).to_owned();
    let mut parts = Uses::new();
    for (file, used) in files.uses() {
        let part = part_of(&file);
        let others = used.iter().map(|file| part_of(file));
        let others: Vec<String> = others.filter(|other| *other != part).collect();
        parts.entry(part).or_default().extend(others);
    }
    assert_eq!(largest_circle(&parts), BTreeSet::new());

    let peers = ["image", "networking", "volume"];
    for part in peers {
        let reached = reachable(&parts, part);
        let known: Vec<_> = peers
            .iter()
            .filter(|peer| reached.contains(*peer))
            .collect();
        assert!(known.is_empty(), "{part} uses {known:?}");
        assert!(!reached.contains("container"), "{part} uses container");
    }
}

/// The modules that each module uses directly.
type Uses = BTreeMap<String, BTreeSet<String>>;

/// The files of a program or library, without tests. Each is named by its module; the root's name
/// is empty.
#[derive(Default)]
struct Files {
    modules: BTreeSet<String>,
    /// Pairs of a module and a path that it refers to, as written in the source.
    references: Vec<(String, String)>,
    /// Pairs of a module and a path that it exports with `pub use`.
    exports: Vec<(String, String)>,
}

impl Files {
    /// Reads a module and its submodules.
    fn read(&mut self, directory: &Path, module: &str, file: &Path) {
        self.modules.insert(module.to_owned());
        let text = std::fs::read_to_string(file).expect("a source file");
        let tokens: TokenStream = text.parse().expect("a source file has tokens");
        let mut words = Vec::new();
        flatten(tokens, &mut words);
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let mut rest = words.as_slice();
        while let [first, after @ ..] = rest {
            let mut paths = Vec::new();
            rest = match rest {
                ["#", "[", "cfg", "(", "test", ..]
                | ["#", "[", "cfg", "(", "all" | "any", "(", "test", ..] => after_item(after),
                ["mod", child, ";", after @ ..] => {
                    let child = join(module, child);
                    let path = directory.join(child.replace("::", "/"));
                    let files = [path.with_extension("rs"), path.join("mod.rs")];
                    let file = files.iter().find(|file| file.exists());
                    self.read(directory, &child, file.expect("a module has a file"));
                    after
                }
                ["pub", "use", after @ ..] | ["pub", "(", _, ")", "use", after @ ..] => {
                    let after = imports(after, &[], &mut paths);
                    let exports = paths.drain(..).map(|path| (module.to_owned(), path));
                    self.exports.extend(exports);
                    after
                }
                ["pub", "(", _, ")", after @ ..] => after,
                ["use", after @ ..] => imports(after, &[], &mut paths),
                _ => {
                    let mut path = (*first).to_owned();
                    let mut after = after;
                    while let [":", ":", next, more @ ..] = after {
                        path = join(&path, next);
                        after = more;
                    }
                    paths.push(path);
                    after
                }
            };
            let references = paths.into_iter().map(|path| (module.to_owned(), path));
            self.references.extend(references);
        }
    }

    /// Converts a path to one from the root of the crate. `None` for other crates.
    fn absolute(&self, module: &str, path: &str) -> Option<String> {
        let (first, rest) = path.split_once("::")?;
        match first {
            "crate" => Some(rest.to_owned()),
            "self" => Some(join(module, rest)),
            "super" => {
                let above = parent(module);
                let path = self.absolute(above, rest);
                Some(path.unwrap_or_else(|| join(above, rest)))
            }
            child => {
                let is_child = self.modules.contains(&join(module, child));
                is_child.then(|| join(module, path))
            }
        }
    }

    /// Returns the other files that each file uses.
    fn uses(&self) -> Uses {
        let exports = self.exports.iter().filter_map(|(module, path)| {
            let name = path.rsplit("::").next()?;
            Some((join(module, name), self.absolute(module, path)?))
        });
        let exports: BTreeMap<String, String> = exports.collect();
        let mut uses = Uses::new();
        for (module, path) in &self.references {
            if let Some(path) = self.absolute(module, path) {
                let file = self.file_of(path, &exports);
                if file != *module {
                    uses.entry(module.clone()).or_default().insert(file);
                }
            }
        }
        uses
    }

    /// The file that contains an item, also if it is exported elsewhere.
    fn file_of(&self, mut path: String, exports: &BTreeMap<String, String>) -> String {
        // An item that is exported under the name of its own module refers to itself.
        for _ in 0..8 {
            let mut name = path.as_str();
            while !name.is_empty() && !exports.contains_key(name) {
                name = parent(name);
            }
            let Some(target) = exports.get(name) else {
                break;
            };
            path = format!("{target}{}", &path[name.len()..]);
        }
        while !self.modules.contains(&path) {
            path = parent(&path).to_owned();
        }
        path
    }
}

/// Returns the modules of the largest circle.
fn largest_circle(uses: &Uses) -> BTreeSet<String> {
    let reached = uses
        .keys()
        .map(|module| (module.as_str(), reachable(uses, module)));
    let reached: BTreeMap<&str, BTreeSet<&str>> = reached.collect();
    let circles = reached.iter().map(|(module, files)| {
        let mut circle = files.clone();
        circle.retain(|file| reached.get(file).is_some_and(|back| back.contains(module)));
        circle
    });
    let largest = circles.max_by_key(BTreeSet::len).unwrap_or_default();
    largest.into_iter().map(str::to_owned).collect()
}

/// Returns all files that a file uses, directly or indirectly.
fn reachable<'a>(uses: &'a Uses, from: &'a str) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut next = vec![from];
    while let Some(file) = next.pop() {
        let files = uses.get(file).into_iter().flatten();
        let files = files.map(String::as_str);
        next.extend(files.filter(|file| reached.insert(*file)));
    }
    reached
}

fn join(module: &str, name: &str) -> String {
    match module {
        "" => name.to_owned(),
        module => format!("{module}::{name}"),
    }
}

fn parent(module: &str) -> &str {
    module.rsplit_once("::").map_or("", |(parent, _)| parent)
}

/// Flattens tokens to a list of words, punctuation and brackets, without literals.
fn flatten(tokens: TokenStream, words: &mut Vec<String>) {
    for token in tokens {
        match token {
            TokenTree::Group(group) => {
                let (open, close) = match group.delimiter() {
                    Delimiter::Parenthesis => ("(", ")"),
                    Delimiter::Bracket => ("[", "]"),
                    Delimiter::Brace | Delimiter::None => ("{", "}"),
                };
                words.push(open.to_owned());
                flatten(group.stream(), words);
                words.push(close.to_owned());
            }
            TokenTree::Literal(_) => {}
            word => words.push(word.to_string()),
        }
    }
}

/// Skips an item, a field or a match arm.
fn after_item<'a>(mut rest: &'a [&'a str]) -> &'a [&'a str] {
    let mut depth = 0;
    let mut is_item = false;
    while let [word, after @ ..] = rest {
        match *word {
            ")" | "]" | "}" if depth == 0 => return rest,
            "(" | "[" | "{" => depth += 1,
            ")" | "]" => depth -= 1,
            "}" => {
                depth -= 1;
                if depth == 0 {
                    return after;
                }
            }
            ";" if depth == 0 => return after,
            "," if depth == 0 && !is_item => return after,
            "fn" | "impl" | "struct" | "enum" | "trait" | "type" => is_item = true,
            _ => {}
        }
        rest = after;
    }
    rest
}

/// Collects the paths of a `use` or of a part of it. Returns the rest.
fn imports<'a>(
    mut rest: &'a [&'a str],
    prefix: &[&'a str],
    paths: &mut Vec<String>,
) -> &'a [&'a str] {
    let mut path = prefix.to_vec();
    while let [word, after @ ..] = rest {
        rest = match *word {
            "{" => {
                rest = after;
                while rest.first().is_some_and(|word| *word != "}") {
                    rest = imports(rest, &path, paths);
                }
                // This path was only the prefix of the others.
                path.clear();
                rest.get(1..).unwrap_or_default()
            }
            "," | ";" | "}" => {
                if !path.is_empty() {
                    paths.push(path.join("::"));
                }
                return if *word == "}" { rest } else { after };
            }
            "as" => after.get(1..).unwrap_or_default(),
            ":" => after,
            "self" if !path.is_empty() => after,
            word => {
                path.push(word);
                after
            }
        };
    }
    rest
}
