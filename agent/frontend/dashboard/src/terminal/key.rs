//! The keys that the dashboard uses, as terminals send them. Pure.
//!
//! crossterm's own reader blocks until a sequence is complete, and doesn't return when the terminal
//! has been closed.

/// A key that was pressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Char(char),
    Enter,
    Tab,
    Backspace,
    Esc,
    /// Ctrl-C.
    Interrupt,
    Up,
    Down,
    Left,
    Right,
    Home,
    End,
    PageUp,
    PageDown,
}

/// The keys in what one read has returned. Unknown and incomplete sequences are left out.
pub(super) fn parse(input: &str) -> Vec<Key> {
    let mut keys = Vec::new();
    let mut characters = input.chars().peekable();
    while let Some(character) = characters.next() {
        keys.extend(match character {
            '\x1b'
                if characters
                    .next_if(|next| matches!(next, '[' | 'O'))
                    .is_some() =>
            {
                // Parameters, then the final byte (ECMA-48, 5.4).
                let parameters: String =
                    std::iter::from_fn(|| characters.next_if(|next| (' '..='?').contains(next)))
                        .collect();
                characters
                    .next_if(char::is_ascii_graphic)
                    .and_then(|last| sequence(&parameters, last))
            }
            '\x1b' => Some(Key::Esc),
            '\r' | '\n' => Some(Key::Enter),
            '\t' => Some(Key::Tab),
            '\x7f' | '\x08' => Some(Key::Backspace),
            '\x03' => Some(Key::Interrupt),
            other => (!other.is_control()).then_some(Key::Char(other)),
        });
    }
    keys
}

fn sequence(parameters: &str, last: char) -> Option<Key> {
    Some(match (parameters, last) {
        (_, 'A') => Key::Up,
        (_, 'B') => Key::Down,
        (_, 'C') => Key::Right,
        (_, 'D') => Key::Left,
        (_, 'H') | ("1" | "7", '~') => Key::Home,
        (_, 'F') | ("4" | "8", '~') => Key::End,
        ("5", '~') => Key::PageUp,
        ("6", '~') => Key::PageDown,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::Key::*;
    use super::parse;

    #[test]
    fn sequences_are_keys_or_nothing() {
        assert_eq!(
            parse("ü\x1b[A\x1bOB\x1b[1;5C\x1b[4~\r"),
            [Char('ü'), Up, Down, Right, End, Enter]
        );
        assert_eq!(parse("\x1b\x1b[15~q\x1b["), [Esc, Char('q')]);
        assert_eq!(parse("\x1b[1\x03"), [Interrupt]);
    }
}
