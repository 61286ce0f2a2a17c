//! The users of basic authentication, in the format of htpasswd(1).

use std::collections::BTreeMap;

/// The number of a line that is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {0} is not USER:HASH with a bcrypt hash of cost 4 to 14; use `htpasswd -nB USER`")]
pub struct UsersError(usize);

/// The bcrypt hash of each user. There must be at least one.
pub fn users(text: &str) -> Result<BTreeMap<String, String>, UsersError> {
    let is_bcrypt = |hash: &str| match hash.split('$').collect::<Vec<_>>()[..] {
        ["", "2a" | "2b" | "2y", cost, rest] => {
            matches!(cost.parse(), Ok(4..=14_u8)) && rest.len() == 53
        }
        _ => false,
    };
    let mut users = BTreeMap::new();
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        match line.split_once(':') {
            _ if line.is_empty() || line.starts_with('#') => {}
            Some((user, hash)) if is_bcrypt(hash) => {
                drop(users.insert(user.to_owned(), hash.to_owned()))
            }
            _ => return Err(UsersError(number)),
        }
    }
    if users.is_empty() {
        Err(UsersError(1))
    } else {
        Ok(users)
    }
}
