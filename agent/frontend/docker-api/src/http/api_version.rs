//! The version of the API that a client asks for. Pure.

use std::fmt;

use crate::error::{ApiError, Result};

/// A version of the API: `ApiVersion(44)` is 1.44.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ApiVersion(pub(crate) u32);

impl ApiVersion {
    pub(crate) const OLDEST: ApiVersion = ApiVersion(24);
    /// 1.52 removed fields that many programs read, such as `NetworkSettings.IPAddress`. Clients
    /// use the newest version that is offered.
    pub(crate) const NEWEST: ApiVersion = ApiVersion(51);

    /// Splits `/v1.44/info` into the version and `/info`. A path without a version means the
    /// newest.
    pub(super) fn split(path: &str) -> Result<(ApiVersion, &str)> {
        let Some(((major, minor), rest)) = prefix(path) else {
            return Ok((ApiVersion::NEWEST, path));
        };
        // Some clients read the supported version from these messages.
        if (major, minor) < (1, ApiVersion::OLDEST.0) {
            return Err(ApiError::invalid(format!(
                "client version {major}.{minor} is too old. Minimum supported API version is {}, please upgrade your client to a newer version",
                ApiVersion::OLDEST
            )));
        }
        if (major, minor) > (1, ApiVersion::NEWEST.0) {
            return Err(ApiError::invalid(format!(
                "client version {major}.{minor} is too new. Maximum supported API version is {}",
                ApiVersion::NEWEST
            )));
        }
        Ok((ApiVersion(minor), rest))
    }
}

fn prefix(path: &str) -> Option<((u32, u32), &str)> {
    let path = path.strip_prefix("/v")?;
    let (version, rest) = path.split_at(path.find('/')?);
    let mut numbers = version.split('.').map(|number| number.parse().ok());
    Some(((numbers.next()??, numbers.next()??), rest))
}

impl fmt::Display for ApiVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "1.{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_taken_from_the_path() {
        let split = |path| ApiVersion::split(path).map(|(version, rest)| (version.0, rest));
        assert_eq!(split("/v1.24/info"), Ok((24, "/info")));
        assert_eq!(split("/v1.51/volumes/a"), Ok((51, "/volumes/a")));
        assert_eq!(split("/volumes/a"), Ok((51, "/volumes/a")));
        assert_eq!(split("/version"), Ok((51, "/version")));
        for (path, words) in [("/v1.9/a", "old"), ("/v1.52/a", "new"), ("/v2.0/a", "new")] {
            assert!(split(path).unwrap_err().message.contains(words), "{path}");
        }
    }
}
