//! Where each verb of `minictl compose` runs, and which files it names.
//!
//! The patterns list every option, so that a new one does not compile until it is judged here.

use remote::{FileArgument, Hangup, ProjectFiles, ProjectUse};

use super::containers::{
    AttachArgs, CommitArgs, CpArgs, ExecArgs, ExportArgs, ProcessArgs, RunArgs,
};
use super::deployments::{AdoptArgs, EnvArgs, PlanArgs};
use super::images::{BuildArgs, ImagesArgs, PullArgs, PushArgs};
use super::information::{
    ConfigArgs, EventsArgs, LogsArgs, LsArgs, PortArgs, PsArgs, StatsArgs, TopArgs, VersionArgs,
    VolumesArgs,
};
use super::lifecycle::{
    CreateArgs, CreateOptions, DownArgs, KillArgs, PauseArgs, RestartArgs, RmArgs, ScaleArgs,
    StartArgs, StopArgs, UnpauseArgs, UpArgs, WaitArgs, WatchArgs,
};
use super::project::{ImageArgs, ProjectArgs, Settings, Style, Timeout};
use super::{ComposeArgs, ComposeCommand};
use crate::arguments::container;
use crate::arguments::container::information::{LogArgs, StatsOptions};
use crate::arguments::reach::Reach;

const WATCHING: &str = "watching files";
const INSTEAD_OF_WATCHING: &str = "run `up -d --build` after a change";

impl ComposeArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self {
            project,
            settings:
                Settings {
                    progress: _,
                    ansi: _,
                    no_ansi: _,
                    _verbose: _,
                    parallel: _,
                },
            command,
        } = self;
        command.reach(project)
    }
}

