use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use proptest::prelude::*;
use tempfile::{TempDir, tempdir};

use crate::blocks::WINDOW;
use crate::source::SETTLE_SECONDS;
use crate::*;

/// Describes all that must be equal in two trees, without using the code under test.
fn describe(top: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    let mut pending = vec![top.to_owned()];
    while let Some(path) = pending.pop() {
        let status = path.symlink_metadata().unwrap();
        let content = if status.is_dir() {
            pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            String::new()
        } else if status.is_file() {
            format!(
                "{} {}",
                blake3::hash(&fs::read(&path).unwrap()),
                status.nlink()
            )
        } else {
            format!("{:?}", path.read_link().unwrap())
        };
        let rest = (
            status.mode(),
            status.modified().unwrap(),
            sys::attributes::all(&path).unwrap(),
        );
        found.insert(
            path.strip_prefix(top).unwrap().to_owned(),
            format!("{content} {rest:?}"),
        );
    }
    found
}

fn encode(source: &Path, index: &mut Option<Index>) -> Vec<u8> {
    let mut bytes = Vec::new();
    *index = Some(
        compare(
            source,
            index.take(),
            source,
            Pass::Early,
            &mut Encoder(&mut bytes),
        )
        .unwrap(),
    );
    bytes
}

fn apply(mut bytes: &[u8], copy: &Path) -> io::Result<()> {
    decode(&mut bytes, &mut Writer::new(copy)?)
}

fn open(path: &Path) -> io::Result<File> {
    File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
}

fn earlier_copy(path: &Path, mirror: &Mirror) -> EarlierCopy {
    let mut stored = Vec::new();
    mirror.index().unwrap().send(&mut stored).unwrap();
    EarlierCopy {
        top: File::open(path).unwrap(),
        index: Index::receive(&mut &*stored, path).unwrap(),
        is_from_this_boot: true,
    }
}

type Edit = (u8, usize, usize, u64, usize);

fn edit(top: &Path, (kind, one, other, offset, length): Edit) -> io::Result<()> {
    let names = ["a", "b", "c", "a/a", "a/b", "b/a", "a/a/a"];
    let one = top.join(names[one]);
    let other = top.join(names[other]);
    match kind {
        0..=2 => open(&one)?.write_all_at(&vec![kind; length], offset),
        3 => open(&one)?.set_len(offset),
        4 | 5 => fs::create_dir_all(one),
        6 => sys::files::remove_tree(&one),
        7 => fs::rename(one, other),
        8 => fs::hard_link(one, other),
        9 => symlink(format!("/nowhere/{length}"), one),
        10 => fs::set_permissions(one, Permissions::from_mode(0o700 | length as u32 & 0o7077)),
        11 => sys::attributes::set(&one, c"user.test", &length.to_le_bytes()),
        _ => Ok(rustix::fs::lremovexattr(one, c"user.test")?),
    }
}

fn edits() -> impl Strategy<Value = Vec<Edit>> {
    let one = (
        0..13_u8,
        0..7_usize,
        0..7_usize,
        0..3 * WINDOW as u64,
        0..2 * WINDOW,
    );
    prop::collection::vec(one, 0..16)
}

