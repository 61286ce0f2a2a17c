//! Makes text from containers, nodes and builds safe to show. Pure.

/// The maximum number of characters of a line. Longer ones are cut.
pub const MAX_CHARS: usize = 2000;

/// Returns one line that shows `text` and can't control a terminal or reorder its neighbours.
/// Colours are removed, other control characters become symbols such as `␛`, and the line is cut
/// after 2,000 characters.
pub fn printable(text: &str) -> String {
    let mut line = String::new();
    let mut rest = text.trim_end_matches(['\n', '\r']);
    for _ in 0..MAX_CHARS {
        while let Some(after) = after_colour(rest) {
            rest = after;
        }
        let mut characters = rest.chars();
        let Some(character) = characters.next() else {
            return line;
        };
        rest = characters.as_str();
        line.push(match character {
            '\t' | '\n' => ' ',
            '\0'..='\x1f' => char::from_u32(0x2400 + u32::from(character)).unwrap_or(' '),
            // C1 controls, line separators, and the explicit formatting characters of Unicode's
            // bidirectional algorithm (UAX #9).
            '\x7f'..='\u{9f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                char::REPLACEMENT_CHARACTER
            }
            other => other,
        });
    }
    if !rest.is_empty() {
        line.push('…');
    }
    line
}

/// The text after an SGR sequence (ECMA-48, 8.3.117) at the start of `text`.
fn after_colour(text: &str) -> Option<&str> {
    let parameters = text.strip_prefix("\x1b[")?;
    parameters
        .trim_start_matches(|character: char| character.is_ascii_digit() || character == ';')
        .strip_prefix('m')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_controls_nothing() {
        for (text, expected) in [
            ("<b>plain</b> größer\r\n", "<b>plain</b> größer"),
            ("\x1b[1;31mred\x1b[0m\x1b[m", "red"),
            ("\x1b]0;title\x07\x1b[2J", "␛]0;title␇␛[2J"),
            ("a\tb\nc\rd\u{9b}e\u{202e}f", "a b c␍d\u{fffd}e\u{fffd}f"),
        ] {
            assert_eq!(printable(text), expected);
        }
        assert_eq!(printable(&"ü".repeat(1 << 20)), "ü".repeat(MAX_CHARS) + "…");
    }
}
