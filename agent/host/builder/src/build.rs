//! A build from beginning to end: read the Dockerfile, plan, build the stages, write the result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, OnceLock};

use dockerfile::{Dockerfile, Input, Options, Plan, PlanOutcome};
use engine::Engine;
use images::Platform;
use jiff::Timestamp;

use crate::built::BuiltImages;
use crate::cache::Cache;
use crate::context::{Context, Instructions};
use crate::document::{Document, Steps};
use crate::error::{Error, Result};
use crate::external_cache::Imports;
use crate::output::{self, Exported};
use crate::parallel::in_parallel;
use crate::progress::{Progress, Tracker};
use crate::request::{self, Request, Source};
use crate::session::Session;
use crate::{base, run, stage};

/// The build argument that sets the times in the image (reproducible-builds.org).
const EPOCH: &str = "SOURCE_DATE_EPOCH";

/// Builds an image for each platform of the request, and writes them to its outputs.
///
/// # Errors
/// The first step that fails, or [`Error::Cancelled`]. The steps that were completed stay in the
/// cache.
pub fn build(engine: &Engine, request: &Request, progress: &dyn Progress) -> Result<Exported> {
    output::export(
        engine,
        request,
        &solve(engine, request, progress)?,
        progress,
    )
}

/// The first half of [`build`]: it builds one platform after the other, and writes nothing.
///
/// # Errors
/// As [`build`].
pub fn solve(engine: &Engine, request: &Request, progress: &dyn Progress) -> Result<BuiltImages> {
    let platforms = platforms(request)?;
    output::check(request, &platforms)?;
    let tracker = Tracker::new(progress, 0);
    let store = engine.images().store()?;
    let mut session = Session {
        engine,
        store,
        request,
        cache: Cache::open(engine)?,
        lease: store.lease("a running build")?,
        imports: Imports::default(),
        epoch: None,
        contexts: BTreeMap::new(),
        images: BTreeMap::new(),
        stages: Vec::new(),
        turn: Mutex::new(()),
    };
    let instructions = tracker.step("load the Dockerfile", |step| {
        // A client is only asked for files when the plan says which.
        if let (Source::Client(..), request::Dockerfile::Read(name, text)) =
            (&request.context, &request.dockerfile)
        {
            return Ok(Instructions::new(name, text));
        }
        let mut context = Context::open(engine, &session.cache, &request.context, request, step)?;
        if let Some(path) = &request.policy
            && context.read_inside(path)?.is_some()
        {
            return Err(Error::Policy);
        }
        let instructions = context.instructions(&request.dockerfile)?;
        session.contexts.insert(None, context);
        Ok(instructions)
    })?;
    let mistake = |mistake| instructions.mistake(mistake);
    let file = Dockerfile::parse(&instructions.text).map_err(mistake)?;
    session.imports = Imports::read(engine, request, &tracker)?;
    let mut documents = Vec::new();
    let mut steps = Steps::new();
    for platform in &platforms {
        let prefix = match platforms.len() {
            1 => String::new(),
            _ => format!("{platform} "),
        };
        let mut options = options(request, platform);
        let mut time = dockerfile::global_argument(&file, &options, EPOCH).map_err(mistake)?;
        if time.as_deref() == Some("context") {
            time = session
                .contexts
                .get(&None)
                .and_then(|context| context.time.clone());
            options
                .args
                .insert(EPOCH.to_owned(), time.clone().unwrap_or_default());
        }
        session.epoch = epoch(time.as_ref())?;
        let plan = plan(&mut session, &file, &instructions, &options, &tracker)?;
        for warning in plan.warnings.iter().filter(|_| documents.is_empty()) {
            tracker.warn(&format!("{}: {warning}", instructions.place(warning.lines)));
        }
        prepare(&mut session, &plan, &instructions, &tracker)?;
        let mut built = stages(&session, &plan, &prefix, &instructions, &tracker)?;
        steps.extend(built.iter().flat_map(|built| built.steps.clone()));
        documents.push((
            platform.clone(),
            built.pop().expect("a plan has its target"),
        ));
    }
    Ok(BuiltImages {
        documents,
        steps,
        lease: session.lease,
        reported: tracker.started(),
    })
}

