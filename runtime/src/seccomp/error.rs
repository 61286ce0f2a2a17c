//! Errors of seccomp profiles.

/// An error in a seccomp profile.
#[derive(Debug, thiserror::Error)]
pub(super) enum SeccompError {
    /// The index of an argument is too large; system calls have six.
    #[error("seccomp rule for {call}: argument {index} does not exist; use 0 to 5")]
    Argument {
        /// The first name of the rule.
        call: String,
        /// The value in the profile.
        index: usize,
    },
    /// The error number is above 4095.
    #[error("seccomp action of {call}: {errno} is not a valid error number; use 0 to 4095")]
    Errno {
        /// The name of the rule, or "the default".
        call: String,
        /// The value in the profile.
        errno: u32,
    },
    /// The program has more instructions than the kernel accepts.
    #[error(
        "the seccomp profile needs {length} instructions, but the maximum is 4096; shorten its argument rules"
    )]
    TooLong {
        /// The number of instructions that the filter needs.
        length: usize,
    },
}

impl From<SeccompError> for crate::Error {
    fn from(error: SeccompError) -> crate::Error {
        crate::Error::new(crate::ErrorKind::InvalidSpec, error.to_string())
    }
}
