//! What single values mean in YAML.

use spec::mode::file_mode;

/// A file mode: octal with a 0 before it or in quotes, as YAML 1.1 and Docker read it, else
/// decimal.
pub(crate) fn mode(text: &str, plain: bool) -> Result<u32, String> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    if plain && digits && !text.starts_with('0') {
        let mode = text.parse().ok().filter(|mode| *mode <= 0o7777);
        return mode
            .ok_or_else(|| format!("`{text}` is not a file mode; write it in octal, like 0440"));
    }
    file_mode(text).map_err(String::from)
}

/// `true`, and what Docker takes for it.
pub(crate) fn boolean(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "y" | "1" => Ok(true),
        "false" | "no" | "off" | "n" | "0" => Ok(false),
        _ => Err(format!("`{text}` is neither true nor false")),
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use super::*;

    fn check<T: PartialEq + Debug>(
        read: impl Fn(&str) -> Result<T, String>,
        table: Vec<(&str, Option<T>)>,
    ) {
        for (text, expected) in table {
            assert_eq!(read(text).ok(), expected, "{text}");
        }
    }

    #[test]
    fn modes_are_octal_where_docker_reads_them_so() {
        check(
            |text| mode(text, true),
            vec![
                ("0440", Some(0o440)),
                ("0o440", Some(0o440)),
                ("288", Some(0o440)),
                ("440", Some(440)),
                ("0", Some(0)),
                ("0999", None),
                ("99999", None),
                ("rw", None),
            ],
        );
        check(
            |text| mode(text, false),
            vec![
                ("0440", Some(0o440)),
                ("440", Some(0o440)),
                ("288", None),
                ("+440", None),
            ],
        );
    }

    #[test]
    fn truths() {
        check(
            boolean,
            vec![("true", Some(true)), ("No", Some(false)), ("maybe", None)],
        );
    }
}
