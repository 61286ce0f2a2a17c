use super::*;

/// Reads words such as `directory/`, `file=content`, `program*content` and `link>target`.
fn files(text: &str) -> Files {
    let entry = |word: &str| {
        let (path, rest) = word.split_at(word.rfind(['/', '=', '*', '>']).unwrap());
        let file = |mode| Entry::File {
            checksum: rest[1..].to_owned(),
            mode,
        };
        let entry = match &rest[..1] {
            "/" => Entry::Directory,
            "=" => file(0o644),
            "*" => file(0o755),
            _ => Entry::Link(rest[1..].into()),
        };
        (path.into(), entry)
    };
    text.split_whitespace().chain(["/"]).map(entry).collect()
}

#[test]
fn each_side_keeps_its_changes_unless_both_have_changed() {
    for (sent, wanted, found, expected) in [
        ("", "a=1", "", "+a"),
        ("", "", "a=1", ""),
        ("", "a=1", "a=1", "~a"),
        ("", "a=1", "a=2", "!a"),
        ("a=1", "a=2", "a=1", "+a"),
        ("a=1", "a=1", "a=2", ""),
        ("a=1", "a=2", "a=2", "~a"),
        ("a=1 b=1", "a=2 b=2", "a=3 b=1", "+b !a"),
        // Deletions.
        ("a=1", "", "a=1", "-a"),
        ("a=1", "a=1", "", ""),
        ("a=1", "", "", ""),
        ("a=1", "", "a=2", "!a"),
        ("a=1", "a=2", "", "!a"),
        ("d/ d/a=1", "", "d/ d/a=1", "-d/a -d"),
        ("d/ d/a=1", "", "d/ d/a=1 d/rows=1", "-d/a"),
        ("d/ d/a=1", "d/ d/a=1 d/b=1", "", "+d +d/b"),
        // Permissions.
        ("a=1", "a*1", "a=1", "~a"),
        ("a=1", "a*1", "a=2", "~a"),
        ("a=1", "a*1", "a>b", ""),
        ("a=1", "a=2", "a*1", "+a"),
        // Other kinds of entries.
        ("a=1", "a/ a/b=1", "a=1", "-a +a +a/b"),
        ("a=1", "a/ a/b=1", "a=2", "!a !a/b"),
        ("a/ a/b=1", "a=1", "a/ a/b=1 a.b=1", "-a/b -a +a"),
        ("a/", "a=1", "a/ a/rows=1", "!a"),
        ("a>b", "a>c", "a>b", "+a"),
        ("a=1", "a=2", "a>passwd", "!a"),
        ("d/", "d/ d/a=1", "d>etc", "!d/a"),
        ("d/ d/a=1", "d/", "d>etc", ""),
    ] {
        let sides = MergeInputs {
            sent: &files(sent),
            wanted: &files(wanted),
            found: &files(found),
        };
        let plan = sides.plan();
        let mut words = Vec::new();
        for (sign, paths) in
            "-+~!"
                .chars()
                .zip([plan.removed, plan.written, plan.adjusted, plan.conflicts])
        {
            words.extend(paths.iter().map(|path| format!("{sign}{}", path.display())));
        }
        assert_eq!(words.join(" "), expected, "{sent} | {wanted} | {found}");
    }
}

#[test]
fn a_missing_folder_of_data_is_not_a_deletion() {
    let sent = files("old=1 conf/ conf/a=1 var/ var/data/ var/data/rows=1");
    let mut wanted = files("conf/");
    spare(
        &mut wanted,
        &sent,
        &["conf", "var/data", "new"].map(PathBuf::from),
    );
    assert_eq!(wanted, files("conf/ var/ var/data/ var/data/rows=1"));
}
