//! Where each verb of `minictl container` runs, and which files it names.
//!
//! The patterns list every option, so that a new one does not compile until it is judged here.

use std::path::Path;

use remote::{FileArgument, Hangup};

use super::ContainerCommand;
use super::access::{AttachArgs, CommitArgs, CopyArgs, CpArgs, ExecArgs, ExportArgs};
use super::information::{
    DiffArgs, InspectArgs, LogArgs, LogsArgs, PortArgs, PsArgs, StatsArgs, StatsOptions, TopArgs,
};
use super::lifecycle::{
    CreateArgs, KillArgs, PauseArgs, PruneArgs, RenameArgs, RestartArgs, RmArgs, RunArgs,
    StartArgs, StopArgs, UnpauseArgs, UpdateArgs, WaitArgs,
};
use super::options::{
    ChangeableLimits, HealthOptions, LimitOptions, NetworkOptions, Options, ProcessOptions,
    SecurityOptions, StorageOptions,
};
use crate::arguments::reach::Reach;

impl ContainerCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Run(args) => args.reach(),
            Self::Create(args) => args.reach(),
            Self::Start(StartArgs {
                application: _,
                attach: _,
                interactive: _,
                detach_keys: _,
                containers: _,
            }) => Reach::host().on_hangup(Hangup::Kill),
            Self::Stop(StopArgs {
                application: _,
                time: _,
                containers: _,
            }) => Reach::host(),
            Self::Restart(RestartArgs {
                application: _,
                time: _,
                containers: _,
            }) => Reach::host(),
            Self::Kill(KillArgs {
                application: _,
                signal: _,
                containers: _,
            }) => Reach::host(),
            Self::Pause(PauseArgs {
                application: _,
                containers: _,
            }) => Reach::host(),
            Self::Unpause(UnpauseArgs {
                application: _,
                containers: _,
            }) => Reach::host(),
            Self::Rm(RmArgs {
                force: _,
                volumes: _,
                containers: _,
            }) => Reach::host(),
            Self::Rename(RenameArgs {
                container: _,
                new_name: _,
            }) => Reach::host(),
            Self::Update(UpdateArgs {
                restart: _,
                containers: _,
                limits:
                    ChangeableLimits {
                        memory: _,
                        memory_swap: _,
                        memory_reservation: _,
                        cpus: _,
                        cpu_shares: _,
                        cpuset_cpus: _,
                        cpuset_mems: _,
                        cpu_period: _,
                        cpu_quota: _,
                        blkio_weight: _,
                        pids_limit: _,
                        cpu_rt_period: _,
                        cpu_rt_runtime: _,
                    },
            }) => Reach::host(),
            Self::Ls(PsArgs {
                application: _,
                all: _,
                quiet: _,
                size: _,
                no_trunc: _,
                latest: _,
                last: _,
                format: _,
                filters: _,
            }) => Reach::host(),
            Self::Logs(LogsArgs {
                application: _,
                log:
                    LogArgs {
                        follow: _,
                        tail: _,
                        since: _,
                        until: _,
                        timestamps: _,
                    },
                container: _,
            }) => Reach::host().on_hangup(Hangup::Kill),
            Self::Exec(ExecArgs {
                application: _,
                detach: _,
                interactive: _,
                tty: _,
                env: _,
                env_files,
                workdir: _,
                user: _,
                privileged: _,
                container_and_command: _,
                help: _,
            }) => Reach::host().on_hangup(Hangup::Kill).reading(env_files),
            Self::Attach(AttachArgs {
                no_stdin: _,
                proxy_signals: _,
                detach_keys: _,
                container: _,
            }) => Reach::host().on_hangup(Hangup::Kill),
            Self::Wait(WaitArgs { containers: _ }) => Reach::host().on_hangup(Hangup::Kill),
            Self::Inspect(InspectArgs {
                format: _,
                size: _,
                containers: _,
            }) => Reach::host(),
            Self::Stats(StatsArgs {
                application: _,
                options:
                    StatsOptions {
                        all: _,
                        no_stream: _,
                        no_trunc: _,
                        format: _,
                    },
                since,
                until: _,
                containers: _,
            }) => match since {
                Some(_) => Reach::host_or_cluster(),
                None => Reach::host().on_hangup(Hangup::Kill),
            },
            Self::Top(TopArgs {
                application: _,
                container: _,
            }) => Reach::host(),
            Self::Port(PortArgs {
                container: _,
                port: _,
            }) => Reach::host(),
            Self::Cp(CpArgs {
                application: _,
                options,
                source,
                target,
            }) => Reach::host().naming([options.files(source, target)]),
            Self::Diff(DiffArgs { container: _ }) => Reach::host(),
            Self::Export(ExportArgs {
                output,
                container: _,
            }) => Reach::host().writing(output),
            Self::Commit(CommitArgs {
                author: _,
                changes: _,
                message: _,
                pause: _,
                no_pause: _,
                container: _,
                name: _,
            }) => Reach::host(),
            Self::Prune(PruneArgs {
                filters: _,
                force: _,
            }) => Reach::host(),
        }
    }
}

