//! From the messages of a client to a request for the builder.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;

use bollard_buildkit_proto::moby::buildkit::v1::{
    CacheOptionsEntry, Exporter, SolveRequest, frontend,
};
use builder::{
    BuiltImages, Dockerfile, Error, ExternalCache, Output, Request, Result, Source, Target,
};
use images::{Layout, Reference};
use spec::size::ByteSize;

use crate::client::{self, CONTEXT, Client};
use crate::content::ClientLayout;
use crate::files;
use crate::session::Session;

/// Clients insist on an address for `host-gateway`, but that depends on the network of the step. So
/// they get this reserved one, which is translated back.
pub(crate) const HOST_GATEWAY: &str = "240.0.0.1";
/// The beginning of the URL of a context on the client's standard input.
const UPLOAD: &str = "http://buildkit-session";

/// The two messages of a build.
pub(crate) struct BuildMessages<'a> {
    pub(crate) control: &'a SolveRequest,
    pub(crate) frontend: &'a frontend::SolveRequest,
    pub(crate) session: &'a Arc<Session>,
    /// The results of other builds, by their names in `frontend`.
    pub(crate) inputs: HashMap<String, Arc<BuiltImages>>,
}

impl BuildMessages<'_> {
    /// Reads the Dockerfile, and saves an uploaded context in `workspace`. The path of an output
    /// is a name in the directory from which it will be sent.
    pub(crate) fn request(&self, workspace: &Path) -> Result<Request> {
        let option = |key: &str| self.frontend.frontend_opt.get(key).map(String::as_str);
        match &*self.frontend.frontend {
            "dockerfile.v0" => {}
            other => {
                dockerfile::check_frontend(option("source").unwrap_or(other)).map_err(invalid)?
            }
        }
        let mut request = options(&self.frontend.frontend_opt)?;
        self.add_outputs(&mut request)?;
        let is_allowed = |name| {
            self.control
                .entitlements
                .iter()
                .any(|entitlement| entitlement == name)
        };
        (request.allow_host_network, request.allow_privileged) =
            (is_allowed("network.host"), is_allowed("security.insecure"));

        let remote = option("context");
        let name = option("filename")
            .unwrap_or("Dockerfile")
            .trim_start_matches('/');
        // With a URL or an archive as the context, clients announce a policy even if there is none.
        let has_policy = !self.control.source_policy_session.is_empty();
        if has_policy && remote.is_none() || self.control.source_policy.is_some() {
            return Err(Error::Policy);
        }
        request.policy = has_policy.then(|| format!("{name}.rego").into());
        let mut ignore_file = None;
        if let Some(directory) =
            option("dockerfilekey").or(remote.is_none().then_some("dockerfile"))
        {
            let names = ["", ".dockerignore", ".rego"].map(|ending| format!("{name}{ending}"));
            let [text, ignore, policy] =
                files::read(self.session, directory, names).map_err(Error::io("read", name))?;
            if has_policy && policy.is_some() {
                return Err(Error::Policy);
            }
            let text = text.ok_or_else(|| {
                invalid(format!(
                    "the file {name} doesn't exist; create it, or name another Dockerfile with -f"
                ))
            })?;
            (request.dockerfile, ignore_file) = (Dockerfile::Read(name.to_owned(), text), ignore);
        } else if name != "Dockerfile" {
            request.dockerfile = Dockerfile::Path(name.into());
        }

        let client = Arc::new(Client {
            session: self.session.clone(),
            project: self.project(&request),
            ignore_file,
            no_cache: request.no_cache,
        });
        request.context = match remote {
            None if self.frontend.frontend_inputs.contains_key(CONTEXT) => return Err(no_graphs()),
            None => Source::Client(client.clone(), CONTEXT.to_owned()),
            Some(url) => match url.strip_prefix(UPLOAD) {
                Some(id) => {
                    let path = workspace.join(CONTEXT);
                    client::save_upload(self.session, id, &path)
                        .map_err(Error::io("receive", "the context"))?;
                    Source::Path(path)
                }
                None => self.source(url, &client)?,
            },
        };
        for (key, value) in &self.frontend.frontend_opt {
            if let Some(name) = key.strip_prefix("context:") {
                request
                    .contexts
                    .insert(name.to_owned(), self.source(value, &client)?);
            }
        }
        request.client = Some(client);
        Ok(request)
    }

    /// Returns a key for the project, made of all that hints at which directories the client means.
    /// The client doesn't send their paths.
    fn project(&self, request: &Request) -> String {
        let options = self
            .control
            .frontend_attrs
            .iter()
            .chain(&self.frontend.frontend_opt);
        let hints: BTreeMap<_, _> = options
            .filter(|(key, _)| key.starts_with("vcs:localdir:") || key.starts_with("sharedkey:"))
            .collect();
        let name = request
            .outputs
            .iter()
            .flat_map(|output| &output.names)
            .find_map(|name| name.parse::<Reference>().ok());
        format!(
            "{hints:?} {:?}",
            name.map(|reference| reference.familiar_name())
        )
    }

    fn source(&self, text: &str, client: &Arc<Client>) -> Result<Source> {
        Ok(match text.split_once(':').unwrap_or_default() {
            ("local", name) => Source::Client(client.clone(), name.to_owned()),
            ("input", name) => Source::Built(self.inputs.get(name).ok_or_else(no_graphs)?.clone()),
            ("oci-layout", rest) => {
                let (store, entry) = builder::layout_reference(rest.trim_start_matches('/'));
                Source::Layout(self.layout(format!("oci:{store}"), entry))
            }
            (scheme, _) => match Source::parse(text, Path::new("")) {
                source @ (Source::Url(_) | Source::Git(_) | Source::Image(_))
                    if scheme != "file" =>
                {
                    source
                }
                _ => {
                    return Err(invalid(format!(
                        "the context {text} is neither a URL, a Git repository nor an image"
                    )));
                }
            },
        })
    }

    fn layout(&self, store: String, entry: Option<String>) -> Arc<dyn Layout> {
        Arc::new(ClientLayout {
            session: self.session.clone(),
            store,
            entry,
        })
    }

    fn add_outputs(&self, request: &mut Request) -> Result<()> {
        let control = self.control;
        // Before 0.13, buildx has one output in other fields.
        let only = Exporter {
            r#type: control.exporter_deprecated.clone(),
            attrs: control.exporter_attrs_deprecated.clone(),
        };
        let exporters = if control.exporters.is_empty() {
            &vec![only]
        } else {
            &control.exporters
        };
        for (position, exporter) in exporters.iter().enumerate() {
            let mut attributes = BTreeMap::from_iter(exporter.attrs.clone());
            // These are for the client itself.
            attributes
                .retain(|key, _| !["prefer-image-digest", "context", "dest"].contains(&&**key));
            let kind = match &*exporter.r#type {
                "" => "cacheonly",
                "moby" | "image" => "image",
                other => {
                    attributes.insert("dest".to_owned(), format!("output-{position}"));
                    other
                }
            };
            let mut output = Output::new(kind, attributes)
                .map_err(|why| invalid(format!("invalid --output: {why}")))?;
            if let Target::Layout(layout) = &mut output.target {
                *layout = self.layout("export".to_owned(), None);
            }
            request.outputs.push(output);
        }
        let cache = |entry: &CacheOptionsEntry| {
            // The client itself removes old blobs.
            let attributes = entry
                .attrs
                .clone()
                .into_iter()
                .filter(|(key, _)| key != "reset")
                .collect();
            let cache = ExternalCache::new(&entry.r#type, attributes, |path, entry| {
                self.layout(format!("local:{path}"), entry)
            });
            cache.map_err(|why| invalid(format!("invalid cache of type {}: {why}", entry.r#type)))
        };
        if let Some(caches) = &control.cache {
            request.cache_from = caches.imports.iter().map(cache).collect::<Result<_>>()?;
            request.cache_to = caches.exports.iter().map(cache).collect::<Result<_>>()?;
        }
        Ok(())
    }
}

