//! Files of variables and labels.

use std::path::Path;

use spec::env_file;

use crate::error::{Error, Result};

/// Reads a file of variables or labels as Docker's `--env-file` has them: `NAME=VALUE` or `NAME` a
/// line, nothing of it interpreted.
pub(crate) fn read_env_file(path: &Path) -> Result<Vec<String>> {
    let text = std::fs::read_to_string(path).map_err(Error::io("read", path))?;
    env_file::entries(&text).map_err(|error| Error::Invalid(error.in_file(path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_they_are_written() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("env");
        std::fs::write(&path, "\u{feff}A='1' \r\n# no\n\n  B\nC=$A # yes\n").unwrap();
        assert_eq!(read_env_file(&path).unwrap(), ["A='1' ", "B", "C=$A # yes"]);
        std::fs::write(&path, "A=1\nexport B=2\n").unwrap();
        let error = read_env_file(&path).unwrap_err().to_string();
        assert!(error.contains("env:2: the name `export B`"), "{error}");
    }
}
