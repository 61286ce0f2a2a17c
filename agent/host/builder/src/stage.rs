//! Builds one stage: takes each step from the cache, or runs it.

use dockerfile::{Action, Stage, Step};
use images::{CachedStep, Digest, Layer};
use jiff::Timestamp;

use crate::context::Instructions;
use crate::copy::{self, Sources};
use crate::document::Document;
use crate::error::Result;
use crate::progress::{Running, Tracker};
use crate::session::{Session, chain_id};
use crate::{base, cache, run};

/// Raise it when the same action on the same files begins to give another layer.
const KEY_VERSION: u32 = 2;

/// Builds a stage. It waits for another stage only at the step that reads it. `prefix` begins the
/// titles of its steps.
pub(crate) fn build(
    session: &Session<'_>,
    stage: &Stage,
    prefix: &str,
    instructions: &Instructions,
    tracker: &Tracker<'_>,
) -> Result<Document> {
    let base = stage.base.as_ref().map(|base| session.document(base));
    let mut document = match base.transpose()?.flatten() {
        Some(base) => base.clone(),
        None => Document::empty(base::platform(&stage.platform)?),
    };
    let request = session.request;
    let mut uncached = request.no_cache_stages.iter();
    let use_cache =
        !request.no_cache && !uncached.any(|name| name.eq_ignore_ascii_case(&stage.name));
    let epoch = session.epoch.map(|epoch| epoch.to_string());
    let total = stage.steps.iter().flat_map(|step| &step.action).count();
    let mut number = 0;
    for step in &stage.steps {
        let Some(action) = &step.action else {
            document.add(&step.history, None, epoch.clone());
            continue;
        };
        for input in action.inputs() {
            session.document(input)?;
        }
        number += 1;
        let title = format!("[{prefix}{} {number}/{total}] {}", stage.name, step.text);
        let made = tracker.step(&title, |running| {
            let builder = StepBuilder {
                session,
                below: &document,
                step,
                running,
                use_cache,
            };
            builder.build(action)
        });
        let (key, made) = made.map_err(|error| instructions.blame(Some(step.lines), error))?;
        document.lineage = Some(cache::key(&(&document.lineage, action, &made.created)));
        document.steps.extend(key.map(|key| (key, made.clone())));
        let time = epoch.clone().unwrap_or(made.created);
        document.add(&step.history, Some(made.layer), Some(time));
    }
    document.finish(stage, epoch);
    Ok(document)
}

struct StepBuilder<'a> {
    session: &'a Session<'a>,
    /// The image before the step.
    below: &'a Document,
    step: &'a Step,
    running: &'a Running<'a>,
    use_cache: bool,
}

impl StepBuilder<'_> {
    fn build(&self, action: &Action) -> Result<(Option<Digest>, CachedStep)> {
        let session = self.session;
        let running = self.running;
        let layers = &self.below.layers[..];
        match action {
            Action::MakeDirectory { path, owner } => self.cached(
                layers,
                || Ok(self.key(layers, action, ())),
                || copy::make_directory(session, layers, path, owner.as_deref()),
            ),
            Action::Run(command) => {
                let hosts = &session.request.extra_hosts;
                let name = session.request.args.get(run::HOSTNAME_ARGUMENT);
                let checksums = || {
                    run::checksums(session, command, running).map(|files| {
                        files
                            .into_iter()
                            .chain(name.map(cache::key))
                            .collect::<Vec<_>>()
                    })
                };
                self.cached(
                    layers,
                    || Ok(self.key(layers, action, (checksums()?, hosts))),
                    || run::run(session, self.below, command, running),
                )
            }
            Action::Copy(files) => {
                let sources = Sources::new(session, files, running);
                let owner = copy::owner(session, layers, files.chown.as_deref())?;
                let parents = if files.link { &[] } else { layers };
                let (key, mut made) = self.cached(
                    parents,
                    || Ok(self.key(parents, action, (sources.checksums()?, owner))),
                    || session.write_layer(parents, |tree| sources.copy_to(tree, owner)),
                )?;
                if files.link {
                    made.layer = session
                        .store
                        .stack_layer(&made.layer, layers, &session.lease)?;
                }
                Ok((key, made))
            }
        }
    }

    /// The key depends on the layers below and on the steps that made them. `COPY --link` has none
    /// below it.
    fn key(&self, below: &[Layer], action: &Action, inputs: impl serde::Serialize) -> Digest {
        let latest_time = self.session.layer_options().latest_time;
        let below = chain_id(below).map(|layers| (layers, &self.below.lineage));
        let key = cache::key(&(KEY_VERSION, below, action, inputs, latest_time));
        self.session.request.scoped(key)
    }

    /// Takes the step's layer from the cache, or makes it and puts it there. Also returns its key,
    /// if it is in the cache now.
    fn cached(
        &self,
        parents: &[Layer],
        key: impl Fn() -> Result<Digest>,
        make: impl FnOnce() -> Result<Layer>,
    ) -> Result<(Option<Digest>, CachedStep)> {
        let Session { store, lease, .. } = self.session;
        let before = key()?;
        // If another build runs the same step, this one waits and uses the result.
        let mut _lock = None;
        let mut imported = None;
        if self.use_cache {
            _lock = Some(self.session.cache.lock_step(&before, self.running)?);
            if let Some(cached) = store.cached_step(&before, lease)? {
                self.running.mark_cached();
                return Ok((Some(before), cached));
            }
            imported = self
                .session
                .imports
                .fetch(&before, parents, lease, self.running)?;
        }
        let (layer, created) = match imported.inspect(|_| self.running.mark_cached()) {
            Some(imported) => imported,
            None => (make()?, Timestamp::now().to_string()),
        };
        let made = CachedStep {
            layer,
            created,
            instruction: self.step.text.clone(),
        };
        // If a file was edited meanwhile, the layer may not be what the key says.
        if key().is_ok_and(|after| after == before) {
            store.cache_step(&before, &made)?;
            return Ok((Some(before), made));
        }
        Ok((None, made))
    }
}
