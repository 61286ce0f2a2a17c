//! The options of `minictl build`, and the request that they make.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::path::Path;

use builder::{Dockerfile, ExternalCache, Output, Request, Source, Target};
use remote::Caller;
use remote::build_inputs::agent;

use crate::arguments::image::build::{BuildArgs, Privilege, ProgressMode};
use crate::failure::Failure;
use crate::output::pairs;

impl BuildArgs {
    pub(super) fn progress_mode(&self) -> ProgressMode {
        if self.quiet {
            ProgressMode::Quiet
        } else {
            self.progress
        }
    }

    pub(super) fn request(&self, caller: &Caller) -> Result<Request, Failure> {
        let given = [&["SOURCE_DATE_EPOCH".to_owned()], &self.args[..]].concat();
        let args = spec::environment::resolve(&given, &|name| caller.variable(name))
            .map_err(String::from)?;
        let context = Source::parse(&self.path, Path::new(""));
        let secret = |text: &String| {
            remote::build_inputs::secret(text, |name| caller.variable(name).is_some())
                .map(remote::build::secret)
                .map_err(|why| Failure::new(format!("invalid --secret {text}: {why}")))
        };
        let request = Request {
            dockerfile: self.dockerfile(&context, caller)?,
            context,
            contexts: contexts(&self.contexts)?,
            args: pairs(&args),
            target: self.target.clone(),
            platform: Some(self.platform.join(",")).filter(|list| !list.is_empty()),
            tags: self.tags.clone(),
            labels: spec::environment::labels(&self.labels).map_err(String::from)?,
            outputs: self.outputs()?,
            cache_from: caches("--cache-from", &self.cache_from, Path::new(""))?,
            cache_to: caches("--cache-to", &self.cache_to, Path::new(""))?,
            client: None,
            policy: None,
            earlier_builds: BTreeMap::new(),
            tenant: None,
            pull: self.pull,
            no_cache: self.no_cache,
            no_cache_stages: self.no_cache_filter.clone(),
            secrets: self.secrets.iter().map(secret).collect::<Result<_, _>>()?,
            ssh: self.ssh.iter().map(|text| agent(text)).collect(),
            network: self.network.clone(),
            extra_hosts: self.extra_hosts.clone(),
            shm_size: self.shm_size,
            ulimits: self.ulimits.clone(),
            allow_host_network: self.allow.contains(&Privilege::HostNetwork),
            allow_privileged: self.allow.contains(&Privilege::Insecure),
        };
        if writes_to_stdout(&request) && io::stdout().is_terminal() {
            return Err(Failure::new(
                "refusing to write an archive to a terminal; add dest=FILE, or redirect the output",
            ));
        }
        Ok(remote::build::adapt(request, caller)?)
    }

    fn outputs(&self) -> Result<Vec<Output>, Failure> {
        let parse = |text: &String| {
            Output::parse(text, self.push)
                .map_err(|why| Failure::new(format!("invalid --output {text}: {why}")))
        };
        let mut outputs = self
            .outputs
            .iter()
            .map(parse)
            .collect::<Result<Vec<_>, _>>()?;
        if self.push
            && !outputs
                .iter()
                .any(|output| matches!(output.target, Target::Registry | Target::RegistryByDigest))
        {
            outputs.push(Output::to(Target::Registry));
        }
        if (self.load || outputs.is_empty())
            && !outputs
                .iter()
                .any(|output| matches!(output.target, Target::Image | Target::Registry))
        {
            outputs.push(Output::default());
        }
        for output in &mut outputs {
            for text in &self.annotations {
                output
                    .annotate(text)
                    .map_err(|why| format!("invalid --annotation {text}: {why}"))?;
            }
        }
        Ok(outputs)
    }

    /// As with Docker, the path starts at the current directory, unless the context is not a
    /// directory.
    fn dockerfile(&self, context: &Source, caller: &Caller) -> Result<Dockerfile, Failure> {
        Ok(match (&self.file, context) {
            (None, _) => Dockerfile::Default,
            (Some(file), Source::Stdin) if file == "-" => {
                return Err(Failure::new(
                    "the context and the Dockerfile can't both be on standard input; put the Dockerfile into the archive",
                ));
            }
            (Some(file), _) if file == "-" => Dockerfile::Text(caller.read_input()?),
            (Some(file), Source::Path(path)) if caller.files().is_directory(path) => {
                Dockerfile::Path(caller.directory()?.join(file))
            }
            (Some(file), _) => Dockerfile::Path(file.clone()),
        })
    }
}

pub(super) fn writes_to_stdout(request: &Request) -> bool {
    let mut outputs = request.outputs.iter();
    outputs.any(|output| matches!(output.target, Target::Tar(None) | Target::Archive(None)))
}

/// `option` is for errors. Relative paths start at `directory`.
pub(crate) fn caches(
    option: &str,
    texts: &[String],
    directory: &Path,
) -> Result<Vec<ExternalCache>, Failure> {
    let parse = |text: &String| {
        ExternalCache::parse(text, directory)
            .map_err(|why| Failure::new(format!("invalid {option} {text}: {why}")))
    };
    texts
        .iter()
        .filter(|text| !text.is_empty())
        .map(parse)
        .collect()
}

fn contexts(texts: &[String]) -> Result<BTreeMap<String, Source>, Failure> {
    let context = |text: &String| match text.split_once('=') {
        Some((name, source)) if !name.is_empty() && !source.is_empty() => {
            Ok((name.to_owned(), Source::parse(source, Path::new(""))))
        }
        _ => Err(Failure::new(format!(
            "invalid --build-context {text}: use NAME=SOURCE, such as docs=../docs"
        ))),
    };
    texts.iter().map(context).collect()
}
