//! The arguments of `minictl follow` and `minictl outdated`.

use std::time::Duration;

use clap::Subcommand;

use super::quota::quota;
use crate::arguments::reach::Reach;

/// Deploy each new commit of a Git branch
#[derive(Debug, Subcommand)]
pub(crate) enum FollowCommand {
    Add(AddArgs),
    Logs(LogsArgs),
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

The server polls the branch, builds the images and runs `up`. It makes an ssh key for a private repository, and prints the public half.
On one server, anybody who can push to the branch is root there. In a cluster, they have the rights of a deploy key.
To change a setting, type the command again with all of its options. The password is kept.")]
pub(crate) struct AddArgs {
    /// The repository, the branch, and the directory of the compose files if that is not the top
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
    /// Read the password or the token for an address such as https://USER@HOST/PATH from standard
    /// input
    #[arg(long)]
    pub(crate) password_stdin: bool,
    /// Trust the key that the ssh server has now, although it had another one before
    #[arg(long)]
    pub(crate) new_host_key: bool,
}

/// Show the end of the output of the last commit's build and deployment
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl follow logs shop")]
pub(crate) struct LogsArgs {
    /// Name of the application
    pub(crate) name: String,
}

/// List the followed branches, each with its last commit and what has become of it
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl follow ls
  minictl follow ls --format '{{.PublicKey}}'")]
pub(crate) struct LsArgs {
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

Exit codes: 0 the newest commit was deployed, now or earlier; 1 it has failed, or the repository can't be read.")]
pub(crate) struct NowArgs {
    /// Deploy the commit even if it has failed or was rolled back
    #[arg(long)]
    pub(crate) force: bool,
    /// Name of the application
    pub(crate) name: String,
}

/// Deploy no new commits until 'follow resume'
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl follow pause shop")]
pub(crate) struct PauseArgs {
    /// Name of the application
    pub(crate) name: String,
}

/// Deploy new commits again after 'follow pause'
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl follow resume shop")]
pub(crate) struct ResumeArgs {
    /// Name of the application
    pub(crate) name: String,
}

/// Stop following a branch, and delete its key; the application keeps running
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl follow rm shop")]
pub(crate) struct RmArgs {
    /// Name of the application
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
    /// Format the output: table, json, or a template such as '{{.Service}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

impl FollowCommand {
    /// Declares where the verb runs. The files that it names are in the repository.
    pub(crate) fn reach(&self) -> Reach {
        Reach::host_or_cluster()
    }
}

impl OutdatedArgs {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        let OutdatedArgs { format: _ } = self;
        Reach::host_or_cluster().with_logins()
    }
}