/// The options of the Dockerfile frontend that need no session. Unknown ones are refused.
fn options(options: &HashMap<String, String>) -> Result<Request> {
    let mut request = Request::default();
    for (key, value) in options {
        let list = value.split_terminator(',');
        match key.split_once(':').unwrap_or((key, "")) {
            ("build-arg", name) => drop(request.args.insert(name.to_owned(), value.clone())),
            ("label", name) => drop(request.labels.insert(name.to_owned(), value.clone())),
            ("target", _) => request.target = Some(value.clone()),
            ("platform", _) => request.platform = Some(value.clone()),
            ("no-cache", _) => {
                (request.no_cache, request.no_cache_stages) =
                    (value.is_empty(), list.map(str::to_owned).collect())
            }
            ("image-resolve-mode", _) => request.pull = value == "pull",
            ("force-network-mode", _) => request.network = Some(value.parse().map_err(invalid)?),
            ("shm-size", _) => request.shm_size = Some(ByteSize(value.parse().map_err(invalid)?)),
            ("ulimit", _) => {
                request.ulimits = list
                    .map(str::parse)
                    .collect::<Result<_, _>>()
                    .map_err(invalid)?
            }
            ("add-hosts", _) => {
                for host in list {
                    let (name, address) = host.split_once('=').unwrap_or((host, ""));
                    let address = if address == HOST_GATEWAY {
                        "host-gateway"
                    } else {
                        address
                    };
                    request
                        .extra_hosts
                        .push(format!("{name}:{address}").parse().map_err(invalid)?);
                }
            }
            ("requestid", _) => {
                return Err(invalid(
                    "--check and --call are not available: this builder has no lint rules, and only builds",
                ));
            }
            ("attest", _) if value.contains("disabled=true") => {}
            // The caller reads these.
            ("context" | "filename" | "dockerfilekey" | "source" | "sharedkey" | "vcs", _) => {}
            // These repeat what is said elsewhere, or are hints for BuildKit's own parts.
            (
                "cache-imports" | "cmdline" | "frontend.caps" | "input" | "input-metadata"
                | "local-sessionid",
                _,
            ) => {}
            _ => {
                return Err(invalid(format!(
                    "the option {key} is not supported in a build; leave it out"
                )));
            }
        }
    }
    Ok(request)
}

pub(crate) fn no_graphs() -> Error {
    invalid(
        "only Dockerfiles are built here, not LLB; if this is a bake file or a policy in a repository, check that out first",
    )
}

fn invalid(why: impl ToString) -> Error {
    Error::Invalid(why.to_string())
}
