//! The arguments of `minictl follow` and `minictl outdated`.

use std::time::Duration;

use clap::Subcommand;

use super::quota::quota;
use crate::arguments::reach::Reach;

/// Deploy each new commit of a Git branch
#[derive(Debug, Subcommand)]
pub(crate) enum FollowCommand {
    Add(Box<AddArgs>),

    #[command(visible_alias = "list")]
    Ls(LsArgs),
    Now(NowArgs),
    Pause(PauseArgs),
    Resume(ResumeArgs),
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Follow a branch: deploy its newest commit now, and each later one
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl follow add git@github.com:me/shop.git#main
  minictl follow add https://github.com/me/apps.git#main:blog --interval 5m
  minictl follow add https://me@git.example.org/me/shop.git#main --password-stdin <token.txt
  minictl follow add git@github.com:me/shop.git#main --allow host=shop.example.org
  minictl follow add 'git@github.com:me/shop.git#v*'
  minictl follow add 'git@github.com:me/shop.git#preview/*' --domain preview.example.org

The server polls the branch, builds the images and runs `up`. It makes an ssh key for a private repository, and prints the public half.
Anybody who can push to the branch has the rights of a deploy key.
A pattern such as v* deploys the tag with the highest version. One with a slash, such as preview/*, makes a preview of each branch.
To change a setting, type the command again with all of its options. The password is kept.")]
pub(crate) struct AddArgs {
    /// The repository, the branch or a pattern, and the directory of the compose files if that is
    /// not the top
    #[arg(value_name = "URL#BRANCH[:DIR]")]
    pub(crate) source: String,
    /// Set the name of the application (default: that of the repository, or of DIR)
    #[arg(short = 'p', long, alias = "project-name", value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Read this compose file of the repository; several files are merged (default: compose.yaml)
    #[arg(short, long = "file", value_name = "FILE")]
    pub(crate) files: Vec<String>,
    /// Read variables for the compose files from this file of the repository (default: .env)
    #[arg(long = "env-file", value_name = "FILE")]
    pub(crate) env_files: Vec<String>,
    /// Check the branch this often
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = spec::duration::parse)]
    pub(crate) interval: Duration,
    /// Allow something outside the stack, as for 'key create'
    #[arg(long, value_name = "KIND=VALUE")]
    pub(crate) allow: Vec<String>,
    /// Change a quota, as for 'key create'
    #[arg(long, value_name = "NAME=AMOUNT", value_parser = quota)]
    pub(crate) quota: Vec<(String, u64)>,
    /// Give the application your login for this registry (see 'minictl login'), for its images and
    /// base images; anyone who can push can use it
    #[arg(long = "login", value_name = "REGISTRY")]
    pub(crate) logins: Vec<String>,
    /// Read the password or the token for an address such as https://USER@HOST/PATH from standard
    /// input
    #[arg(long)]
    pub(crate) password_stdin: bool,
    /// Trust the key that the ssh server has now, although it had another one before
    #[arg(long)]
    pub(crate) new_host_key: bool,
    #[command(flatten, next_help_heading = "Previews")]
    pub(crate) previews: PreviewArgs,
}

#[derive(Debug, Default, PartialEq, clap::Args)]
pub(crate) struct PreviewArgs {
    /// Serve the site of branch preview/NAME as NAME.DOMAIN
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) domain: Option<String>,
    /// Start each preview with a copy of this application's volumes; anyone who can push can
    /// read them
    #[arg(long, value_name = "APPLICATION")]
    pub(crate) data_from: Option<String>,
    /// Keep at most this many previews; further branches wait [default: 5]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..=50))]
    pub(crate) max_previews: Option<u32>,
    /// Let previews decrypt files of SOPS with the repository's key, also those of production
    #[arg(long)]
    pub(crate) decrypt: bool,
}

/// List the followed branches, each with its last commit and what has become of it
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl follow ls
  minictl follow ls --format '{{.PublicKey}}'")]
pub(crate) struct LsArgs {
    /// List only this application and its previews
    #[arg(short, long, value_name = "NAME")]
    pub(crate) project_name: Option<String>,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// Check a branch at once, and wait until its newest commit is deployed
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl follow now shop
  minictl follow now --force shop
  minictl follow now --commit v1.4.2 shop

Exit codes: 0 the newest commit was deployed, now or earlier; 1 it has failed, or the repository can't be read.")]
pub(crate) struct NowArgs {
    /// Deploy the commit even if it has failed or was rolled back
    #[arg(long)]
    pub(crate) force: bool,
    /// Deploy this commit or tag instead, which stays until a new commit changes the application
    #[arg(long, value_name = "ID|TAG", value_parser = revision)]
    pub(crate) commit: Option<String>,
    /// Deploy the commit even if it replaces data with an empty volume, or ends its backups
    #[arg(long)]
    pub(crate) ignore_warnings: bool,
    /// Name of the application
    #[arg(value_name = "APPLICATION")]
    pub(crate) name: String,
}

/// Deploy no new commits until 'follow resume'
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl follow pause shop")]
pub(crate) struct PauseArgs {
    /// Name of the application
    #[arg(value_name = "APPLICATION")]
    pub(crate) name: String,
}

/// Deploy new commits again after 'follow pause'
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl follow resume shop")]
pub(crate) struct ResumeArgs {
    /// Name of the application
    #[arg(value_name = "APPLICATION")]
    pub(crate) name: String,
}

/// Stop following a branch; the application keeps running
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl follow rm shop")]
pub(crate) struct RmArgs {
    /// Name of the application
    #[arg(value_name = "APPLICATION")]
    pub(crate) name: String,
}

/// List the services whose tag refers to a newer image in its registry
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl outdated

It pulls nothing, and a tag that has not moved doesn't count against the limit of Docker Hub.
To update a service, run `minictl up -d --pull always SERVICE`. With `pull_policy: daily`, that happens by itself.
Exit codes: 0 all registries have answered, 1 a tag could not be checked.")]
pub(crate) struct OutdatedArgs {
    /// Check only this application
    #[arg(short, long, value_name = "NAME")]
    pub(crate) project_name: Option<String>,
    /// Format the output: table, json, or a template such as '{{.Service}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// Refuses what Git would take for more than the name of a commit.
fn revision(text: &str) -> Result<String, &'static str> {
    if !model::following::Follower::is_revision(text) {
        return Err("use the ID of a commit, or the name of a tag");
    }
    Ok(text.to_owned())
}

impl FollowCommand {
    /// Declares where the verb runs. The files that it names are in the repository.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Add(args) if !args.logins.is_empty() => Reach::host_or_cluster().with_logins(),
            _ => Reach::host_or_cluster(),
        }
    }
}

impl OutdatedArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let OutdatedArgs {
            project_name: _,
            format: _,
        } = self;
        Reach::host_or_cluster().with_logins()
    }
}
