//! Plans a build: which stages are needed, and what each of their instructions means.

mod actions;
mod state;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use spec::environment;

use crate::config::Config;
use crate::error::{Error, Lines};
use crate::expand::Scope;
use crate::instruction::{Instruction, Kind};
use crate::mistake::InstructionError;
use crate::parse::{self, Dockerfile};
use crate::step::{ImageName, Input, Plan, Stage, Step};
use crate::url::without_password;
use state::State;

/// The options of a build that affect its plan.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Options {
    /// The values given with `--build-arg`.
    pub args: BTreeMap<String, String>,
    /// The stage to build; `None` is the last one.
    pub target: Option<String>,
    /// The labels given with `--label`.
    pub labels: BTreeMap<String, String>,
    /// The names of `--build-context`, each with its image, or `None` for files.
    pub contexts: BTreeMap<String, Option<String>>,
    /// The host's `OS/ARCH[/VARIANT]`.
    pub build_platform: String,
    /// The image's `OS/ARCH[/VARIANT]`.
    pub target_platform: String,
}

/// The result of planning.
#[derive(Debug, Clone, PartialEq)]
pub enum PlanOutcome {
    /// The plan is complete.
    Ready(Plan),
    /// Plan again with the configurations of these images. Each comes with the first instruction
    /// that names it.
    NeedsImages(BTreeMap<ImageName, Lines>),
}

/// Plans a build. `images` has the configurations that are known so far; their variables and
/// `ONBUILD` triggers affect the plan.
///
/// # Errors
/// The first mistake in a stage that the target needs.
pub fn plan(
    file: &Dockerfile,
    options: &Options,
    images: &BTreeMap<ImageName, Config>,
) -> Result<PlanOutcome, Error> {
    let target = target(file, options.target.as_deref())?;
    let mut planner = Planner {
        file,
        options,
        images,
        globals: globals(file, options, target)?,
        stages: Vec::new(),
        planned: BTreeMap::new(),
        missing: BTreeMap::new(),
        warnings: warnings(file, options),
    };
    let planned = planner.stage(target);
    // A mistake may be due to a variable of an image that is still missing.
    if !planner.missing.is_empty() {
        return Ok(PlanOutcome::NeedsImages(planner.missing));
    }
    let target = &mut planner.stages[planned?];
    target.config.labels.extend(options.labels.clone());
    Ok(PlanOutcome::Ready(Plan {
        stages: planner.stages,
        warnings: planner.warnings,
    }))
}

/// The value of a build argument, or else its default from an `ARG` before the first stage.
///
/// # Errors
/// A mistake in these `ARG` instructions, or an unknown target.
pub fn global_argument(
    file: &Dockerfile,
    options: &Options,
    name: &str,
) -> Result<Option<String>, Error> {
    let globals = globals(file, options, target(file, options.target.as_deref())?)?;
    let given = options.args.get(name).map(String::as_str);
    Ok(given
        .or(environment::get(&globals, name))
        .map(str::to_owned))
}

fn target(file: &Dockerfile, name: Option<&str>) -> Result<usize, Error> {
    let Some(name) = name.filter(|name| !name.is_empty()) else {
        return Ok(file.stages.len() - 1);
    };
    find_stage(file, name, file.stages.len()).ok_or_else(|| {
        let stages = file.stages.iter();
        let names: Vec<&str> = stages.filter_map(|s| s.from.name.as_deref()).collect();
        Error::new(if names.is_empty() {
            format!("it has no stage {name}; name one with FROM IMAGE AS {name}")
        } else {
            format!("it has no stage {name}; use one of {}", names.join(", "))
        })
    })
}

/// The last stage with this name before the stage `before`.
fn find_stage(file: &Dockerfile, name: &str, before: usize) -> Option<usize> {
    let name = Some(name.to_lowercase());
    let mut stages = file.stages[..before].iter();
    stages.rposition(|stage| stage.from.name == name)
}

