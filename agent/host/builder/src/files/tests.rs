//! The rules of `COPY`, on plain directories.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use dockerfile::Ignore;
use tempfile::TempDir;

use super::*;
use crate::error::Result;

/// Creates a tree from words: `directory/`, `link->target`, or a file whose content is its name.
fn tree(words: &str) -> TempDir {
    let root = TempDir::new().unwrap();
    for word in words.split_whitespace() {
        let (name, target) = word.split_once("->").unwrap_or((word, ""));
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        match target {
            "" if name.ends_with('/') => fs::create_dir_all(path),
            "" => fs::write(path, name),
            target => symlink(target, path),
        }
        .unwrap();
    }
    root
}

/// The reverse of [`tree`]: empty directories, links, and files as `name=content`.
fn words(root: &Path, below: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for name in sys::files::names(&root.join(below)).unwrap() {
        let name = below.join(name);
        let path = root.join(&name);
        let shown = name.display();
        if let Ok(target) = fs::read_link(&path) {
            found.push(format!("{shown}->{}", target.display()));
        } else if !path.is_dir() {
            found.push(format!("{shown}={}", fs::read_to_string(path).unwrap()));
        } else if path.read_dir().unwrap().next().is_none() {
            found.push(format!("{shown}/"));
        } else {
            found.extend(words(root, &name));
        }
    }
    found
}

/// Carries out `[--FLAG=VALUE...] SOURCE DESTINATION`. `--ignore` is a line of `.dockerignore`.
fn copy(context: &Path, image: &Path, line: &str) -> Result<()> {
    let arguments: Vec<&str> = line.split(' ').collect();
    let flag = |name: &'static str| {
        arguments
            .iter()
            .filter_map(move |word| word.strip_prefix(name))
    };
    let [.., path, destination] = arguments[..] else {
        panic!("{line}")
    };
    let mut source = Tree::of_directory(context)?;
    source.ignore = Ignore::new(flag("--ignore=")).unwrap();
    let exclude: Vec<String> = flag("--exclude=").map(str::to_owned).collect();
    let chmod = flag("--chmod=").next().map(|mode| mode.parse().unwrap());
    let query = Query {
        path,
        wildcards: true,
        exclude: &exclude,
        parents: arguments.contains(&"--parents"),
    };
    let own = image.metadata().unwrap();
    let writer = Writer {
        target: &Tree::of_directory(image)?,
        owner: Some((own.uid(), own.gid())),
        chmod: chmod.as_ref(),
        check: &|| Ok(()),
    };
    for selected in select(&source, query)? {
        writer.copy(&source, &selected, destination, destination.ends_with('/'))?;
    }
    Ok(())
}

#[test]
fn files_arrive_where_docker_puts_them() {
    let nested = "a.txt d/a.txt d/b d/e/a.txt";
    for (context, image, line, expected) in [
        ("f", "", "f /a/b", "a/b=f"),
        ("f", "o/", "f /o", "o/f=f"),
        ("f", "lnk->/real real/", "f /lnk/", "lnk->/real real/f=f"),
        // A link that is named is followed, inside the context; one in a directory stays a link.
        ("d/t l->/d/t", "", "l /o/", "o/l=d/t"),
        ("d/t l->../../d/t", "", "l* /o/", "o/l=d/t"),
        ("d/l->/etc/passwd", "", "d /o/", "o/l->/etc/passwd"),
        // A link in the image is followed if it is the destination, and replaced if it is below it.
        (
            "f",
            "o/f->/real/t real/t",
            "f /o/f",
            "o/f->/real/t real/t=f",
        ),
        (
            "d/f",
            "o/f->/real/t real/t",
            "d /o/",
            "o/f=d/f real/t=real/t",
        ),
        ("f", "up->../../..", "f /up/x/", "up->../../.. x/f=f"),
        ("f", "", "nothing* /o/", ""),
        (nested, "", "**/a.txt /", "a.txt=d/a.txt"),
        (
            nested,
            "",
            "--parents **/a.txt /",
            "a.txt=a.txt d/a.txt=d/a.txt d/e/a.txt=d/e/a.txt",
        ),
        // It matches the link, and the file behind it.
        (
            "d/l->/real real/f",
            "",
            "--parents **/*/* /",
            "d/l/f=real/f real/f=real/f",
        ),
        (nested, "", "--parents d/./e /o", "o/e/a.txt=d/e/a.txt"),
        (nested, "", "--exclude=*.txt d /", "b=d/b e/a.txt=d/e/a.txt"),
        (nested, "", "--exclude=*.txt d/* /", "b=d/b"),
        (nested, "", "--ignore=d/** . /", "a.txt=a.txt d/"),
        (
            "d/b d/e/a.txt x/b",
            "",
            "--ignore=* --ignore=!**/a.txt . /",
            "d/e/a.txt=d/e/a.txt",
        ),
    ] {
        let context = tree(context);
        let image = tree(image);
        copy(context.path(), image.path(), line).unwrap();
        assert_eq!(
            words(image.path(), Path::new("")).join(" "),
            expected,
            "{line}"
        );
    }
}

