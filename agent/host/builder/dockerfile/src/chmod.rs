//! The value of `--chmod`: octal, or symbolic as in chmod(1).

use std::str::FromStr;

use serde::Serialize;

/// A mode that can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid mode; use one such as 0644 or u=rwX,go=rX")]
pub struct ChmodError {
    /// The mode as it was written.
    pub text: String,
}

/// A change of permissions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Chmod {
    /// An octal mode that sets all twelve bits, such as `0644`.
    Octal(u32),
    /// Changes such as `u=rwX,go=rX`.
    Symbolic(Vec<Change>),
}

/// One operator of a symbolic mode, with the letters before and after it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    /// The bits of the classes that it applies to.
    mask: u32,
    operator: char,
    permissions: String,
}

const OPERATORS: [char; 3] = ['+', '-', '='];

impl Chmod {
    /// The new permissions of a file that has `mode`.
    pub fn apply(&self, mode: u32, is_directory: bool) -> u32 {
        match self {
            Chmod::Octal(mode) => *mode,
            Chmod::Symbolic(changes) => changes.iter().fold(mode & 0o7777, |mode, change| {
                change.apply(mode, is_directory)
            }),
        }
    }
}

impl Change {
    fn apply(&self, mode: u32, is_directory: bool) -> u32 {
        let bits_of = |letter| match letter {
            'r' => 0o444,
            'w' => 0o222,
            'x' => 0o111,
            'X' if is_directory || mode & 0o111 != 0 => 0o111,
            's' => 0o6000,
            't' => 0o1000,
            'u' => (mode >> 6 & 7) * 0o111,
            'g' => (mode >> 3 & 7) * 0o111,
            'o' => (mode & 7) * 0o111,
            _ => 0,
        };
        let letters = self.permissions.chars();
        let bits = letters.fold(0, |bits, letter| bits | bits_of(letter)) & self.mask;
        match self.operator {
            '+' => mode | bits,
            '-' => mode & !bits,
            _ => mode & !self.mask | bits,
        }
    }
}

impl FromStr for Chmod {
    type Err = ChmodError;

    fn from_str(text: &str) -> Result<Chmod, ChmodError> {
        let chmod = if text.starts_with(|letter: char| letter.is_ascii_digit()) {
            octal(text).map(Chmod::Octal)
        } else {
            symbolic(text).map(Chmod::Symbolic)
        };
        chmod.ok_or_else(|| ChmodError {
            text: text.to_owned(),
        })
    }
}

pub(crate) fn octal(text: &str) -> Option<u32> {
    let mode = u32::from_str_radix(text, 8).ok();
    mode.filter(|mode| *mode <= 0o7777)
}

fn symbolic(text: &str) -> Option<Vec<Change>> {
    let mut changes = Vec::new();
    for clause in text.split(',') {
        let (classes, rest) = clause.split_at(clause.find(OPERATORS)?);
        let mut mask = if classes.is_empty() { 0o7777 } else { 0 };
        for class in classes.chars() {
            mask |= match class {
                'u' => 0o4700,
                'g' => 0o2070,
                'o' => 0o1007,
                'a' => 0o7777,
                _ => return None,
            };
        }
        for letter in rest.chars() {
            match letter {
                _ if OPERATORS.contains(&letter) => changes.push(Change {
                    mask,
                    operator: letter,
                    permissions: String::new(),
                }),
                _ if "rwxXstugo".contains(letter) => changes.last_mut()?.permissions.push(letter),
                _ => return None,
            }
        }
    }
    Some(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_change_as_with_chmod() {
        for (text, before, is_directory, after) in [
            ("640", 0o755, true, 0o640),
            ("u=rwX,go=rX", 0o600, false, 0o644),
            ("u=rwX,go=rX", 0o700, false, 0o755),
            ("u=rwX,go=rX", 0o600, true, 0o755),
            ("+x", 0o644, false, 0o755),
            ("g=u,o-r+t,u+s", 0o744, false, 0o5770),
        ] {
            let chmod: Chmod = text.parse().unwrap();
            assert_eq!(chmod.apply(before, is_directory), after, "{text}");
        }
        for text in ["", "888", "17777", "rw", "z+x", "u+q"] {
            assert!(text.parse::<Chmod>().is_err(), "{text}");
        }
    }
}
