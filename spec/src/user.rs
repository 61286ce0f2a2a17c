//! The user of a process.

use std::str::FromStr;

use crate::ParseError;

/// The largest ID that every kernel interface takes.
pub const MAX_ID: u32 = i32::MAX as u32;

/// Returns the ID that a user or a group is given by, or `None` if it is given by name. A number is
/// never a name, because the author of an image could give that name to root.
///
/// # Errors
/// It is a number with a sign, or one above [`MAX_ID`].
pub fn numeric_id(text: &str) -> Result<Option<u32>, ParseError> {
    let digits = text.trim().trim_start_matches(['+', '-']);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Ok(None);
    }
    match text.parse() {
        Ok(id) if digits == text && id <= MAX_ID => Ok(Some(id)),
        _ => {
            let why = format!("it must be from 0 to {MAX_ID}, without a sign");
            Err(ParseError::new("user or group ID", text, why, "1000"))
        }
    }
}

/// `USER[:GROUP]`, names or numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// `0` if the text names none.
    pub name: String,
    /// `None` is that of the user.
    pub group: Option<String>,
}

impl FromStr for User {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (name, group) = text.split_once(':').unwrap_or((text, ""));
        if group.contains(':') || text.contains(char::is_whitespace) {
            let why = "it is not USER or USER:GROUP";
            return Err(ParseError::new("user", text, why, "www-data or 1000:1000"));
        }
        numeric_id(name)?;
        numeric_id(group)?;

        let given = |part: &str| (!part.is_empty()).then(|| part.to_owned());
        Ok(User {
            name: given(name).unwrap_or_else(|| "0".to_owned()),
            group: given(group),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::User;

    #[test]
    fn users_are_read() {
        fn check(text: &str, expected: Option<(&str, Option<&str>)>) {
            let read = text.parse::<User>().ok();
            let read = read
                .as_ref()
                .map(|user| (user.name.as_str(), user.group.as_deref()));
            assert_eq!(read, expected, "{text:?}");
        }
        check("", Some(("0", None)));
        check("web", Some(("web", None)));
        check("web:", Some(("web", None)));
        check(":log", Some(("0", Some("log"))));
        check("1000:1000", Some(("1000", Some("1000"))));
        check("a:b:c", None);
        check("a b", None);
        check("+1", None);
        check("1:4294967296", None);
    }
}