/// The variables that `FROM` sees: the predefined ones, and those of `ARG` before the first stage.
fn globals(file: &Dockerfile, options: &Options, target: usize) -> Result<Vec<String>, Error> {
    let stage = file.stages[target].from.name.as_deref();
    let mut predefined = vec![("TARGETSTAGE".to_owned(), stage.unwrap_or("default"))];
    for (prefix, platform) in [
        ("BUILD", &options.build_platform),
        ("TARGET", &options.target_platform),
    ] {
        predefined.push((format!("{prefix}PLATFORM"), platform));
        let mut parts = platform.split('/');
        for name in ["OS", "ARCH", "VARIANT"] {
            predefined.push((format!("{prefix}{name}"), parts.next().unwrap_or_default()));
        }
    }
    let entry = |(name, value): (String, &str)| {
        let value = options.args.get(&name).map_or(value, String::as_str);
        format!("{name}={value}")
    };
    let mut globals: Vec<String> = predefined.into_iter().map(entry).collect();
    for instruction in &file.arguments {
        for (name, default) in declared(instruction) {
            let scope = Scope {
                variables: &globals,
                escape: file.escape,
            };
            let value = match options.args.get(name) {
                Some(value) => Some(value.clone()),
                None => scope
                    .optional(default.as_deref())
                    .map_err(Error::at(instruction.lines))?,
            };
            if let Some(value) = value {
                environment::set(&mut globals, format!("{name}={value}"));
            }
        }
    }
    Ok(globals)
}

fn declared(instruction: &Instruction) -> &[(String, Option<String>)] {
    match &instruction.kind {
        Kind::Arg(arguments) => arguments,
        _ => &[],
    }
}

fn warnings(file: &Dockerfile, options: &Options) -> Vec<Error> {
    let mut warnings = Vec::new();
    if file.enforces_checks {
        warnings.push(Error::new(
            "the directive check=error=true has no effect: there are no lint rules here".to_owned(),
        ));
    }
    let in_stages = file.stages.iter().flat_map(|stage| &stage.instructions);
    let arguments = file.arguments.iter().chain(in_stages).flat_map(declared);
    let names: BTreeSet<&str> = arguments.map(|(name, _)| name.as_str()).collect();
    for given in options.args.keys() {
        if !names.contains(given.as_str())
            && let Some(meant) = spec::suggest::nearest(given, names.iter().copied())
        {
            warnings.push(Error::new(format!(
                "it has no ARG {given}; did you mean --build-arg {meant}?"
            )));
        }
    }
    warnings
}

struct Planner<'a> {
    file: &'a Dockerfile,
    options: &'a Options,
    images: &'a BTreeMap<ImageName, Config>,
    globals: Vec<String>,
    stages: Vec<Stage>,
    /// The planned stages, by their index in the file. Each has its index in `stages`, and its
    /// state at the end.
    planned: BTreeMap<usize, (usize, State)>,
    missing: BTreeMap<ImageName, Lines>,
    warnings: Vec<Error>,
}

