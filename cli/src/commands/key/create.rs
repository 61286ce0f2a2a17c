//! `minictl key create`.

use std::time::Duration;

use api::v1::{CreateKeyRequest, RemoveKeyRequest};
use client::Client;
use console::warn;
use identity::{Credential, DeployCredential, IdentityError, NodeKey, TrustBundle};
use model::DeployKey;
use spec::duration::Span;

use crate::arguments::quota::quota;
use crate::commands::cluster::single;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Create a key with which a colleague or a CI job deploys and operates applications
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl key create ci -p shop --allow host=shop.example.org --expires 30d
  minictl key create alice -p shop -p blog --allow option=shell --allow option=tunnel
  minictl key create support -p shop --read-only
  minictl key create ci -p shop --quota tasks=500 --quota memory=16g

The key is printed only once. Its holder puts it in the environment variable MINI_KEY, or logs in to the page of 'minid --ui' with it.
It may deploy, roll back, restart, scale and stop its applications, run their jobs, and set their variables.
It may keep using the ports and host names that only they serve now.
By default, each may have 50 services, 200 tasks, 10 networks, 20 ports, 200 volumes and 32m of secrets and configs, and may reserve half of the cluster's memory and CPUs.
If a command needs more, the error lists the missing --allow and --quota options.")]
pub(crate) struct Args {
    /// Let the key reach this application, which need not exist yet; repeat it for several
    #[arg(
        short = 'p',
        long = "project-name",
        alias = "stack",
        value_name = "NAME",
        required = true
    )]
    stacks: Vec<String>,
    /// Allow only commands that change nothing, and show no variables, plans or build logs
    #[arg(long, conflicts_with_all = ["allow", "quota"])]
    read_only: bool,
    /// Allow more: option=shell (exec, debug, cp, and all of option=run), option=tunnel
    /// (port-forward), option=run (compose run with any command), or something outside the
    /// application, such as host=NAME, port=8080 or bind=PATH
    #[arg(long, value_name = "KIND=VALUE")]
    allow: Vec<String>,
    /// Change a quota: services, tasks, networks, ports, volumes, files, memory or cpus
    #[arg(long, value_name = "NAME=AMOUNT", value_parser = quota)]
    quota: Vec<(String, u64)>,
    /// Let the key expire after this time
    #[arg(long, value_name = "DURATION", default_value = "90d")]
    expires: Span,
    /// Name of the key
    #[arg(value_name = "NAME")]
    name: String,
}

pub(crate) fn create(args: Args, invocation: &Invocation) -> Outcome {
    let key = DeployKey {
        name: args.name,
        stacks: args.stacks,
        read_only: args.read_only,
        allowances: args.allow,
        quotas: args.quota.into_iter().collect(),
        ..DeployKey::default()
    };
    if key.is_of_follower() {
        return Err(Failure::new(format!(
            "names such as {} are for the keys of followed branches; choose another name",
            key.name
        )));
    }

    let client = single::ensure(invocation)?;
    let name = key.name.clone();
    let (mut credential, missing) = issue(&client, key, args.expires.0)?;

    // The port opens only for a key that the manager has accepted.
    if credential
        .managers
        .iter()
        .any(|one| api::connect::is_local(one))
    {
        if let Err(failure) = single::open(&client, None, invocation) {
            client.remove_key(RemoveKeyRequest { name })?;
            return Err(failure);
        }
        credential.managers = vec![client.host()?.advertise_address];
    }

    if !missing.is_empty() && !args.read_only {
        warn(&format!(
            "this key can't deploy or operate its applications as they run now; that needs --allow {}",
            missing.join(" --allow ")
        ));
    }
    if args.read_only {
        warn("this key reads what its applications and their health checks print, even a secret");
    }
    print(&format!("{}\n", credential.encode()))?;
    Ok(0)
}

/// Creates a key that lasts for `life`. Also returns the allowances that it lacks to deploy its
/// stack as that runs now.
pub(crate) fn issue(
    client: &Client,
    key: DeployKey,
    life: Duration,
) -> Result<(DeployCredential, Vec<String>), Failure> {
    let failed = |error: IdentityError| Failure::of(&error);
    let private = NodeKey::generate().map_err(failed)?;
    let reply = client.create_key(CreateKeyRequest {
        key: Some(key),
        life_s: life.as_secs(),
        request_pem: private.request_pem().map_err(failed)?,
    })?;

    let credential = DeployCredential {
        managers: reply.manager_addresses,
        credential: Credential {
            key_pem: private.pem(),
            chain_pem: reply.certificate_pem,
            bundle: TrustBundle::from_pem(&reply.roots_pem).map_err(failed)?,
        },
    };
    Ok((credential, reply.missing))
}
