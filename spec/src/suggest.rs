//! Suggestions for misspelled words.

/// `; did you mean ...?` if one of the words is similar, or else an empty string.
pub fn did_you_mean<'a>(written: &str, words: impl IntoIterator<Item = &'a str>) -> String {
    nearest(written, words).map_or_else(String::new, |word| format!("; did you mean `{word}`?"))
}

/// The word that is most similar to what was written, if one is similar enough.
pub fn nearest<'a>(written: &str, words: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let limit = (written.chars().count() / 3).clamp(1, 3);
    let distances = words
        .into_iter()
        .map(|word| (distance(written, word), word));
    let nearest = distances.filter(|(distance, _)| *distance <= limit).min();
    nearest.map(|(_, word)| word)
}

/// How far apart two words are. Case and `-` for `_` are one mistake at most, and so is an end too
/// many or missing.
fn distance(a: &str, b: &str) -> usize {
    let plain = |text: &str| text.to_lowercase().replace('-', "_");
    if plain(a) == plain(b) {
        return usize::from(a != b);
    }
    let first = a.chars().count();
    let second = b.chars().count();
    if first.abs_diff(second) > 3 {
        return usize::MAX;
    }
    if first.min(second) >= 3 && (a.starts_with(b) || b.starts_with(a)) {
        return 1;
    }
    strsim::osa_distance(a, b)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(written: &str, meant: Option<&str>) {
        let words = [
            "image",
            "once",
            "volumes",
            "depends_on",
            "env_file",
            "ports",
            "expose",
        ];
        let expected = meant.map(|word| format!("; did you mean `{word}`?"));
        assert_eq!(did_you_mean(written, words), expected.unwrap_or_default());
    }

    #[test]
    fn near_words_are_meant() {
        check("imge", Some("image"));
        check("volume", Some("volumes"));
        check("depends-on", Some("depends_on"));
        check("dependsOn", Some("depends_on"));
        check("Ports", Some("ports"));
        check("prots", Some("ports"));
        check("exposed", Some("expose"));
        check("env", None);
        check("vol", None);
        check("port", Some("ports"));
        check("gone", None);
        check("replicas", None);
        check("x", None);
    }
}