#[test]
fn a_failed_copy_is_explained() {
    for (context, image, line, expected) in [
        ("f", "", "g /", "the build context has no file g"),
        (
            "l->/etc/passwd",
            "",
            "l /",
            "the build context has no file l",
        ),
        ("f", "", "../../etc/passwd /", "outside the build context"),
        ("f", "", "--ignore=f f /", "add the line !f"),
        (
            "key l->key",
            "",
            "--ignore=key l /",
            "excluded by .dockerignore",
        ),
        ("l->l", "", "l /", "can't look up l"),
        (
            "d/l/f",
            "o/l->/real real/",
            "d /o/",
            "can't create the directory /o/l",
        ),
        ("d/k", "o/k/", "d /o/", "can't replace the directory /o/k"),
    ] {
        let error = copy(tree(context).path(), tree(image).path(), line).unwrap_err();
        assert!(error.to_string().contains(expected), "{line}: {error}");
    }
}

#[test]
fn modes_times_and_hard_links_are_kept() {
    let long = "n".repeat(255);
    let context = tree(&format!("d/k/f d/{long}"));
    let image = tree("o/k/");
    let set_mode = |path: PathBuf, mode| fs::set_permissions(path, PermissionsExt::from_mode(mode));
    let source = context.path().join("d");
    fs::hard_link(source.join("k/f"), source.join("g")).unwrap();
    UnixListener::bind(source.join("socket")).unwrap();
    set_mode(source.clone(), 0o700).unwrap();
    set_mode(source.join("k"), 0o750).unwrap();
    set_mode(image.path().join("o"), 0o751).unwrap();
    let old = SystemTime::UNIX_EPOCH + Duration::from_secs(1000);
    File::open(source.join("k"))
        .unwrap()
        .set_modified(old)
        .unwrap();

    copy(context.path(), image.path(), "d /o/").unwrap();
    copy(context.path(), image.path(), "--chmod=0710 d /n1/n2/").unwrap();
    let stat = |path: &str| image.path().join(path).metadata().unwrap();
    let modes = ["o", "o/k", "n1", "n1/n2/k", "n1/n2/g"].map(|path| stat(path).mode() & 0o7777);
    assert_eq!(modes, [0o751, 0o750, 0o710, 0o710, 0o710]);
    assert_eq!(stat("o/k").mtime(), 1000);
    assert_eq!(stat("o/g").ino(), stat("o/k/f").ino());
    assert!(stat(&format!("o/{long}")).is_file());
    assert!(!image.path().join("o/socket").exists());
}

#[test]
fn checksums_depend_on_content_and_modes_but_not_on_times() {
    let context = tree("d/f ignored");
    let kept = tree("");
    let file = context.path().join("d/f");
    let checksum = || {
        let mut tree = Tree::of_directory(context.path()).unwrap();
        tree.ignore = Ignore::parse("ignored").unwrap();
        let checksums = Checksums::load(kept.path().join("checksums"));
        let selected = select(&tree, Query::default()).unwrap();
        let checksum = checksums.of(&tree, &selected, || Ok(())).unwrap();
        checksums.save().unwrap();
        checksum
    };
    let set_time = || {
        File::open(&file)
            .unwrap()
            .set_modified(SystemTime::UNIX_EPOCH)
            .unwrap()
    };
    let first = checksum();
    set_time();
    fs::write(context.path().join("ignored"), "changed").unwrap();
    assert_eq!(checksum(), first);

    // The same size and the same time.
    fs::write(&file, "d/g").unwrap();
    set_time();
    let second = checksum();
    assert_ne!(second, first);
    fs::set_permissions(&file, PermissionsExt::from_mode(0o700)).unwrap();
    assert_ne!(checksum(), second);
}

#[test]
fn many_directories_are_selected_in_the_order_of_their_names() {
    let files = (10..90).map(|number| format!("{number}/a/kept {number}/b.log {number}x"));
    let source = tree(&files.collect::<Vec<_>>().join(" "));
    let query = Query {
        path: ".",
        exclude: &["**/*.log".to_owned()],
        ..Query::default()
    };
    let selected = select(&Tree::of_directory(source.path()).unwrap(), query).unwrap();
    let names = selected[0].entries().iter().map(|entry| entry.name.clone());
    let expected = (10..90).flat_map(|number| {
        ["", "/a", "/a/kept", "x"].map(|rest| PathBuf::from(format!("{number}{rest}")))
    });
    assert_eq!(names.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
}
