//! `minictl follow add`.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, SystemTime};

use console::warn;
use follow::{Error, Remote, Source, Store, Trust};
use model::following::{Follower, FollowerSpec};
use orchestrator::following::note_check;
use project::Runner;

use super::now::check_and_report;
use crate::arguments::follow::AddArgs;
use crate::commands::cluster::single;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(super) fn add(args: AddArgs, invocation: &Invocation) -> Outcome {
    let mut source = read_source(&args, invocation)?;
    let name = checked_name(args.name.clone().unwrap_or_else(|| source.default_name()))?;
    refuse_project(&name, invocation)?;
    let store = Store::new(single::ensure(invocation)?);

    let known = store.load()?.followers.remove(&name);
    if let Some(earlier) = known.as_ref().map(|known| Source::of(&known.spec)) {
        if !earlier.is_same(&source) && args.name.is_none() {
            return Err(Failure::new(format!(
                "{name} follows {earlier}; to change that, add `--name {name}`, or choose another name"
            )));
        }
        source.keep_login(&earlier);
    }

    let mut follower = known.unwrap_or_default();
    if args.new_host_key {
        follower.known_hosts.clear();
    }
    follower.spec = follower_spec(args, &source)?;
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
    check_and_report(&store, &name, false)
}

/// Returns the source with its password, and warns of what others can read.
fn read_source(args: &AddArgs, invocation: &Invocation) -> Result<Source, Failure> {
    let mut source: Source = args.source.parse()?;
    if source.has_password() {
        warn("other users can see a password on the command line; use --password-stdin");
    }
    if source.is_unencrypted() {
        warn(&format!(
            "{source} is not encrypted, so anybody on the way can read its password and have their own code deployed; use https:// or ssh"
        ));
    }

    if args.password_stdin {
        invocation.caller.open_input(false)?;
        let input = io::read_to_string(io::stdin())?;
        match input.trim_end_matches(['\r', '\n']) {
            "" => return Err(Failure::new("standard input has no password")),
            password => source.set_password(password)?,
        }
    }
    Ok(source)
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

/// A commit is deployed as a stack, which can't have the name of a project.
fn refuse_project(name: &str, invocation: &Invocation) -> Result<(), Failure> {
    if !invocation.is_local() {
        return Ok(());
    }

    let engine = invocation.engine_without_heal()?;
    if !Runner::new(&engine, name, &|_| {}).containers()?.is_empty() {
        return Err(Failure::new(format!(
            "{name} is a project of this host, and only a stack can follow a branch; make one of it with `minictl compose adopt`, or choose another --name"
        )));
    }
    Ok(())
}

fn follower_spec(args: AddArgs, source: &Source) -> Result<FollowerSpec, Failure> {
    if args.interval < Duration::from_secs(1) {
        return Err(Failure::new("--interval must be at least 1s"));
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
    let trust = Trust::for_stack()?;

    // It starts without host keys, so that a new one shows that the server has answered.
    let known_hosts = std::mem::take(&mut follower.known_hosts);
    let directory = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o700))
        .tempdir()?;
    let remote = Remote::open(follower, directory.path(), trust)?;
    let head = remote.head();
    let shown = remote.known_hosts()?;
    follower.known_hosts = follow::add_host_keys(&known_hosts, &shown)?;

    match head {
        Ok(_) => Ok(None),
        Err(Error::Program(_, refusal)) if !shown.is_empty() => Ok(Some(refusal)),
        Err(error @ Error::Program(..))
            if source.local_path().is_some() && trust == Trust::None =>
        {
            Err(Failure::new(format!(
                "can't read {source}: {error}\nA repository on this host must be readable by all users."
            )))
        }
        Err(error @ Error::Program(..)) if !source.uses_ssh() && !source.has_password() => {
            Err(Failure::new(format!(
                "can't read {source}: {error}\nFor a private repository, use its ssh address, or https://USER@HOST/PATH with --password-stdin."
            )))
        }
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
