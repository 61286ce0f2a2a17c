//! Scripts, and their text: `up shop copies=1; power-off home; failover & return-first`.

use std::fmt;
use std::str::FromStr;

use crate::action::Stage;
use crate::file::Edit;
use crate::observation::Node;
use crate::verb::{Operands, VERBS, Verb};

/// The names of stacks and projects.
pub(crate) const NAMES: [&str; 2] = ["shop", "blog"];

/// What an operator does, line by line. The steps of one line run at the same time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Script {
    pub(crate) lines: Vec<Vec<Step>>,
}

/// One command, or one thing that happens to a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) verb: Verb,
    /// The stack or project, if the verb takes one.
    pub(crate) name: Option<&'static str>,
    /// The host, if the verb takes one.
    pub(crate) place: Option<Place>,
    /// What the operator changes in the compose file first.
    pub(crate) edits: Vec<Edit>,
}

/// A host. Most are named by their role, so that a script keeps its meaning when it is shrunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// The host on which the volume was last written to.
    Home,
    /// The first other host that has a replica.
    Copy,
    /// The last other host, if possible one without a replica.
    Spare,
    Node(Node),
}

/// A text that is not a script.
#[derive(Debug, PartialEq, Eq)]
pub struct ParseError(pub(crate) String);

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is not understood", self.0)
    }
}

impl std::error::Error for ParseError {}

impl Script {
    /// Returns the first verb that a stage can't carry out.
    pub(crate) fn unsupported_verb(&self, stage: Stage) -> Option<&'static str> {
        let mut entries = self.lines.iter().flatten().map(|step| step.verb.entry());
        Some(entries.find(|entry| entry.weight(stage) == 0)?.word)
    }
}

/// Returns the text of one line.
pub(crate) fn line_text(line: &[Step]) -> String {
    let steps: Vec<String> = line.iter().map(Step::to_string).collect();
    steps.join(" & ")
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<String> = self.lines.iter().map(|line| line_text(line)).collect();
        f.write_str(&lines.join("; "))
    }
}

impl FromStr for Script {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Script, ParseError> {
        let lines = text
            .split([';', '\n'])
            .filter(|line| !line.trim().is_empty())
            .map(|line| line.split('&').map(str::parse).collect())
            .collect::<Result<_, _>>()?;
        Ok(Script { lines })
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.verb.entry().word)?;
        if let Some(name) = self.name {
            write!(f, " {name}")?;
        }
        match self.place {
            Some(Place::Home) => f.write_str(" home")?,
            Some(Place::Copy) => f.write_str(" copy")?,
            Some(Place::Spare) => f.write_str(" spare")?,
            Some(Place::Node(node)) => write!(f, " {node}")?,
            None => {}
        }
        for edit in &self.edits {
            write!(f, " {edit}")?;
        }
        Ok(())
    }
}

impl FromStr for Step {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Step, ParseError> {
        parse_step(text).ok_or_else(|| ParseError(text.trim().to_owned()))
    }
}

fn parse_step(text: &str) -> Option<Step> {
    let mut words = text.split_whitespace();
    let word = words.next()?;
    let entry = VERBS.iter().find(|entry| entry.word == word)?;
    let mut step = Step {
        verb: entry.verb,
        name: None,
        place: None,
        edits: Vec::new(),
    };
    if entry.operands.has_name() {
        let word = words.next()?;
        step.name = Some(NAMES.into_iter().find(|name| *name == word)?);
    }
    if entry.operands.has_place() {
        step.place = Some(match words.next()? {
            "home" => Place::Home,
            "copy" => Place::Copy,
            "spare" => Place::Spare,
            name => Place::Node(Node::named(name)?),
        });
    }
    step.edits = words.map(Edit::parse).collect::<Option<_>>()?;
    (step.edits.is_empty() || entry.operands.has_edits()).then_some(step)
}

impl Operands {
    pub(crate) fn has_name(self) -> bool {
        self == Operands::Name || self.has_edits()
    }

    pub(crate) fn has_place(self) -> bool {
        matches!(self, Operands::Place | Operands::NamePlaceAndEdits)
    }

    pub(crate) fn has_edits(self) -> bool {
        matches!(self, Operands::NameAndEdits | Operands::NamePlaceAndEdits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate;

    #[test]
    fn a_printed_script_can_be_read_again() {
        for stage in [Stage::Simulation, Stage::Lab] {
            for seed in 0..100 {
                let script = generate(seed, 30, stage);
                assert_eq!(script.unsupported_verb(stage), None);
                assert_eq!(script.to_string().parse(), Ok(script));
            }
        }
    }

    #[test]
    fn a_mistake_names_its_step() {
        for step in ["fly", "up", "up shop copies=many", "move", "wait copies=1"] {
            let parsed = format!("up shop; {step}").parse::<Script>();
            assert_eq!(parsed, Err(ParseError(step.to_owned())));
        }
    }
}
