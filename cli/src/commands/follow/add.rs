//! `minictl follow add`.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, SystemTime};

use console::warn;
use follow::{Error, Remote, Source, Store, Trust};
use model::MountKind;
use model::following::{Follower, FollowerSpec, PreviewSpec, Repository};
use orchestrator::following::note_check;
use orchestrator::following::previews::deploys_differently;
use project::Runner;
use registries::reference::Reference;

use super::check::names_in_use;
use super::now::{Request, check_and_report};
use crate::arguments::follow::{AddArgs, PreviewArgs};
use crate::cluster_volumes;
use crate::commands::cluster::single;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

const DEFAULT_MAX_PREVIEWS: u32 = 5;

pub(super) fn add(args: &AddArgs, invocation: &Invocation) -> Outcome {
    let mut source = read_source(args, invocation)?;
    let name = checked_name(match &args.name {
        Some(name) => name.clone(),
        None if source.has_previews() => format!("{}-preview", source.default_name()),
        None => source.default_name(),
    })?;
    let mut spec = follower_spec(args, &source, invocation)?;
    refuse_project(&name, invocation)?;
    let store = Store::new(single::ensure(invocation)?);

    let mut following = store.load()?;
    // A second spelling would get a second key and a second clone.
    if !following.repositories.contains_key(&spec.repository) {
        for known in following.repositories.keys() {
            source.spell_like(known);
        }
        spec.repository = source.public_url();
    }

    if let Some(known) = following.followers.get(&name) {
        check_change(&name, known, &source, args.name.is_some())?;
    } else if source.has_previews() && names_in_use(store.client())?.contains(&name) {
        // All previews would get its variables.
        return Err(Failure::new(format!(
            "{name} is the name of an application; give the previews another one with --name"
        )));
    }
    if let Some(other) = &args.previews.data_from {
        check_data_source(other, &store)?;
    }

    let mut repository = following
        .repositories
        .remove(&spec.repository)
        .unwrap_or_default();
    source.keep_login(&Source::at(&repository.url));
    repository.url.clone_from(&source.url);
    if args.new_host_key {
        repository.known_hosts.clear();
    }
    if repository.private_key.is_empty() {
        match follow::add_key(&mut repository, &name) {
            Err(Error::NotInstalled(..)) if !source.uses_ssh() => {}
            result => result?,
        }
    }

    let refusal = try_repository(&mut repository, &source)?;
    let key = save(&store, &name, &spec, &repository, refusal.as_deref())?;
    print(&format!("{name} follows {source}\n"))?;

    if let Some(refusal) = refusal {
        print(&format!(
            "Nothing is deployed yet, because the repository can't be read: {refusal}\n\n\
             Add this key to the repository as a read-only deploy key:\n\n{key}\n\n\
             The next check deploys it. To see that at once, run `minictl follow now {name}`.\n"
        ))?;
        return Ok(0);
    }
    if !key.is_empty() {
        print(&format!(
            "The repository's public key, for ssh and for SOPS: {key}\n"
        ))?;
    }
    check_and_report(&store, &name, &Request::default())
}

/// Fails unless a follower may be given this source.
fn check_change(
    name: &str,
    known: &Follower,
    source: &Source,
    is_named: bool,
) -> Result<(), Failure> {
    let earlier = Source::of(&known.spec);
    let advice = if let Some(preview) = &known.preview {
        format!(
            "it is a preview, so change the settings of {} with the pattern of its branches",
            preview.parent
        )
    } else if known.makes_previews() != source.has_previews() {
        "previews need a name of their own, so choose another one with --name".to_owned()
    } else if earlier.is_same(source) || (is_named && !source.has_previews()) {
        return Ok(());
    } else if source.has_previews() {
        // Otherwise a mistake would remove all previews with their data.
        format!("choose another name, or first run `minictl follow rm {name}`")
    } else {
        format!("to change that, add `--name {name}`, or choose another name")
    };
    Err(Failure::new(format!("{name} follows {earlier}; {advice}")))
}

