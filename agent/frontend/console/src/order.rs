//! The order of names in lists.

/// A sort key that compares numbers in a name by their values, as the docker command does: `web2`
/// comes before `web10`. Digits come before all other characters.
pub fn natural(name: &str) -> impl Ord + use<> {
    let parts = name
        .as_bytes()
        .chunk_by(|one, next| one.is_ascii_digit() && next.is_ascii_digit());
    parts
        .map(|part| {
            let zeros = part.iter().take_while(|byte| **byte == b'0').count();
            (
                !part[0].is_ascii_digit(),
                part.len() - zeros,
                part[zeros..].to_vec(),
                zeros,
            )
        })
        .collect::<Vec<_>>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_compared_by_value() {
        let names = [
            "0f", "3a53", "03a", "160c", "web", "web2", "web10", "web-1", "webs",
        ];
        assert!(names.is_sorted_by(|one, next| natural(one) < natural(next)));
    }
}
