//! The intended differences. They are read from the page that documents them.

use std::sync::LazyLock;

static PAGE: LazyLock<String> = LazyLock::new(|| {
    let path = ::tests::images::repository().join("docs/reference/compose-differences.md");
    std::fs::read_to_string(path).expect("the table of differences")
});

/// The first cell of the row that has a pattern for this description of a difference.
pub(crate) fn find(difference: &str) -> Option<&'static str> {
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

#[cfg(test)]
mod tests {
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
                super::find(difference).is_some(),
                is_intended,
                "{difference}"
            );
        }
    }
}
