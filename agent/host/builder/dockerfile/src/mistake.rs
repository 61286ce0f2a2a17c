//! The mistakes that an instruction can have.

/// What is wrong with one instruction, and what to write instead. [`Error`](crate::Error) adds the
/// lines.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InstructionError {
    #[error("unknown instruction {written}; did you mean {keyword}?")]
    Misspelled {
        written: String,
        keyword: &'static str,
    },
    #[error("unknown instruction {written}; to continue the line before, end that with {escape}")]
    UnknownInstruction { written: String, escape: char },
    #[error("{keyword} {why}, as in: {keyword} {example}")]
    Usage {
        keyword: &'static str,
        why: &'static str,
        example: &'static str,
    },
    #[error("it must be exactly one instruction")]
    NotOneInstruction,
    #[error("the here-document has no end; add a line with only {name} on it")]
    EndlessHeredoc { name: String },
    #[error("can't expand {text}: {why}")]
    Expansion { text: String, why: String },
    #[error("can't expand the here-document: {why}")]
    HeredocExpansion { why: String },
    #[error("{value} is not a string; write \"{value}\"")]
    NotAString { value: serde_json::Value },
    #[error("{keyword} takes no flags; remove --{name}")]
    NoFlags { keyword: String, name: String },
    #[error("{keyword} has no flag --{name}; use --{known}")]
    UnknownFlag {
        keyword: String,
        name: String,
        known: String,
    },
    #[error("--{name} needs a value; write --{name}=VALUE")]
    FlagWithoutValue { name: String },
    #[error("--{name} is given twice; remove one")]
    FlagTwice { name: String },
    #[error(
        "{name} is not a valid name for a stage; begin with a letter, and use only letters, digits, -, _ and ."
    )]
    StageName { name: String },
    #[error("{text:?} is not a number of retries; use one such as 3")]
    Retries { text: String },
    #[error("{keyword} can't follow ONBUILD; remove this line")]
    Trigger { keyword: String },
    #[error("VOLUME has an empty path; use one such as /data")]
    EmptyVolume,
    #[error("invalid --network={value}; use default, none or host")]
    Network { value: String },
    #[error("invalid --security={value}; use sandbox or insecure")]
    Security { value: String },
    #[error("--checksum is only for URLs, and {path} is a path; remove the flag")]
    ChecksumOfPath { path: String },
    #[error("invalid --checksum={text}; use sha256: and the 64 digits that sha256sum prints")]
    Checksum { text: String },
    #[error("COPY can't download; use ADD for a URL")]
    CopyOfUrl,
    #[error("unknown type {kind}; use bind, cache, tmpfs, secret or ssh")]
    MountType { kind: String },
    #[error("type={kind} has no option {key}; remove it")]
    MountOption { kind: String, key: String },
    #[error("it has no target; add target=/PATH")]
    NoMountTarget,
    #[error("its target is /; use a directory below it")]
    MountOnRoot,
    #[error("unknown sharing {value}; use shared, locked or private")]
    CacheSharing { value: String },
    #[error("{name}={text} is not a number from 0 to 2147483647; use one such as 1000")]
    MountOwner { name: String, text: String },
    #[error("mode={text} is not octal; use one such as 0400")]
    MountMode { text: String },
    #[error("it doesn't say which secret; add id=NAME")]
    UnnamedSecret,
    #[error(r#"RUN needs a program, as in: RUN ["make"]"#)]
    EmptyRun,
    #[error("{0}")]
    Unreadable(String),
    #[error("only ARG may come before the first FROM; begin with a line such as FROM debian:13")]
    BeforeFrom,
    #[error(
        "{image} is empty; declare the variable with ARG before the first FROM, and give it a value"
    )]
    EmptyBase { image: String },
    #[error("FROM can't be an ONBUILD trigger")]
    FromAsTrigger,
    #[error(
        "use CMD, ENTRYPOINT, ENV, EXPOSE, HEALTHCHECK, LABEL, ONBUILD, SHELL, STOPSIGNAL, USER, VOLUME or WORKDIR"
    )]
    NotASetting,
    #[error(transparent)]
    GitUrl(#[from] crate::url::GitUrlError),
    #[error(transparent)]
    Pattern(#[from] crate::pattern::PatternError),
    #[error(transparent)]
    Chmod(#[from] crate::chmod::ChmodError),
    #[error(transparent)]
    Field(#[from] spec::fields::FieldError),
    #[error(transparent)]
    Health(#[from] spec::health::HealthError),
    #[error(transparent)]
    Value(#[from] spec::ParseError),
}
