//! Keys that are known but not supported. They are errors if the service would otherwise use other
//! data, reach other services, or be less protected; otherwise warnings.

use crate::error::Result;
use crate::view::{Fields, View};

/// Reports each of them that a service has.
pub(super) fn service(fields: &Fields<'_>) -> Result<()> {
    fields.refuse(&[(
        "provider",
        "providers are not supported: name an `image`, or remove the service",
    )])?;
    fields.unsupported(&[
        ("cpu_count", "use `deploy.resources.limits.cpus`"),
        ("cpu_percent", "use `deploy.resources.limits.cpus`"),
        ("credential_spec", "Windows credentials are not supported"),
        ("isolation", "only the default isolation is supported"),
        ("models", "models are not supported"),
        ("pull_refresh_after", "see `pull_policy`"),
        ("storage_opt", "storage limits are not supported"),
    ]);
    if fields.view.on_host() {
        Ok(())
    } else {
        in_cluster(fields)
    }
}

/// The keys that only one host follows.
fn in_cluster(fields: &Fields<'_>) -> Result<()> {
    const HOOK: &str = "hooks are not supported in a cluster: put the command into the image's entrypoint, or into a job that other services wait for with `depends_on`";
    fields.refuse(&[
        (
            "external_links",
            "containers outside the stack can't be linked: connect both to a network with `external: true`, and use the container's name there",
        ),
        ("pre_start", HOOK),
        ("post_start", HOOK),
        ("pre_stop", HOOK),
        (
            "volumes_from",
            "volumes of other services can't be imported: list them under `volumes` here too",
        ),
    ])?;
    if let Some(runtime) = fields.get("runtime") {
        self::runtime(&runtime)?;
    }
    if let Some(mode) = fields.get("userns_mode")
        && mode.text()? != "host"
    {
        mode.warn("user namespaces are not supported: the container runs as with `host`");
    }
    fields.unsupported(&[
        ("cpu_rt_period", "real-time scheduling is not supported"),
        ("cpu_rt_runtime", "real-time scheduling is not supported"),
        ("mac_address", "the MAC address follows from the IP address"),
        ("annotations", "annotations are not supported; use `labels`"),
        ("attach", "output is not attached; use `service logs`"),
        ("blkio_config", "disk I/O limits are not supported"),
        ("cgroup", "the cgroup namespace can't be set"),
        ("cpuset", "CPU pinning is not supported"),
        ("develop", "it is for development only"),
        (
            "device_cgroup_rules",
            "only the devices listed under `devices` are allowed",
        ),
        ("mem_swappiness", "the setting of the node is used"),
        (
            "oom_kill_disable",
            "a task that exceeds its memory limit is killed",
        ),
        ("uts", "the UTS namespace can't be set"),
    ]);
    Ok(())
}

/// The names that mean no special runtime.
pub(super) const DEFAULT_RUNTIMES: [&str; 3] = ["runc", "crun", "io.containerd.runc.v2"];

/// A sandbox is a security measure, so it can't be ignored.
fn runtime(view: &View<'_>) -> Result<()> {
    const SANDBOXES: [&str; 5] = ["runsc", "gvisor", "kata", "firecracker", "sysbox"];
    let name = view.text()?;
    if SANDBOXES.iter().any(|sandbox| name.contains(sandbox)) {
        return Err(view.fault(format!(
            "sandbox `{name}` is not supported: the container would run directly on the node's kernel; remove `runtime` if that is acceptable"
        )));
    }
    if !DEFAULT_RUNTIMES.contains(&name) {
        view.warn(format!(
            "runtime `{name}` is not supported: the container runs as with `runc`"
        ));
    }
    Ok(())
}