impl Planner<'_> {
    /// Plans a stage of the file, after those that it reads. Returns its index in the plan.
    fn stage(&mut self, index: usize) -> Result<usize, Error> {
        if let Some((planned, _)) = self.planned.get(&index) {
            return Ok(*planned);
        }
        let text = &self.file.stages[index];
        let (mut base, mut state) = self.base(index)?;
        let mut steps = Vec::new();
        if let Some(context) = base.take_if(|base| matches!(base, Input::Context(_))) {
            steps.push(actions::copy_everything(context, text.lines));
        }
        for trigger in std::mem::take(&mut state.config.on_build) {
            let mut instruction = parse::single(&trigger)
                .map_err(|why| format!("the base has an invalid trigger, ONBUILD {trigger}: {why}"))
                .map_err(Error::at(text.lines))?;
            instruction.lines = text.lines;
            instruction.text.insert_str(0, "ONBUILD ");
            steps.push(self.step(index, &instruction, &mut state)?);
        }
        for instruction in &text.instructions {
            steps.push(self.step(index, instruction, &mut state)?);
        }
        let planned = self.stages.len();
        self.stages.push(Stage {
            name: text.from.name.clone().unwrap_or(format!("stage-{index}")),
            base,
            platform: state.platform.clone(),
            steps,
            config: state.config.clone(),
            author: state.author.clone(),
        });
        self.planned.insert(index, (planned, state));
        Ok(planned)
    }

    /// Returns the base of a stage.
    fn base(&mut self, index: usize) -> Result<(Option<Input>, State), Error> {
        let text = &self.file.stages[index];
        let fail = Error::at(text.lines);
        let scope = Scope {
            variables: &self.globals,
            escape: self.file.escape,
        };
        let name = scope.word(&text.from.image).map_err(&fail)?;
        if name.is_empty() {
            return Err(fail(InstructionError::EmptyBase {
                image: text.from.image.clone(),
            }));
        }
        let platform = scope.optional(text.from.platform.as_deref());
        let platform = platform.map_err(&fail)?.filter(|text| !text.is_empty());
        let platform = platform.unwrap_or_else(|| self.options.target_platform.clone());
        let base = match name.as_str() {
            "scratch" => None,
            _ => Some(self.input(&name, index, &platform, text.lines)?),
        };
        let state = match (&base, find_stage(self.file, &name, index)) {
            (Some(Input::Stage(_)), Some(parent)) => self.planned[&parent].1.inherited(),
            (Some(Input::Image(image)), _) => {
                let config = self.images.get(image).cloned().unwrap_or_default();
                State::new(config, platform, self.file.escape)
            }
            _ => {
                let config = Config {
                    working_dir: "/".to_owned(),
                    ..Config::default()
                };
                State::new(config, platform, self.file.escape)
            }
        };
        Ok((base, state))
    }

    /// What a name means in the stage `index`: an additional context, else an earlier stage, else
    /// an image.
    fn input(
        &mut self,
        name: &str,
        index: usize,
        platform: &str,
        lines: Lines,
    ) -> Result<Input, Error> {
        let contexts = &self.options.contexts;
        let short = name.strip_suffix(":latest").unwrap_or(name);
        let familiar = short
            .strip_prefix("docker.io/")
            .map_or(short, |path| path.trim_start_matches("library/"));
        let context = [name, short, familiar]
            .into_iter()
            .find_map(|candidate| contexts.get_key_value(candidate));
        let reference = match context {
            Some((name, None)) => return Ok(Input::Context(Some(name.clone()))),
            Some((_, Some(image))) => image,
            None => match find_stage(self.file, name, index) {
                Some(stage) => return self.stage(stage).map(Input::Stage),
                None => name,
            },
        };
        let image = ImageName {
            reference: reference.to_owned(),
            platform: platform.to_owned(),
        };
        if !self.images.contains_key(&image) {
            self.missing.entry(image.clone()).or_insert(lines);
        }
        Ok(Input::Image(image))
    }

    /// The input of `COPY --from` or of a mount's `from`. Unlike `FROM`, these also take the number
    /// of a stage.
    fn source(
        &mut self,
        name: &str,
        index: usize,
        platform: &str,
        lines: Lines,
    ) -> Result<Input, Error> {
        let fail = Error::at(lines);
        if name.contains('$') {
            return Err(fail(format!(
                "variables are not expanded in from={name}; add a stage, FROM {name} AS source, and use from=source"
            )));
        }
        let number = name.parse::<usize>().ok();
        if let Some(stage) = number.filter(|stage| *stage < index) {
            return self.stage(stage).map(Input::Stage);
        }
        let is_later = find_stage(self.file, name, index).is_none()
            && find_stage(self.file, name, self.file.stages.len()).is_some()
            && !self.options.contexts.contains_key(name);
        if number.is_some() || is_later {
            return Err(fail(format!(
                "stage {name} must be defined before the stage that reads it; move it up"
            )));
        }
        self.input(name, index, platform, lines)
    }

    fn step(
        &mut self,
        index: usize,
        instruction: &Instruction,
        state: &mut State,
    ) -> Result<Step, Error> {
        let lines = instruction.lines;
        let fail = Error::at(lines);
        let args = &self.options.args;
        let platform = state.platform.clone();
        let source = |name: &str| self.source(name, index, &platform, lines);
        let (history, action) = match &instruction.kind {
            Kind::Run(line) => actions::run(line, lines, state, args, source)?,
            Kind::Copy(line) => actions::copy(line, lines, state, source)?,
            Kind::Set(setting) => state.set(setting).map_err(&fail)?,
            Kind::Arg(arguments) => {
                let history = state.declare(arguments, args, &self.globals);
                (history.map_err(&fail)?, None)
            }
            Kind::Maintainer(name) => {
                state.author = Some(name.clone());
                (format!("MAINTAINER {name}"), None)
            }
            Kind::From(_) => return Err(fail(InstructionError::FromAsTrigger)),
        };
        let warning = action.as_ref().and_then(actions::warning);
        self.warnings.extend(warning.map(Error::at(lines)));
        Ok(Step {
            lines,
            text: without_password(&instruction.text),
            history,
            action,
        })
    }
}
