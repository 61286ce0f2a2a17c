//! A build from beginning to end: read the Dockerfile, plan, build the stages, write the result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use dockerfile::{Dockerfile, Input, Options, Plan, Planned};
use engine::Engine;
use images::{Image, Platform};
use jiff::Timestamp;

use crate::cache::Cache;
use crate::context::{Context, Instructions};
use crate::error::{Error, Result};
use crate::progress::{self, Progress, Tracker};
use crate::request::{Request, Source};
use crate::session::Session;
use crate::{base, output, run, stage};

/// Builds an image. Returns it, unless the request's outputs are only files.
///
/// # Errors
/// The first step that fails, or [`Error::Cancelled`]. The steps that were completed stay in the cache.
pub fn build(engine: &Engine, request: &Request, progress: &dyn Progress) -> Result<Option<Image>> {
    let names = output::names(&request.tags)?;
    let options = options(request)?;
    let tracker = Tracker::new(progress);
    let store = engine.store()?;
    let mut session = Session {
        engine,
        store,
        request,
        cache: Cache::open(engine)?,
        lease: store.lease("a running build")?,
        epoch: epoch(request)?,
        contexts: BTreeMap::new(),
        images: BTreeMap::new(),
        stages: Vec::new(),
    };
    let instructions = tracker.step("load the Dockerfile", |step| {
        let mut context = Context::open(engine, &session.cache, &request.context, step)?;
        let instructions = context.instructions(&request.dockerfile)?;
        session.contexts.insert(None, context);
        Ok(instructions)
    })?;
    let plan = plan(&mut session, &instructions, &options, &tracker)?;
    for warning in &plan.warnings {
        tracker.warn(&format!("{}: {warning}", instructions.place(warning.lines)));
    }
    prepare(&mut session, &plan, &instructions, &tracker)?;

    let built = in_parallel(plan.stages.iter().enumerate(), |(index, stage)| {
        let built = stage::build(&session, stage, &instructions, &tracker);
        session.stages[index].get_or_init(|| built.as_ref().ok().cloned());
        built
    });
    let mut contexts = session.contexts.values();
    let saved = contexts.try_for_each(|context| context.checksums.save());
    let target = built?.pop().expect("a plan has its target");
    saved?;
    output::write(&session, &target, &names, &tracker)
}

fn options(request: &Request) -> Result<Options> {
    let target = request
        .platform
        .as_deref()
        .map(base::platform)
        .transpose()?;
    let context = |(name, source): (&String, &Source)| match source {
        Source::Image(image) => (name.clone(), Some(image.clone())),
        _ => (name.clone(), None),
    };
    Ok(Options {
        args: request.args.clone(),
        target: request.target.clone(),
        labels: request.labels.clone(),
        contexts: request.contexts.iter().map(context).collect(),
        build_platform: Platform::host().to_string(),
        target_platform: target.unwrap_or_default().to_string(),
    })
}

fn epoch(request: &Request) -> Result<Option<Timestamp>> {
    let text = request.args.get("SOURCE_DATE_EPOCH");
    let parse = |text: &String| {
        let seconds = text.parse().ok().filter(|seconds| *seconds >= 0);
        let time = seconds.and_then(|seconds| Timestamp::from_second(seconds).ok());
        time.ok_or_else(|| {
            Error::Invalid(format!(
                "invalid SOURCE_DATE_EPOCH {text:?}: use seconds since 1970, such as 1700000000"
            ))
        })
    };
    text.filter(|text| !text.is_empty()).map(parse).transpose()
}

/// Plans the build, and gets the images that the planner asks for.
fn plan(
    session: &mut Session<'_>,
    instructions: &Instructions,
    options: &Options,
    tracker: &Tracker<'_>,
) -> Result<Plan> {
    let mistake = |mistake| instructions.mistake(mistake);
    let file = Dockerfile::parse(&instructions.text).map_err(mistake)?;
    let mut configs = BTreeMap::new();
    loop {
        let missing = match dockerfile::plan(&file, options, &configs).map_err(mistake)? {
            Planned::Ready(plan) => return Ok(plan),
            Planned::NeedsImages(missing) => missing,
        };
        let (engine, pull) = (session.engine, session.request.pull);
        let found = in_parallel(missing, |(name, lines)| {
            let document = tracker.step(&format!("FROM {}", name.reference), |step| {
                base::resolve(engine, &session.lease, &name, pull, step)
            });
            let document = document.map_err(|error| instructions.blame(Some(lines), error))?;
            Ok((name, document))
        })?;
        for (name, document) in found {
            configs.insert(name.clone(), document.config.clone());
            session.images.insert(name, document);
        }
    }
}

/// Refuses commands that could never run, before time is spent on others, and opens the additional contexts that the plan reads.
fn prepare(
    session: &mut Session<'_>,
    plan: &Plan,
    instructions: &Instructions,
    tracker: &Tracker<'_>,
) -> Result<()> {
    let mut names = BTreeSet::new();
    for step in plan.stages.iter().flat_map(|stage| &stage.steps) {
        let Some(action) = &step.action else { continue };
        if let dockerfile::Action::Run(command) = action {
            run::check_allowed(command, session.request)
                .map_err(|error| instructions.blame(Some(step.lines), error))?;
        }
        for input in action.inputs() {
            if let Input::Context(Some(name)) = input {
                names.insert(name);
            }
        }
    }
    for name in names {
        let source = &session.request.contexts[name];
        let context = tracker.step(&format!("load the context {name}"), |step| {
            Context::open(session.engine, &session.cache, source, step)
        })?;
        session.contexts.insert(Some(name.clone()), context);
    }
    session.stages.resize_with(plan.stages.len(), OnceLock::new);
    Ok(())
}

/// Does `work` for all items at once.
fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    progress::all(sys::parallel::in_parallel(items, work))
}
