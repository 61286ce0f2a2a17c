//! Options of Docker's `run`, `create`, `exec` and `compose` that `minictl` doesn't have: why, and
//! what to do instead. Pure.

/// What an option is to us.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MissingReason {
    /// It would mean something here.
    Refused,
    /// It means nothing on Linux, or without Docker's daemon.
    NotApplicable,
}

const CREATING: &[&str] = &["run", "create"];

/// The verbs, the options, and the explanation.
const MISSING: &[(&[&str], &[&str], MissingReason, &str)] = &[
    (
        &["create"],
        &["-a", "--attach"],
        MissingReason::NotApplicable,
        "streams are attached at the start; use `minictl start -a CONTAINER`",
    ),
    (
        CREATING,
        &["--cpu-count", "--cpu-percent"],
        MissingReason::NotApplicable,
        "it is for Windows containers; use --cpus",
    ),
    (
        CREATING,
        &["--io-maxbandwidth", "--io-maxiops"],
        MissingReason::NotApplicable,
        "it is for Windows containers; use --device-read-bps, --device-write-bps, --device-read-iops or --device-write-iops",
    ),
    (
        CREATING,
        &["--isolation"],
        MissingReason::NotApplicable,
        "it is for Windows containers; use --userns auto or --runtime for stronger isolation",
    ),
    (
        CREATING,
        &["--kernel-memory"],
        MissingReason::NotApplicable,
        "Linux no longer limits kernel memory separately; use --memory, which includes it",
    ),
    (
        CREATING,
        &["--storage-opt"],
        MissingReason::Refused,
        "the writable layer has no size limit; use --read-only with --tmpfs /DIR:size=1g, or with a volume on a file system of its own",
    ),
    (
        CREATING,
        &["--use-api-socket"],
        MissingReason::NotApplicable,
        "mount the socket of minictl docker-socket with -v /run/docker.sock:/var/run/docker.sock",
    ),
    (
        &["exec"],
        &["--detach-keys"],
        MissingReason::Refused,
        "all keys go to the command, and its terminal ends with `minictl exec`; use --detach, or tmux in the container, for a command that should stay",
    ),
    (
        &["compose build"],
        &["--check"],
        MissingReason::Refused,
        "the builder has no lint rules; a build reports the errors of a Dockerfile",
    ),
    (
        &["compose build"],
        &["--print"],
        MissingReason::NotApplicable,
        "builds don't go through a bake file; use `minictl compose config --format json`",
    ),
    (
        &["compose build"],
        &["-m", "--memory"],
        MissingReason::Refused,
        "builds have no memory limit, as with BuildKit; remove this option",
    ),
    (
        &["compose config"],
        &["--hash"],
        MissingReason::Refused,
        "each container has its own hash, so a service has none; use `minictl up --dry-run` to see what has changed",
    ),
];

/// Why a verb doesn't have an option. `path` is the command without `minictl`.
pub(crate) fn missing(path: &str, option: &str) -> Option<(MissingReason, &'static str)> {
    let verb = path.strip_prefix("container ").unwrap_or(path);
    let mut rows = MISSING.iter();
    let row = rows.find(|(verbs, options, ..)| verbs.contains(&verb) && options.contains(&option));
    row.map(|(_, _, missing, explanation)| (*missing, *explanation))
}

#[cfg(test)]
mod compose_tests;