proptest! {
    #[test]
    fn a_copy_follows_any_edits_even_if_updates_are_interrupted(
        rounds in prop::collection::vec((edits(), any::<prop::sample::Index>()), 1..6),
    ) {
        let (source, copy, mut index) = (tempdir()?, tempdir()?, None);
        let (source, copy) = (source.path(), copy.path());
        for (edits, cut) in rounds {
            // Many edits are impossible, such as a write to a directory.
            for change in edits.into_iter() { drop(edit(source, change)); }
            let update = encode(source, &mut index);
            prop_assert!(apply(&update[..cut.index(update.len())], copy).is_err());
            apply(&update, copy)?;
            prop_assert_eq!(describe(copy), describe(source));
            let found = scan(copy, copy)?;
            prop_assert_eq!(found.checksum(), index.as_ref().unwrap().checksum());
        }
    }

    #[test]
    fn copies_that_share_files_never_change_each_other(
        rounds in prop::collection::vec((edits(), edits()), 2..5),
    ) {
        let source = tempdir()?;
        let source = source.path();
        let mut copies: Vec<(TempDir, Mirror)> = Vec::new();
        let mut expected = Vec::new();
        for (before, between_passes) in rounds {
            let directory = tempdir()?;
            let mut mirror = Mirror::new(directory.path().into());
            if let Some((directory, earlier)) = copies.last() {
                mirror.share(earlier_copy(directory.path(), earlier))?;
            }
            for (edits, pass) in [(before, Pass::Early), (between_passes, Pass::Last)] {
                for change in edits.into_iter() { drop(edit(source, change)); }
                mirror.update(source, pass)?;
            }
            copies.push((directory, mirror));
            expected.push(describe(source));
        }

        // A copy only has the right numbers of links when it is alone, so each is copied again.
        for ((directory, mirror), expected) in copies.iter().zip(expected) {
            let alone = tempdir()?;
            Mirror::new(alone.path().into()).update(directory.path(), Pass::Last)?;
            prop_assert_eq!(describe(alone.path()), expected);
            let found = scan(directory.path(), source)?;
            prop_assert_eq!(found.checksum(), mirror.checksum());
        }
    }

    #[test]
    fn a_mirror_repairs_whatever_its_directory_contains(ours in edits(), theirs in edits()) {
        let (source, copy) = (tempdir()?, tempdir()?);
        for change in ours.into_iter() { drop(edit(source.path(), change)); }
        for change in theirs.into_iter() { drop(edit(copy.path(), change)); }
        Mirror::new(copy.path().into()).update(source.path(), Pass::Last)?;
        prop_assert_eq!(describe(copy.path()), describe(source.path()));
    }
}

#[test]
fn only_changed_blocks_are_sent_even_if_size_and_time_stay_the_same() {
    let source = tempdir().unwrap();
    let mut index = None;
    let file = open(&source.path().join("table")).unwrap();
    file.write_all_at(&vec![1; 20 << 20], 0).unwrap();
    std::thread::sleep(Duration::from_millis(SETTLE_SECONDS as u64 * 1100));
    encode(source.path(), &mut index);
    assert!(encode(source.path(), &mut index).len() < 32);

    let modified = file.metadata().unwrap().modified().unwrap();
    (0..10).for_each(|number| file.write_all_at(b"x", number * 2_000_003).unwrap());
    file.set_modified(modified).unwrap();
    assert_eq!(encode(source.path(), &mut index).len() / BLOCK, 10);
}

#[test]
fn holes_are_neither_read_nor_written() {
    let source = tempdir().unwrap();
    let copy = tempdir().unwrap();
    open(&source.path().join("disk"))
        .unwrap()
        .write_all_at(b"end", 1 << 40)
        .unwrap();
    apply(&encode(source.path(), &mut None), copy.path()).unwrap();
    let status = copy.path().join("disk").metadata().unwrap();
    assert_eq!(status.len(), (1 << 40) + 3);
    assert!(status.blocks() < 1000);
}

#[test]
fn no_change_reaches_outside_of_the_copy() {
    let outside = tempdir().unwrap();
    let copy = outside.path().join("copy");
    fs::create_dir(&copy).unwrap();
    fs::write(outside.path().join("file"), "kept").unwrap();
    symlink("..", copy.join("up")).unwrap();
    symlink("../file", copy.join("link")).unwrap();
    let before = describe(outside.path());
    let link = |path: [&std::ffi::CStr; 2]| {
        Change::Create(
            c"new".into(),
            Special::HardLink(path.map(Into::into).into()),
            Attributes::default(),
        )
    };
    for change in [
        Change::Enter(c"..".into()),
        Change::Enter(c"up".into()),
        Change::Open(c"link".into(), 0),
        Change::Open(c"../file".into(), 0),
        Change::Remove(c"up/file".into()),
        link([c"up", c"file"]),
        link([c"..", c"file"]),
    ] {
        assert!(
            Writer::new(&copy).unwrap().apply(&change).is_err(),
            "{change:?}"
        );
    }
    assert_eq!(describe(outside.path()), before);
}
