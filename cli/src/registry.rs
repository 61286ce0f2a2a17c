//! Registry lookups before services are deployed: resolves an image's name, so that all nodes run
//! the same image, and finds the credentials that nodes need to pull it.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::Endpoint;
use console::warn;
use model::pinning::{pin, tagged};
use model::{RegistryAuth, ServiceSpec};
use registries::auth::Credentials;
use registries::config_file;
use registries::digest::Digest;
use registries::reference::Reference;

use crate::cluster_images;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// Flags of every verb that hands images to the cluster.
#[derive(Debug, clap::Args)]
pub(crate) struct RegistryArgs {
    /// Send your registry credentials (see minictl login) to the nodes
    #[arg(long)]
    pub(crate) with_registry_auth: bool,
}

/// Whether a name is replaced by what it stands for now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Resolve {
    Always,
    /// Only where it is another name than that of the service that runs.
    Changed,
    Never,
}

/// Reads the word after `--resolve-image`.
pub(crate) fn resolve(word: &str) -> Result<Resolve, Failure> {
    match word {
        "always" => Ok(Resolve::Always),
        "changed" => Ok(Resolve::Changed),
        "never" => Ok(Resolve::Never),
        _ => Err(Failure::new("use always, changed or never")),
    }
}

impl RegistryArgs {
    /// Puts digests, platforms and credentials into the specs. `running` are the services as they
    /// are. A registry that does not answer is no reason not to go on.
    ///
    /// # Errors
    /// An image's name cannot be read, or credentials that were asked for.
    pub(crate) fn prepare<'a>(
        &self,
        specs: impl IntoIterator<Item = &'a mut ServiceSpec>,
        running: &[ServiceSpec],
        resolve: Resolve,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        let mut specs: Vec<&mut ServiceSpec> = specs.into_iter().collect();
        let mut mounted: Vec<_> = specs.iter().map(|spec| stand_ins(spec)).collect();

        let own = specs.iter_mut().map(|spec| &mut **spec);
        let all = own.chain(mounted.iter_mut().flatten()).collect();
        self.prepare_each(all, &with_stand_ins(running), resolve, invocation)?;

        for (spec, mounted) in specs.into_iter().zip(mounted) {
            for ServiceSpec { name, task, .. } in &mounted {
                let auth = &task.container.registry_auth;
                if auth.is_some() && *auth != spec.task.container.registry_auth {
                    warn(&format!(
                        "service {name}: nodes get only the credentials for the registry of the service's own image; if {} needs others, send it with `minictl push --cluster`",
                        task.container.image
                    ));
                }
            }
            mount_images_of(spec, mounted);
        }
        Ok(())
    }

    /// Prepares the own image of each spec.
    fn prepare_each(
        &self,
        mut specs: Vec<&mut ServiceSpec>,
        running: &[ServiceSpec],
        resolve: Resolve,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        // Nobody would read a warning. And a node that has an image runs it without a login, so the
        // authors of a commit have to show that they can pull it.
        let must_exist = invocation.caller.is_unattended();

        let mut lookups: BTreeMap<String, Reference> = BTreeMap::new();

        for spec in &mut specs {
            let reference = reference(spec)?;
            if self.with_registry_auth {
                spec.task.container.registry_auth = credentials(&reference, invocation)?;
            }

            let now = running.iter().find(|known| known.name == spec.name);
            let known = now.filter(|known| runs(known, &spec.task.container.image));
            let image = &spec.task.container.image;
            let is_unproven = must_exist
                && !reference.is_in_cluster()
                && running
                    .iter()
                    .all(|known| known.task.container.image != *image);
            match (resolve, known) {
                (Resolve::Changed, Some(known)) => keep_image(spec, known),
                (Resolve::Never, _) => {}
                _ if reference.digest().is_some() && !is_unproven => {}
                _ if reference.is_in_cluster() => {
                    if !pin_in_cluster(spec, &reference, invocation)? {
                        let advice = match invocation.endpoint() {
                            Endpoint::Key(_) => format!(
                                " that this deploy key may use; push it, or create a key with `--allow image={}`",
                                reference.familiar_name()
                            ),
                            _ => "; push it with `minictl push --cluster`".to_owned(),
                        };
                        return Err(Failure::new(format!(
                            "service {}: the cluster has no image {reference}{advice}",
                            spec.name
                        )));
                    }
                }
                _ => {
                    lookups.insert(spec.task.container.image.clone(), reference);
                }
            }
        }

        let answers = match (invocation.this_host, lookups.keys().next()) {
            (_, None) => BTreeMap::new(),
            (Some(host), _) => host.look_up(&lookups, invocation)?,
            (None, Some(image)) => {
                invocation.require_host()?;
                return Err(Failure::new(format!(
                    "this minictl looks up images only through a host with ssh://; use one, or write {image} with its digest"
                )));
            }
        };

        let mut warned = BTreeSet::new();
        for spec in specs {
            let image = spec.task.container.image.clone();
            match answers.get(&image) {
                None => {}
                Some(Ok(_)) if image.contains('@') => {}
                Some(Ok((digest, platforms))) => pin(spec, &image, digest, platforms),
                Some(Err(why)) => {
                    let now = running.iter().find(|known| known.name == spec.name);
                    let is_pinned = |known: &&ServiceSpec| known.task.container.image.contains('@');
                    match now.filter(|known| runs(known, &image)).filter(is_pinned) {
                        Some(known) => {
                            keep_image(spec, known);
                            warn(&format!(
                                "can't look up image {image}; the service keeps its current one: {why}"
                            ));
                        }
                        // An image of the cluster never stands in for one of a named registry.
                        None if lookups[&image].registry() == "docker.io"
                            && pin_in_cluster(spec, &lookups[&image], invocation)
                                .unwrap_or(false) => {}
                        None if must_exist => {
                            return Err(Failure::new(format!(
                                "service {}: can't look up image {image}: {why}\nPush it. If it is private, type `minictl follow add` again, and add `--login {}`.",
                                spec.name,
                                lookups[&image].registry()
                            )));
                        }
                        None if !warned.insert(image.clone()) => {}
                        None => warn(&format!(
                            "can't look up image {image}; nodes may run different versions of it: {why}\n\
                             If you have built it, send it to the nodes with `minictl push --cluster {image}`, and use {}.",
                            lookups[&image].in_cluster()
                        )),
                    }
                }
            }
        }

        Ok(())
    }
}