impl ComposeCommand {
    fn reach(&self, project: &ProjectArgs) -> Reach {
        let using = |purpose, services: &[String]| {
            Reach::host().naming([FileArgument::Project(project.files(purpose, services))])
        };
        let on_application = |files| {
            let reach = Reach::host_or_cluster().on_any_manager();
            reach.naming([FileArgument::Project(files)])
        };
        let selecting = || on_application(project.files(ProjectUse::Select, &[]));
        let starting = |services: &[String]| {
            on_application(project.files(ProjectUse::Start, services)).with_logins()
        };
        match self {
            Self::Up(UpArgs {
                monitor: _,
                detach: _,
                wait: _,
                wait_timeout: _,
                with_registry_auth: _,
                create:
                    CreateOptions {
                        images:
                            ImageArgs {
                                build: _,
                                no_build: _,
                                pull: _,
                                quiet_pull: _,
                                quiet_build: _,
                            },
                        force_recreate: _,
                        no_recreate: _,
                        remove_orphans: _,
                        scale: _,
                        yes: _,
                    },
                no_deps: _,
                no_start: _,
                renew_anon_volumes: _,
                always_recreate_deps: _,
                abort_on_container_exit: _,
                abort_on_container_failure: _,
                exit_code_from: _,
                watch,
                attach_dependencies: _,
                attach: _,
                _menu: _,
                no_attach: _,
                timestamps: _,
                style:
                    Style {
                        no_color: _,
                        no_log_prefix: _,
                        separate_stderr: _,
                    },
                timeout: Timeout { seconds: _ },
                services,
            }) => starting(services).on_hangup(Hangup::Undo).refusing(
                *watch,
                WATCHING,
                INSTEAD_OF_WATCHING,
            ),
            Self::Down(DownArgs {
                volumes: _,
                rmi: _,
                remove_orphans: _,
                timeout: Timeout { seconds: _ },
                services: _,
            }) => selecting(),
            Self::Ps(PsArgs {
                all: _,
                quiet: _,
                only_services: _,
                status: _,
                filters: _,
                orphans: _,
                no_trunc: _,
                format: _,
                services: _,
            }) => selecting(),
            Self::Logs(LogsArgs {
                log:
                    LogArgs {
                        follow: _,
                        tail: _,
                        since: _,
                        until: _,
                        timestamps: _,
                    },
                index: _,
                style:
                    Style {
                        no_color: _,
                        no_log_prefix: _,
                        separate_stderr: _,
                    },
                services: _,
            }) => selecting().on_hangup(Hangup::Kill),
            Self::Exec(ExecArgs {
                process:
                    ProcessArgs {
                        detach: _,
                        no_tty: _,
                        tty: _,
                        interactive: _,
                        env: _,
                        workdir: _,
                        user: _,
                    },
                index: _,
                privileged: _,
                service_and_command: _,
            }) => selecting().on_hangup(Hangup::Kill),
            Self::Run(RunArgs {
                remove: _,
                process:
                    ProcessArgs {
                        detach: _,
                        no_tty: _,
                        tty: _,
                        interactive: _,
                        env: _,
                        workdir: _,
                        user: _,
                    },
                name: _,
                entrypoint: _,
                labels: _,
                volumes: _,
                env_from_file,
                cap_add: _,
                cap_drop: _,
                quiet: _,
                publish: _,
                service_ports: _,
                use_aliases: _,
                no_deps: _,
                remove_orphans: _,
                images:
                    ImageArgs {
                        build: _,
                        no_build: _,
                        pull: _,
                        quiet_pull: _,
                        quiet_build: _,
                    },
                detach_keys: _,
                service_and_command,
            }) => {
                let files = ProjectFiles {
                    container_env_files: env_from_file.clone(),
                    ..project.files(ProjectUse::Start, &service_and_command[..1])
                };
                on_application(files).with_logins().on_hangup(Hangup::Kill)
            }
            Self::Restart(RestartArgs {
                no_deps: _,
                timeout: Timeout { seconds: _ },
                services: _,
            }) => selecting(),
            Self::Env(
                args @ EnvArgs {
                    variables: _,
                    from: _,
                    unset: _,
                    no_deploy: _,
                    accept: _,
                },
            ) => {
                let files = ProjectFiles {
                    container_env_files: args.paths(),
                    ..project.files(ProjectUse::Start, &[])
                };
                on_application(files).with_logins()
            }
            Self::Plan(PlanArgs { remove_orphans: _ }) => starting(&[]),
            Self::Adopt(AdoptArgs {
                apply: _,
                undo: _,
                wait_timeout: _,
                with_registry_auth: _,
            }) => using(ProjectUse::Start, &[])
                .with_logins()
                .on_hangup(Hangup::Undo),
            Self::Stop(StopArgs {
                timeout: Timeout { seconds: _ },
                services: _,
            }) => selecting(),
            Self::Start(StartArgs {
                wait: _,
                wait_timeout: _,
                services: _,
            }) => selecting().on_hangup(Hangup::Kill),
            Self::Create(CreateArgs {
                create:
                    CreateOptions {
                        images:
                            ImageArgs {
                                build: _,
                                no_build: _,
                                pull: _,
                                quiet_pull: _,
                                quiet_build: _,
                            },
                        force_recreate: _,
                        no_recreate: _,
                        remove_orphans: _,
                        scale: _,
                        yes: _,
                    },
                services,
            }) => starting(services),
            Self::Scale(ScaleArgs {
                no_deps: _,
                numbers,
            }) => {
                let services: Vec<String> = numbers.iter().map(|(name, _)| name.clone()).collect();
                starting(&services)
            }
            Self::Kill(KillArgs {
                signal: _,
                remove_orphans: _,
                services: _,
            }) => selecting(),
            Self::Pause(PauseArgs { services: _ }) => selecting(),
            Self::Unpause(UnpauseArgs { services: _ }) => selecting(),
            Self::Rm(RmArgs {
                force: _,
                stop: _,
                volumes: _,
                _all: _,
                services: _,
            }) => selecting(),
            Self::Port(PortArgs {
                index: _,
                protocol: _,
                service: _,
                port: _,
            }) => selecting(),
            Self::Cp(CpArgs {
                options,
                index: _,
                all: _,
                source,
                target,
            }) => selecting().naming([options.files(source, target)]),
            Self::Attach(AttachArgs {
                plain:
                    container::access::AttachArgs {
                        no_stdin: _,
                        proxy_signals: _,
                        detach_keys: _,
                        container: _,
                    },
                index: _,
            }) => selecting().on_hangup(Hangup::Kill),
            Self::Wait(WaitArgs {
                down_project: _,
                services: _,
            }) => selecting().on_hangup(Hangup::Kill),
            Self::Commit(CommitArgs {
                plain:
                    container::access::CommitArgs {
                        author: _,
                        changes: _,
                        message: _,
                        pause: _,
                        no_pause: _,
                        container: _,
                        name: _,
                    },
                index: _,
            }) => selecting(),
            Self::Export(ExportArgs {
                plain:
                    container::access::ExportArgs {
                        output,
                        container: _,
                    },
                index: _,
            }) => selecting().writing(output),
            Self::Top(TopArgs { services: _ }) => selecting(),
            Self::Stats(StatsArgs {
                options:
                    StatsOptions {
                        all: _,
                        no_stream: _,
                        no_trunc: _,
                        format: _,
                    },
                services: _,
            }) => selecting().on_hangup(Hangup::Kill),
            Self::Events(EventsArgs {
                json: _,
                since: _,
                until: _,
                services: _,
            }) => selecting().on_hangup(Hangup::Kill),
            Self::Watch(WatchArgs {
                no_up: _,
                quiet: _,
                prune: _,
                style:
                    Style {
                        no_color: _,
                        no_log_prefix: _,
                        separate_stderr: _,
                    },
                services: _,
            }) => Reach::host().refusing(true, WATCHING, INSTEAD_OF_WATCHING),
            Self::Build(BuildArgs {
                build_args: _,
                no_cache: _,
                pull: _,
                with_dependencies: _,
                quiet: _,
                progress: _,
                push: _,
                ssh,
                _builder: _,
                _attestations: _,
                _obsolete: _,
                services,
            }) => using(ProjectUse::Build, services)
                .naming(ssh.iter().cloned().map(FileArgument::Agent))
                .with_logins()
                .on_hangup(Hangup::Undo),
            Self::Pull(PullArgs {
                quiet: _,
                include_deps: _,
                ignore_pull_failures: _,
                ignore_buildable: _,
                policy: _,
                _obsolete: _,
                services,
            }) => using(ProjectUse::Read, services).with_logins(),
            Self::Push(PushArgs {
                quiet: _,
                include_deps: _,
                ignore_push_failures: _,
                services,
            }) => using(ProjectUse::Read, services).with_logins(),
            Self::Images(ImagesArgs {
                quiet: _,
                format: _,
                services: _,
            }) => selecting(),
            Self::Volumes(VolumesArgs {
                quiet: _,
                format: _,
                services: _,
            }) => selecting(),
            Self::Config(ConfigArgs {
                quiet: _,
                services: _,
                images: _,
                volumes: _,
                networks: _,
                profiles: _,
                models: _,
                variables: _,
                environment,
                format: _,
                output,
                no_consistency: _,
                no_interpolate: _,
                no_env_resolution: _,
                no_path_resolution: _,
                no_normalize: _,
                resolve_image_digests: _,
                lock_image_digests: _,
                names,
            }) => Reach::no_host()
                .forwarded_by_client()
                .naming([FileArgument::Project(
                    project.files(ProjectUse::Read, names),
                )])
                .writing(output)
                .refusing(*environment, "--environment", "use --variables"),
            Self::Ls(LsArgs {
                all: _,
                quiet: _,
                format: _,
                filters: _,
            }) => Reach::host(),
            Self::Version(VersionArgs {
                short: _,
                format: _,
            }) => Reach::no_host().forwarded_by_client(),
        }
    }
}

impl ProjectArgs {
    fn files(&self, purpose: ProjectUse, services: &[String]) -> ProjectFiles {
        let Self {
            files,
            project_name,
            profiles,
            env_files,
            project_directory,
            all_resources,
            compatibility: _,
            local: _,
            dry_run: _,
        } = self;
        ProjectFiles {
            purpose,
            files: files.clone(),
            env_files: env_files.clone(),
            container_env_files: Vec::new(),
            directory: project_directory.clone(),
            name: project_name.clone(),
            profiles: profiles.clone(),
            services: services.to_vec(),
            all_resources: *all_resources,
        }
    }
}