impl RunArgs {
    fn reach(&self) -> Reach {
        let Self {
            detach: _,
            attach: _,
            proxy_signals: _,
            detach_keys: _,
            options,
        } = self;
        options.reach().on_hangup(Hangup::Kill)
    }
}

impl CreateArgs {
    fn reach(&self) -> Reach {
        let Self { options } = self;
        options.reach()
    }
}

impl Options {
    fn reach(&self) -> Reach {
        let Self {
            name: _,
            interactive: _,
            tty: _,
            rm: _,
            pull: _,
            platform: _,
            quiet: _,
            cidfile,
            labels: _,
            label_files,
            log_driver: _,
            log_options: _,
            runtime: _,
            disable_content_trust: _,
            annotations: _,
            restart: _,
            process:
                ProcessOptions {
                    env: _,
                    env_files,
                    entrypoint: _,
                    workdir: _,
                    user: _,
                    init: _,
                    stop_signal: _,
                    stop_timeout: _,
                },
            health:
                HealthOptions {
                    command: _,
                    interval: _,
                    timeout: _,
                    retries: _,
                    start_period: _,
                    start_interval: _,
                    disabled: _,
                },
            storage:
                StorageOptions {
                    volumes: _,
                    mounts: _,
                    tmpfs: _,
                    volumes_from: _,
                    volume_driver: _,
                    read_only: _,
                    shm_size: _,
                },
            network:
                NetworkOptions {
                    publish: _,
                    publish_all: _,
                    expose: _,
                    networks: _,
                    aliases: _,
                    ip: _,
                    ip6: _,
                    link_local_ips: _,
                    links: _,
                    mac_address: _,
                    hostname: _,
                    domainname: _,
                    dns: _,
                    dns_search: _,
                    dns_options: _,
                    linger: _,
                    extra_hosts: _,
                },
            limits:
                LimitOptions {
                    changeable:
                        ChangeableLimits {
                            memory: _,
                            memory_swap: _,
                            memory_reservation: _,
                            cpus: _,
                            cpu_shares: _,
                            cpuset_cpus: _,
                            cpuset_mems: _,
                            cpu_period: _,
                            cpu_quota: _,
                            blkio_weight: _,
                            pids_limit: _,
                            cpu_rt_period: _,
                            cpu_rt_runtime: _,
                        },
                    memory_swappiness: _,
                    oom_kill_disable: _,
                    oom_score_adj: _,
                    blkio_weight_device: _,
                    device_read_bps: _,
                    device_write_bps: _,
                    device_read_iops: _,
                    device_write_iops: _,
                    ulimits: _,
                },
            security:
                SecurityOptions {
                    cap_add: _,
                    cap_drop: _,
                    privileged: _,
                    security_opt,
                    devices: _,
                    gpus: _,
                    device_rules: _,
                    sysctls: _,
                    group_add: _,
                    ipc: _,
                    pid: _,
                    uts: _,
                    cgroupns: _,
                    userns: _,
                },
            image_and_command: _,
            help: _,
        } = self;
        Reach::host()
            .with_logins()
            .failing_with(125)
            .reading(env_files)
            .reading(label_files)
            .naming(FileArgument::seccomp_filters(security_opt))
            .refusing(
                cidfile.is_some(),
                "--cidfile",
                "use --name, or the ID that `create` and `run -d` print",
            )
    }
}

impl CopyArgs {
    /// Returns the files of a copy with these options.
    pub(crate) fn files(&self, source: &Path, target: &Path) -> FileArgument {
        let Self {
            archive,
            follow_link,
            quiet: _,
        } = self;
        FileArgument::Copy {
            source: source.to_owned(),
            target: target.to_owned(),
            follow_link: *follow_link,
            keep_owners: *archive,
        }
    }
}