fn check_data_source(stack: &str, store: &Store) -> Result<(), Failure> {
    let Some(view) = store.client().find_stack(stack)? else {
        return Err(Failure::new(format!(
            "--data-from: stack {stack} doesn't exist; see `minictl stack ls`"
        )));
    };

    let mut uncopied = Vec::new();
    for service in view
        .services
        .iter()
        .filter_map(|view| view.service.as_ref())
    {
        let mounts = service.spec.task.container.mounts.iter();
        let written = mounts.filter(|mount| mount.kind() == MountKind::Bind && !mount.read_only);
        uncopied.extend(written.filter_map(|mount| mount.local_source()));
    }
    let mut anonymous = cluster_volumes::list(store.client())?;
    anonymous.retain(|volume| {
        volume.name.starts_with(&format!("{stack}_")) && cluster_volumes::is_anonymous(volume)
    });
    uncopied.extend(anonymous.into_iter().map(|volume| volume.name));
    if !uncopied.is_empty() {
        warn(&format!(
            "previews only get a copy of named volumes and of what is mounted inside those, so they may lack {}",
            uncopied.join(", ")
        ));
    }
    warn(&format!(
        "anybody who can push such a branch can read all data of {stack}, and so can the visitors of a preview if its code lets them"
    ));
    Ok(())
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

fn follower_spec(
    args: &AddArgs,
    source: &Source,
    invocation: &Invocation,
) -> Result<FollowerSpec, Failure> {
    if args.interval < Duration::from_secs(1) {
        return Err(Failure::new("--interval must be at least 1s"));
    }
    orchestrator::keys::check_allowances(&args.allow).map_err(|error| Failure::of(&error))?;

    let logins = args
        .logins
        .iter()
        .map(|registry| login(registry, invocation));
    Ok(FollowerSpec {
        repository: source.public_url(),
        reference: source.reference.clone(),
        directory: source.directory.clone(),
        is_named: args.name.is_some(),
        files: args.files.clone(),
        env_files: args.env_files.clone(),
        interval_ms: spec::duration::whole_millis(args.interval),
        allowances: args.allow.clone(),
        quotas: args.quota.iter().cloned().collect(),
        logins: logins.collect::<Result<_, _>>()?,
        previews: preview_spec(&args.previews, source)?,
    })
}

/// Returns the name of a registry as references have it, and the caller's login for it.
fn login(registry: &str, invocation: &Invocation) -> Result<(String, String), Failure> {
    let image: Reference = format!("{registry}/image")
        .parse()
        .map_err(|error| Failure::of(&error))?;
    let Some(login) = crate::registry::credentials(&image, invocation)? else {
        return Err(Failure::new(format!(
            "you have no password for {registry}; run `minictl login {registry}` first"
        )));
    };
    Ok((
        image.registry().to_owned(),
        String::from_utf8_lossy(&login.auth).into_owned(),
    ))
}

fn preview_spec(args: &PreviewArgs, source: &Source) -> Result<Option<PreviewSpec>, Failure> {
    if !source.has_previews() {
        return if *args == PreviewArgs::default() {
            Ok(None)
        } else {
            Err(Failure::new(
                "the options of previews need a pattern of branches, such as URL#preview/*",
            ))
        };
    }

    let domain = args
        .domain
        .as_ref()
        .map(|domain| domain.trim_start_matches("*.").to_lowercase());
    if let Some(domain) = &domain {
        model::http::check_host(domain).map_err(|error| format!("--domain: {error}"))?;
    }
    Ok(Some(PreviewSpec {
        domain,
        limit: args.max_previews.unwrap_or(DEFAULT_MAX_PREVIEWS),
        data_from: args.data_from.clone(),
        decrypts: args.decrypt,
    }))
}

/// Reads the repository once, and notes the key of an ssh server. If that has answered, but refuses
/// the repository's key, this returns its words. Any other failure is an error.
fn try_repository(repository: &mut Repository, source: &Source) -> Result<Option<String>, Failure> {
    let trust = Trust::for_stack()?;

    // It starts without host keys, so that a new one shows that the server has answered.
    let known_hosts = std::mem::take(&mut repository.known_hosts);
    let directory = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o700))
        .tempdir()?;
    let remote = Remote::open(repository, directory.path(), trust)?;
    let references = remote.references();
    let shown = remote.known_hosts()?;
    repository.known_hosts = follow::add_host_keys(&known_hosts, &shown)?;

    match references {
        // A pattern may well match nothing yet.
        Ok(known) if source.reference.contains('*') || known.contains_key(&source.reference) => {
            Ok(None)
        }
        Ok(_) => Err(Failure::new(format!(
            "can't read {source}: the repository has no branch of that name; for a tag, write #refs/tags/NAME"
        ))),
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

/// Stores the settings and the credentials, and returns the repository's public key. With new
/// settings, the newest commit is deployed again.
fn save(
    store: &Store,
    name: &str,
    spec: &FollowerSpec,
    repository: &Repository,
    refusal: Option<&str>,
) -> Result<String, Error> {
    store.update(|following| {
        let follower = following.followers.entry(name.to_owned()).or_default();
        if follower.attempt.is_some() && deploys_differently(&follower.spec, spec) {
            follower.order(None, false);
        } else {
            follower.request_check();
        }
        follower.spec.clone_from(spec);
        note_check(&mut follower.outage, refusal, SystemTime::now().into());
        following.forget_unused_repositories();

        // Another command may have made a key meanwhile, and printed it.
        let stored = following
            .repositories
            .entry(spec.repository.clone())
            .or_default();
        if stored.private_key.is_empty() {
            stored.clone_from(repository);
        }
        stored.url.clone_from(&repository.url);
        stored.known_hosts.clone_from(&repository.known_hosts);
        Ok(stored.public_key.clone())
    })
}