/// Builds all stages of a plan. `prefix` begins the titles of their steps.
fn stages(
    session: &Session<'_>,
    plan: &Plan,
    prefix: &str,
    instructions: &Instructions,
    tracker: &Tracker<'_>,
) -> Result<Vec<Document>> {
    let built = in_parallel(plan.stages.iter().enumerate(), |(index, stage)| {
        let built = stage::build(session, stage, prefix, instructions, tracker);
        session.stages[index].get_or_init(|| built.as_ref().ok().cloned());
        built
    });
    let mut contexts = session.contexts.values();
    let saved = contexts.try_for_each(|context| context.checksums.save());
    built.and_then(|built| saved.map(|()| built))
}

/// The platforms to build for, each once.
fn platforms(request: &Request) -> Result<Vec<Platform>> {
    let Some(list) = &request.platform else {
        return Ok(vec![Platform::host()]);
    };
    let mut platforms = Vec::new();
    for text in list.split(',') {
        let platform = base::platform(text)?;
        if !platforms.contains(&platform) {
            platforms.push(platform);
        }
    }
    Ok(platforms)
}

fn options(request: &Request, target: &Platform) -> Options {
    let context = |(name, source): (&String, &Source)| match source {
        Source::Image(image) => (name.clone(), Some(image.clone())),
        Source::Layout(_) | Source::Built(_) => {
            (name.clone(), Some(format!("{}{name}", base::OF_CONTEXT)))
        }
        _ => (name.clone(), None),
    };
    Options {
        args: request.args.clone(),
        target: request.target.clone(),
        labels: request.labels.clone(),
        contexts: request.contexts.iter().map(context).collect(),
        build_platform: Platform::host().to_string(),
        target_platform: target.to_string(),
    }
}

fn epoch(text: Option<&String>) -> Result<Option<Timestamp>> {
    let parse = |text: &String| {
        let seconds = text.parse().ok().filter(|seconds| *seconds >= 0);
        let time = seconds.and_then(|seconds| Timestamp::from_second(seconds).ok());
        time.ok_or_else(|| {
            Error::Invalid(format!(
                "invalid SOURCE_DATE_EPOCH {text:?}: use seconds since 1970, such as 1700000000, or `context`"
            ))
        })
    };
    text.filter(|text| !text.is_empty()).map(parse).transpose()
}

/// Plans the build, and gets the images that the planner asks for.
fn plan(
    session: &mut Session<'_>,
    file: &Dockerfile,
    instructions: &Instructions,
    options: &Options,
    tracker: &Tracker<'_>,
) -> Result<Plan> {
    let mistake = |mistake| instructions.mistake(mistake);
    let mut configs = BTreeMap::new();
    loop {
        let missing = match dockerfile::plan(file, options, &configs).map_err(mistake)? {
            PlanOutcome::Ready(plan) => return Ok(plan),
            PlanOutcome::NeedsImages(missing) => missing,
        };
        let engine = session.engine;
        let request = session.request;
        let found = in_parallel(missing, |(name, lines)| {
            let document = tracker.step(&format!("FROM {}", name.reference), |step| {
                base::resolve(engine, &session.lease, &name, request, step)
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

/// Refuses commands that could never run, before time is spent on others, and opens the
/// contexts that the plan reads.
fn prepare(
    session: &mut Session<'_>,
    plan: &Plan,
    instructions: &Instructions,
    tracker: &Tracker<'_>,
) -> Result<()> {
    let mut read = BTreeMap::<_, BTreeSet<_>>::new();
    for step in plan.stages.iter().flat_map(|stage| &stage.steps) {
        let Some(action) = &step.action else { continue };
        if let dockerfile::Action::Run(command) = action {
            run::check_allowed(command, session.request)
                .map_err(|error| instructions.blame(Some(step.lines), error))?;
        }
        for (input, path) in action.paths() {
            if let Input::Context(name) = input {
                read.entry(name).or_default().insert(path.to_owned());
            }
        }
    }
    let engine = session.engine;
    let request = session.request;
    for (name, paths) in read {
        let source = name
            .as_ref()
            .map_or(&request.context, |name| &request.contexts[name]);
        // The plan of another platform may have named other files.
        if matches!(source, Source::Client(..)) {
            session.contexts.remove(name);
        }
        if session.contexts.contains_key(name) {
            continue;
        }
        let title = format!("load the context {}", name.as_deref().unwrap_or_default());
        let context = tracker.step(title.trim_end(), |step| match source {
            Source::Client(client, name) => Context::of_client(
                engine,
                &session.cache,
                request,
                &**client,
                name,
                &Vec::from_iter(paths),
                step,
            ),
            _ => Context::open(engine, &session.cache, source, session.request, step),
        })?;
        session.contexts.insert(name.clone(), context);
    }
    session.stages = plan.stages.iter().map(|_| OnceLock::new()).collect();
    Ok(())
}