/// Returns a spec for each image that a service mounts, as if another service ran that image. So
/// the rules for the own image of a service hold for these too.
pub(crate) fn stand_ins(spec: &ServiceSpec) -> Vec<ServiceSpec> {
    let mut stand_ins = Vec::new();
    for mount in &spec.task.container.mounts {
        if let Some(image) = mount.image() {
            let mut stand_in = ServiceSpec {
                name: format!("{} at {}", spec.name, mount.target),
                ..ServiceSpec::default()
            };
            image.clone_into(&mut stand_in.task.container.image);
            stand_ins.push(stand_in);
        }
    }
    stand_ins
}

pub(crate) fn with_stand_ins(specs: &[ServiceSpec]) -> Vec<ServiceSpec> {
    let mounted = specs.iter().flat_map(stand_ins);
    specs.iter().cloned().chain(mounted).collect()
}

/// Makes a service mount the images that its [`stand_ins`] have got.
pub(crate) fn mount_images_of(spec: &mut ServiceSpec, stand_ins: Vec<ServiceSpec>) {
    let mounts = spec.task.container.mounts.iter_mut();
    for (mount, stand_in) in mounts
        .filter(|mount| mount.image().is_some())
        .zip(stand_ins)
    {
        mount.source = stand_in.task.container.image;
    }
}

/// Gives a service the versions of the images that it mounts, as [`keep_version`] does for its own.
pub(crate) fn keep_mounted_versions(
    spec: &mut ServiceSpec,
    running: &[ServiceSpec],
) -> Result<(), Failure> {
    let mut mounted = stand_ins(spec);
    for stand_in in &mut mounted {
        keep_version(stand_in, &with_stand_ins(running))?;
    }
    mount_images_of(spec, mounted);
    Ok(())
}

/// Gives a service the version of its image that the stack runs. A service that is new to an image
/// gets that of the others, so that renaming a database doesn't upgrade it.
///
/// An image of the cluster keeps only its name, because pushing it there asks for an update.
pub(crate) fn keep_version(spec: &mut ServiceSpec, running: &[ServiceSpec]) -> Result<(), Failure> {
    let wanted = reference(spec)?;
    if wanted.is_in_cluster() || wanted.digest().is_some() {
        return Ok(());
    }

    let (own, others): (Vec<_>, Vec<_>) = running.iter().partition(|known| known.name == spec.name);
    for known in own.into_iter().chain(others) {
        if !known.task.container.image.contains('@') {
            continue;
        }

        let name: Reference = names(known).parse().map_err(|error| Failure::of(&error))?;
        if name.canonical() == wanted.canonical() {
            keep_image(spec, known);
            break;
        }

        // `compose adopt` has pushed it, because no registry had this version.
        if known.name == spec.name && name.canonical() == wanted.in_cluster().canonical() {
            names(known).clone_into(&mut spec.task.container.image);
            break;
        }
    }
    Ok(())
}

fn reference(spec: &ServiceSpec) -> Result<Reference, Failure> {
    let image = &spec.task.container.image;
    image
        .parse()
        .map_err(|error| Failure::of(&error).with_code(125))
        .map_err(|failure: Failure| {
            let code = failure.code();
            let message = failure.into_message();
            Failure::new(format!("service {}: {message}", spec.name)).with_code(code)
        })
}

/// The image of a service without the digest.
fn names(spec: &ServiceSpec) -> &str {
    let image = &spec.task.container.image;
    image.split_once('@').map_or(image, |(name, _)| name)
}

