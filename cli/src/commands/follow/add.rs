//! `minictl follow add`.

use std::time::{Duration, SystemTime};

use console::warn;
use follow::{Error, Remote, Source, Store};
use model::following::{Follower, FollowerSpec};
use orchestrator::following::note_check;
use project::Runner;

use super::now::check_and_report;
use super::scope::{host_store, store_of};
use crate::arguments::follow::AddArgs;
use crate::commands::system::timer::has_timer;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(super) fn add(args: AddArgs, invocation: &Invocation) -> Outcome {
    let source: Source = args.source.parse()?;
    let name = checked_name(args.name.clone().unwrap_or_else(|| source.default_name()))?;
    let store = choose_store(&name, args.local, invocation)?;
    let spec = follower_spec(args, &source, &store)?;

    let known = store.load()?.followers.remove(&name);
    if let Some(known) = known.as_ref().map(|known| Source::of(&known.spec))
        && !known.is_same(&source)
        && !spec.is_named
    {
        return Err(Failure::new(format!(
            "{name} follows {known}; to change that, add `--name {name}`, or choose another name"
        )));
    }
    let mut follower = Follower {
        spec,
        known_hosts: String::new(),
        ..known.unwrap_or_default()
    };
    if follower.private_key.is_empty() {
        match follow::add_key(&mut follower, &name) {
            Err(Error::NotInstalled(..)) if !source.uses_ssh() => {}
            result => result?,
        }
    }

    let refusal = try_repository(&mut follower, &source)?;
    note_check(
        &mut follower.outage,
        refusal.as_deref(),
        SystemTime::now().into(),
    );
    save(&store, &name, &follower)?;
    print(&format!("{name} follows {source}\n"))?;
    if matches!(store, Store::Host(_)) && !has_timer(invocation)? {
        warn(
            "new commits are only found if mini-jobs.timer is active, or something else runs `minictl system jobs --run` every minute",
        );
    }

    let key = &follower.public_key;
    if let Some(refusal) = refusal {
        print(&format!(
            "Nothing is deployed yet, because the repository can't be read: {refusal}\n\n\
             Add this key to the repository as a read-only deploy key:\n\n{key}\n\n\
             The next check deploys it. To see that at once, run `minictl follow now {name}`.\n"
        ))?;
        return Ok(0);
    }
    if !key.is_empty() {
        print(&format!("Its public key, for ssh and for SOPS: {key}\n"))?;
    }
    check_and_report(&store, &name, false, invocation)
}

/// Fails unless an application can have this name.
fn checked_name(name: String) -> Result<String, Failure> {
    if name.is_empty() {
        return Err(Failure::new(
            "the application needs a name; add --name NAME",
        ));
    }
    let request = compose::Request {
        stack: name,
        ..compose::Request::default()
    };
    compose::project_name(&request).map_err(|error| Failure::of(&error))
}

/// As with `up`, an application stays what it is, and a new one is a stack in a cluster.
fn choose_store(name: &str, is_local: bool, invocation: &Invocation) -> Result<Store, Failure> {
    if is_local {
        return host_store(invocation);
    }
    if invocation.is_local() {
        let engine = invocation.engine_without_heal()?;
        if !Runner::new(&engine, name, &|_| {}).containers()?.is_empty() {
            return host_store(invocation);
        }
    }
    store_of(name, invocation)
}

fn follower_spec(args: AddArgs, source: &Source, store: &Store) -> Result<FollowerSpec, Failure> {
    if args.interval < Duration::from_secs(1) {
        return Err(Failure::new("--interval must be at least 1s"));
    }
    if matches!(store, Store::Host(_)) && !(args.allow.is_empty() && args.quota.is_empty()) {
        return Err(Failure::new(
            "--allow and --quota limit only a stack; a project may do everything on its host, so leave them out",
        ));
    }
    orchestrator::keys::check_allowances(&args.allow).map_err(|error| Failure::of(&error))?;

    Ok(FollowerSpec {
        url: source.url.clone(),
        branch: source.branch.clone(),
        directory: source.directory.clone(),
        is_named: args.name.is_some(),
        files: args.files,
        env_files: args.env_files,
        interval_ms: spec::duration::whole_millis(args.interval),
        allowances: args.allow,
        quotas: args.quota.into_iter().collect(),
    })
}

/// Reads the branch once, and notes the key of an ssh server. If that has answered, but refuses the
/// follower's key, this returns its words. Any other failure is an error.
fn try_repository(follower: &mut Follower, source: &Source) -> Result<Option<String>, Failure> {
    let home = tempfile::tempdir()?;
    let remote = Remote::open(follower, home.path())?;
    let head = remote.head();
    follower.known_hosts = remote.known_hosts()?;

    match head {
        Ok(_) => Ok(None),
        Err(Error::Program(_, refusal)) if !follower.known_hosts.is_empty() => Ok(Some(refusal)),
        Err(error @ Error::Program(..)) if !source.uses_ssh() => Err(Failure::new(format!(
            "can't read {source}: {error}\nFor a private repository, use its ssh address, or https://USER:TOKEN@HOST/PATH."
        ))),
        Err(error) => Err(format!("can't read {source}: {}", sys::error::chain(&error)).into()),
    }
}

/// Stores the settings and the keys. With new settings, the newest commit is deployed again.
fn save(store: &Store, name: &str, follower: &Follower) -> Result<(), Error> {
    store.update(|following| {
        let stored = following.followers.entry(name.to_owned()).or_default();
        let only_interval = FollowerSpec {
            interval_ms: follower.spec.interval_ms,
            ..stored.spec.clone()
        };
        stored.forced |= only_interval != follower.spec;
        stored.requested += 1;

        stored.spec.clone_from(&follower.spec);
        stored.private_key.clone_from(&follower.private_key);
        stored.public_key.clone_from(&follower.public_key);
        stored.known_hosts.clone_from(&follower.known_hosts);
        stored.outage.clone_from(&follower.outage);
        Ok(())
    })
}
