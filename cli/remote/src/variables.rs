//! Decides which variables are sent with a command. The others, such as the tokens of a CI job,
//! stay on the caller's machine.

use compose::BuildSecret;

use crate::build_secret;
use crate::wire::Recording;

/// Returns whether a command may use the value of a variable.
pub(crate) fn is_needed(name: &str, recording: &Recording) -> bool {
    let words = recording.words.iter();
    let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
    let is_in_option = |at: usize| {
        let next = words.get(at + 1).map_or("", |next| &**next);
        option_passes_on(name, &words[at], next)
    };
    let files = recording.files.iter();
    let mut texts = files
        .filter(|(path, _)| !recording.build_files.contains(*path))
        .flat_map(|(_, content)| content)
        .chain(recording.decrypted.values().flatten())
        .map(|content| String::from_utf8_lossy(content));

    name.starts_with("COMPOSE_")
        || matches!(name, "HOME" | "SOURCE_DATE_EPOCH")
        || (0..words.len()).any(is_in_option)
        || texts.any(|text| text.lines().any(|line| line_uses(name, line)))
}

/// Returns whether a word of the command line is an option that passes a variable on.
fn option_passes_on(name: &str, word: &str, next: &str) -> bool {
    if let Some(long) = word.strip_prefix("--") {
        return match long.split_once('=').unwrap_or((long, next)) {
            ("env" | "env-add" | "build-arg", value) => value == name,
            ("secret", value) => matches!(
                build_secret::secret(value, |id| id == name),
                Ok((_, BuildSecret::Variable(variable))) if variable == name
            ),
            _ => false,
        };
    }
    // Short options can be joined: `-ite NAME`, `-eNAME`.
    match word
        .strip_prefix('-')
        .and_then(|short| short.split_once('e'))
    {
        Some((_, "")) => next == name,
        Some((_, value)) => value.trim_start_matches('=') == name,
        None => false,
    }
}

/// Returns whether a line of a compose file or an env file substitutes a variable, or names it
/// without giving it a value.
fn line_uses(name: &str, line: &str) -> bool {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    line.match_indices(name).any(|(at, _)| {
        let before = &line[..at];
        let after = &line[at + name.len()..];
        if before.ends_with(is_letter) || after.starts_with(is_letter) {
            return false;
        }

        // Two dollar signs stand for a literal one.
        let signs = before.strip_suffix('{').unwrap_or(before).chars().rev();
        let dollars = signs.take_while(|sign| *sign == '$').count();
        if dollars > 0 {
            return dollars % 2 == 1;
        }

        let value = after.strip_prefix(':').unwrap_or_default().trim_start();
        let has_value = after.starts_with('=')
            || (value.starts_with(|first| is_letter(first) || "\"'/$".contains(first))
                && !value.to_lowercase().starts_with("null"));
        !has_value && !before.ends_with(['/', '=']) && !before.trim_start().starts_with('#')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_variables_that_are_named_are_sent() {
        for (words, file, is_sent) in [
            ("-e PW", "", true),
            ("-itePW", "", true),
            ("--env=PW", "", true),
            ("--build-arg PW", "", true),
            ("--secret id=PW", "", true),
            ("--secret=id=a,env=PW", "", true),
            ("--secret id=PW,src=file", "", false),
            ("-e PW_FILE=/x", "", false),
            ("-e PW=other -e A=PW", "", false),
            ("printenv PW", "", false),
            ("", "image: web:${PW:-1}", true),
            ("", "A=$PW", true),
            ("", "PW", true),
            ("", "environment: {PW: , A: b}", true),
            ("", "PW: null", true),
            ("", "environment: PW", true),
            ("", "PW: other", false),
            ("", "- PW=other", false),
            ("", "PW_FILE: /run/secrets/PW", false),
            ("", "command: echo $$PW", false),
            ("", "# needs no PW", false),
        ] {
            let recording = Recording {
                words: words.split(' ').map(Into::into).collect(),
                files: [("compose.yaml".into(), Ok(file.into()))].into(),
                ..Recording::default()
            };
            assert_eq!(is_needed("PW", &recording), is_sent, "{words}{file}");
        }
    }
}