/// Whether a service has the image of that name, of whatever digest.
pub(crate) fn runs(spec: &ServiceSpec, image: &str) -> bool {
    tagged(names(spec)) == tagged(image)
}

/// The image of the service that runs, whatever its name stands for now.
pub(crate) fn keep_image(spec: &mut ServiceSpec, known: &ServiceSpec) {
    spec.task
        .container
        .image
        .clone_from(&known.task.container.image);
    spec.task
        .placement
        .platforms
        .clone_from(&known.task.placement.platforms);
}

/// `web:2` becomes `cluster.local/web:2@sha256:...` if it was pushed to the cluster. Returns
/// whether it was.
fn pin_in_cluster(
    spec: &mut ServiceSpec,
    reference: &Reference,
    invocation: &Invocation,
) -> Result<bool, Failure> {
    let name = reference.in_cluster();
    let found = cluster_images::list(&invocation.client()?, &name.to_string())?.pop();
    let found = found.and_then(|view| view.image).unwrap_or_default();
    let Ok(digest) = found.image_id().parse::<Digest>() else {
        return Ok(false);
    };
    pin(spec, &name.to_string(), &digest, &[found.platform]);
    Ok(true)
}

/// What Docker's configuration has for the image's registry.
pub(crate) fn credentials(
    reference: &Reference,
    invocation: &Invocation,
) -> Result<Option<RegistryAuth>, Failure> {
    let found = config_file::find(reference.registry(), &invocation.caller.logins())?;
    match encoded(&found) {
        Ok(auth) => Ok(auth),
        Err(kind) => {
            warn(&format!(
                "the credentials for {} are {kind}, which can't be sent to the nodes",
                reference.registry()
            ));
            Ok(None)
        }
    }
}

/// As Docker's configuration has it; refused is what has neither name nor password.
fn encoded(credentials: &Credentials) -> Result<Option<RegistryAuth>, &'static str> {
    match credentials {
        Credentials::Anonymous => Ok(None),
        Credentials::Basic { username, password } => Ok(Some(RegistryAuth {
            auth: STANDARD.encode(format!("{username}:{password}")).into(),
        })),
        Credentials::IdentityToken(_) => Err("an identity token"),
        Credentials::RegistryToken(_) => Err("a registry token"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(image: &str) -> ServiceSpec {
        let mut spec = ServiceSpec::default();
        spec.task.container.image = image.to_owned();
        spec
    }

    #[test]
    fn an_image_keeps_its_name_beside_its_digest() {
        fn check(image: &str, expected: &str) {
            let mut spec = spec(image);
            let digest = format!("sha256:{}", "a".repeat(64));
            let found = ["arm64", "arm64", "amd64"].map(|architecture| model::Platform {
                os: "linux".to_owned(),
                architecture: architecture.to_owned(),
            });
            pin(&mut spec, image, &digest, &found);
            assert_eq!(spec.task.container.image, format!("{expected}@{digest}"));
            assert_eq!(names(&spec), expected);
            assert!(runs(&spec, image) && runs(&spec, expected));
            assert!(!runs(&spec, &format!("{image}@{digest}")) && !runs(&spec, "redis:6"));
            let platforms: Vec<&str> = spec
                .task
                .placement
                .platforms
                .iter()
                .map(|of| of.architecture.as_str())
                .collect();
            assert_eq!(platforms, ["arm64", "amd64"]);
        }
        check("redis", "redis:latest");
        check("redis:7", "redis:7");
        check("host:5000/team/api", "host:5000/team/api:latest");
        check("host:5000/team/api:2", "host:5000/team/api:2");
    }

    #[test]
    fn a_service_keeps_the_version_of_an_unchanged_name() {
        for (own, other, wanted, expected) in [
            ("db:17@own", "db:17@other", "db:17", "db:17@own"),
            (
                "db:latest@own",
                "web",
                "docker.io/library/db",
                "db:latest@own",
            ),
            ("db:17@own", "web", "db:18", "db:18"),
            ("db:16@own", "db:17@other", "db:17", "db:17@other"),
            (
                "cluster.local/db:17@own",
                "web",
                "db:17",
                "cluster.local/db:17",
            ),
            (
                "cluster.local/db:17@own",
                "web",
                "cluster.local/db:17",
                "cluster.local/db:17",
            ),
        ] {
            let mut running = [spec(other), spec(own)];
            running[0].name = "other".to_owned();
            let mut service = spec(wanted);
            keep_version(&mut service, &running).unwrap();
            assert_eq!(service.task.container.image, expected);
        }
    }

    #[test]
    fn a_name_and_a_password_are_encoded_as_docker_does() {
        let basic = Credentials::Basic {
            username: "me".to_owned(),
            password: "it".to_owned(),
        };
        assert_eq!(
            encoded(&basic).unwrap().unwrap().auth,
            "bWU6aXQ=".as_bytes()
        );
        assert_eq!(encoded(&Credentials::Anonymous), Ok(None));
        assert!(encoded(&Credentials::RegistryToken("t".to_owned())).is_err());
    }
}
