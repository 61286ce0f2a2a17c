//! A build from beginning to end: read the Dockerfile, plan, build the stages, write the result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use dockerfile::{Dockerfile, Input, Options, Plan, Planned};
use engine::Engine;
use images::{Image, Platform};
use jiff::Timestamp;

use crate::cache::Cache;
use crate::context::{Context, Instructions};
use crate::document::Document;
use crate::error::{Error, Result};
use crate::output::Destination;
use crate::parallel::in_parallel;
use crate::progress::{Progress, Tracker};
use crate::request::{Request, Source};
use crate::session::Session;
use crate::{base, run, stage};

/// The build argument that sets the times in the image (reproducible-builds.org).
const EPOCH: &str = "SOURCE_DATE_EPOCH";

/// Builds an image for one platform. Returns it, unless the request's outputs are only files.
///
/// # Errors
/// The first step that fails, or [`Error::Cancelled`]. The steps that were completed stay in the
/// cache.
pub fn build(engine: &Engine, request: &Request, progress: &dyn Progress) -> Result<Option<Image>> {
    if platforms(request)?.len() > 1 {
        return Err(Error::Invalid(
            "an image on this host has one platform; for several, use `minictl build --push`"
                .to_owned(),
        ));
    }
    Ok(build_platforms(engine, request, progress)?.pop())
}

/// Builds an image for each platform of the request, one after the other. Returns them, unless the
/// outputs are only files. Of several images, only the one that this host runs gets the request's
/// names.
///
/// # Errors
/// As [`build`].
pub fn build_platforms(
    engine: &Engine,
    request: &Request,
    progress: &dyn Progress,
) -> Result<Vec<Image>> {
    let platforms = platforms(request)?;
    let destination = Destination::new(request, &platforms)?;
    let tracker = Tracker::new(progress);
    let store = engine.store()?;
    let mut session = Session {
        engine,
        store,
        request,
        cache: Cache::open(engine)?,
        lease: store.lease("a running build")?,
        epoch: None,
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
    let mistake = |mistake| instructions.mistake(mistake);
    let file = Dockerfile::parse(&instructions.text).map_err(mistake)?;
    let mut documents = Vec::new();
    for platform in &platforms {
        let prefix = match platforms.len() {
            1 => String::new(),
            _ => format!("{platform} "),
        };
        let mut options = options(request, platform);
        let mut time = dockerfile::global_argument(&file, &options, EPOCH).map_err(mistake)?;
        if time.as_deref() == Some("context") {
            time.clone_from(&session.contexts[&None].time);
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
        documents.push(stages(&session, &plan, &prefix, &instructions, &tracker)?);
    }
    let mut images = Vec::new();
    for (platform, document) in platforms.iter().zip(&documents) {
        images.extend(destination.write(&session, platform, document, &tracker)?);
    }
    Ok(images)
}

/// Builds all stages of a plan, and returns its target. `prefix` begins the titles of their steps.
fn stages(
    session: &Session<'_>,
    plan: &Plan,
    prefix: &str,
    instructions: &Instructions,
    tracker: &Tracker<'_>,
) -> Result<Document> {
    let built = in_parallel(plan.stages.iter().enumerate(), |(index, stage)| {
        let built = stage::build(session, stage, prefix, instructions, tracker);
        session.stages[index].get_or_init(|| built.as_ref().ok().cloned());
        built
    });
    let mut contexts = session.contexts.values();
    let saved = contexts.try_for_each(|context| context.checksums.save());
    let target = built?.pop().expect("a plan has its target");
    saved.map(|()| target)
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

/// Refuses commands that could never run, before time is spent on others, and opens the additional
/// contexts that the plan reads.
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
    names.retain(|name| !session.contexts.contains_key(&Some(name.to_string())));
    for name in names {
        let source = &session.request.contexts[name];
        let context = tracker.step(&format!("load the context {name}"), |step| {
            Context::open(session.engine, &session.cache, source, step)
        })?;
        session.contexts.insert(Some(name.clone()), context);
    }
    session.stages = plan.stages.iter().map(|_| OnceLock::new()).collect();
    Ok(())
}
