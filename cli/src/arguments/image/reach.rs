//! Where each verb of `minictl image` runs, and which files it names.
//!
//! The patterns list every option, so that a new one does not compile until it is judged here.

use remote::{BuildFiles, FileArgument, Hangup};

use super::ImageCommand;
use super::build::BuildArgs;
use super::store::{
    HistoryArgs, ImportArgs, InspectArgs, LoadArgs, LsArgs, PruneArgs, PullArgs, PushArgs, RmArgs,
    SaveArgs, SearchArgs, TagArgs, VerifyArgs,
};
use crate::arguments::reach::Reach;

impl ImageCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Ls(LsArgs {
                all: _,
                cluster: _,
                quiet: _,
                no_trunc: _,
                digests: _,
                format: _,
                filters: _,
                reference: _,
            }) => Reach::host_or_cluster(),
            Self::Build(args) => args.reach(),
            Self::Pull(PullArgs {
                quiet: _,
                platform: _,
                image: _,
            }) => Reach::host().with_logins(),
            Self::Push(args) if args.is_for_cluster() => {
                Reach::cluster().forwarded_by_client().with_logins()
            }
            Self::Push(PushArgs {
                all_tags: _,
                cluster: _,
                quiet: _,
                images: _,
            }) => Reach::host_or_cluster().with_logins(),
            Self::Tag(TagArgs {
                source: _,
                target: _,
            }) => Reach::host(),
            Self::Save(SaveArgs { output, images: _ }) => Reach::host().writing(output),
            Self::Load(LoadArgs {
                input,
                platform: _,
                quiet: _,
            }) => Reach::host().naming(input.clone().map(FileArgument::Archive)),
            Self::History(HistoryArgs {
                human: _,
                quiet: _,
                no_trunc: _,
                format: _,
                image: _,
            }) => Reach::host(),
            Self::Verify(VerifyArgs { dry_run: _ }) => Reach::host(),
            Self::Rm(RmArgs {
                force: _,
                cluster: _,
                images: _,
            }) => Reach::host_or_cluster(),
            Self::Inspect(InspectArgs {
                format: _,
                images: _,
            }) => Reach::host(),
            Self::Import(ImportArgs {
                changes: _,
                message: _,
                platform: _,
                file,
                name: _,
            }) => Reach::host().naming([FileArgument::Archive(file.clone())]),
            Self::Prune(PruneArgs {
                all: _,
                filters: _,
                min_free_space: _,
                dry_run: _,
                verbose: _,
                force: _,
            }) => Reach::host(),
        }
    }
}

impl BuildArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self {
            tags: _,
            file,
            target: _,
            args: _,
            contexts,
            labels: _,
            annotations: _,
            platform: _,
            pull: _,
            no_cache: _,
            no_cache_filter: _,
            cache_from: _,
            cache_to: _,
            secrets,
            ssh,
            network: _,
            extra_hosts: _,
            shm_size: _,
            ulimits: _,
            allow: _,
            outputs,
            load: _,
            push: _,
            iidfile,
            metadata_file,
            progress: _,
            quiet: _,
            _remove: _,
            _attestations: _,
            _builder: _,
            path,
        } = self;
        let files = BuildFiles {
            context: path.into(),
            dockerfile: file.clone(),
            contexts: contexts.clone(),
            secrets: secrets.clone(),
            outputs: outputs.clone(),
        };
        Reach::host()
            .with_logins()
            .on_hangup(Hangup::Undo)
            .naming([FileArgument::Build(files)])
            .naming(ssh.iter().cloned().map(FileArgument::Agent))
            .writing(iidfile)
            .writing(metadata_file)
    }
}

impl SearchArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let Self {
            filters: _,
            limit: _,
            no_trunc: _,
            format: _,
            term: _,
        } = self;
        Reach::no_host().forwarded_by_client().with_logins()
    }
}
