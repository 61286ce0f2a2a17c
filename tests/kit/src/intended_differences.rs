//! The intended differences. They are read from the page that documents them.

use std::sync::LazyLock;

static PAGE: LazyLock<String> = LazyLock::new(|| {
    let path = crate::images::repository().join("docs/reference/compose-differences.md");
    std::fs::read_to_string(path).expect("the table of differences")
});

/// The first cell of the row that has a pattern for this description of a difference.
pub fn find(difference: &str) -> Option<&'static str> {
    let mut rows = PAGE.lines().filter_map(|line| line.strip_prefix("| "));
    let row = rows.find(|row| {
        let comments = row
            .split("<!-- ")
            .filter_map(|rest| rest.split_once(" -->"));
        comments
            .map(|(pattern, _)| pattern)
            .any(|pattern| matches(pattern, difference))
    })?;
    row.split(" | ").next()
}

/// Whether the text contains the pattern, in which `*` stands for anything.
fn matches(pattern: &str, text: &str) -> bool {
    let rest = (pattern.split('*')).try_fold(text, |rest, piece| Some(rest.split_once(piece)?.1));
    rest.is_some()
}
