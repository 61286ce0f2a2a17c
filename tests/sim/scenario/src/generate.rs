//! Draws scripts. The same seed always gives the same script.

use crate::action::Stage;
use crate::file::{Edit, File, Version, VolumeKey, WRITERS};
use crate::observation::Node;
use crate::script::{NAMES, Place, Script, Step};
use crate::verb::{VERBS, Verb};

/// Returns a script with this number of lines. It begins with a deployment.
pub fn generate(seed: u64, lines: usize, stage: Stage) -> Script {
    let mut generator = Generator {
        state: seed,
        weights: Vec::new(),
        file: File::default(),
        done: Vec::new(),
    };
    // A script that leaves out some kinds of fault gets deeper into the others.
    for entry in VERBS {
        let is_kept = entry.verb == Verb::Up || !undone_by(entry.verb).is_empty();
        if is_kept || !generator.once_in(3) {
            generator.weights.push((entry.verb, entry.weight(stage)));
        }
    }
    let mut script = Script::default();
    let mut first = generator.first_step();
    if stage == Stage::Simulation && seed.is_multiple_of(3) {
        first.edits.push(Edit::Migration(true));
    }
    script.lines.push(vec![first]);
    while script.lines.len() < lines {
        let mut line = vec![generator.step()];
        if can_overlap(line[0].verb) && generator.once_in(6) {
            let second = generator.step();
            if can_overlap(second.verb) {
                line.push(second);
            } else {
                script
                    .lines
                    .push(std::mem::replace(&mut line, vec![second]));
            }
        }
        script.lines.push(line);
    }
    script.lines.truncate(lines);
    script
}

struct Generator {
    state: u64,
    weights: Vec<(Verb, u32)>,
    file: File,
    /// The verbs so far, without those whose effect has been undone.
    done: Vec<Verb>,
}

impl Generator {
    fn first_step(&mut self) -> Step {
        let choices = [
            (2, Edit::Copies(1)),
            (2, Edit::Copies(2)),
            (3, Edit::Failover(true)),
            (3, Edit::Backup(true)),
            (5, Edit::Volume(VolumeKey::Named)),
            (4, Edit::AutoRollback(true)),
            (6, Edit::Site(true)),
        ];
        let mut edits = Vec::new();
        for (times, edit) in choices {
            let has_copies = matches!(edit, Edit::Copies(_)) && self.file.copies > 0;
            if self.once_in(times) && !has_copies {
                self.file.apply(edit);
                edits.push(edit);
            }
        }
        Step {
            verb: Verb::Up,
            name: Some(NAMES[0]),
            place: None,
            edits,
        }
    }

    fn step(&mut self) -> Step {
        let verb = self.verb();
        let undone = undone_by(verb);
        if let Some(index) = self.done.iter().position(|done| undone.contains(done)) {
            self.done.remove(index);
        }
        self.done.push(verb);
        let operands = verb.entry().operands;
        Step {
            verb,
            name: operands
                .has_name()
                .then(|| NAMES[usize::from(self.once_in(6))]),
            place: operands.has_place().then(|| self.place(verb)),
            edits: if operands.has_edits() {
                self.edits()
            } else {
                Vec::new()
            },
        }
    }

    fn verb(&mut self) -> Verb {
        let mut weights = self.weights.clone();
        weights.retain(|(verb, _)| self.makes_sense(*verb));
        let total: u32 = weights.iter().map(|(_, weight)| weight).sum();
        let mut drawn = self.below(total);
        for (verb, weight) in weights {
            if drawn < weight {
                return verb;
            }
            drawn -= weight;
        }
        unreachable!("the number is below the sum of the weights")
    }

    /// Whether a verb probably has something to act on.
    fn makes_sense(&self, verb: Verb) -> bool {
        let needs_one_of: &[Verb] = match verb {
            Verb::RestoreSnapshot => &[Verb::Snapshot],
            Verb::RestoreBackup | Verb::RestoreById | Verb::Verify | Verb::Drill => &[Verb::Backup],
            Verb::RestoreManagers => &[Verb::SaveManagers],
            Verb::OldDisk => &[Verb::SaveDisk],
            Verb::Backup | Verb::TakeOver => return self.file.backup,
            Verb::BreakSite => return self.file.site,
            Verb::Wait => &[Verb::PowerOff, Verb::CutOff],
            Verb::Failover | Verb::FailoverOn => &[
                Verb::PowerOff,
                Verb::CutOff,
                Verb::Leave,
                Verb::RemoveNode,
                Verb::RestoreManagers,
                Verb::OldDisk,
            ],
            _ => undone_by(verb),
        };
        needs_one_of.is_empty() || self.done.iter().any(|done| needs_one_of.contains(done))
    }

    fn place(&mut self, verb: Verb) -> Place {
        let is_destination = matches!(verb, Verb::Move | Verb::FailoverOn);
        match self.below(8) {
            0..4 if !is_destination && verb != Verb::Ssh => Place::Home,
            0 | 1 | 4 | 5 => Place::Copy,
            2 | 3 | 6 => Place::Spare,
            _ => Place::Node(self.one_of(&Node::ALL)),
        }
    }

    fn edits(&mut self) -> Vec<Edit> {
        let mut edits = Vec::new();
        // People repair a broken version soon.
        if self.once_in(2) || (self.file.version.is_broken && !self.once_in(4)) {
            edits.push(Edit::Version(Version {
                number: self.file.version.number + 1,
                is_broken: self.once_in(4),
            }));
        }
        while edits.len() < 3 && self.once_in(2) {
            edits.push(match self.below(10) {
                0 | 1 => Edit::Writer(WRITERS[usize::from(self.file.writer == WRITERS[0])]),
                2 | 3 => Edit::Volume(self.one_of(&[
                    VolumeKey::Data,
                    VolumeKey::Data,
                    VolumeKey::Files,
                    VolumeKey::Named,
                    VolumeKey::External,
                ])),
                4 | 5 => Edit::Copies(self.below(3)),
                6 | 7 => Edit::Failover(!self.file.failover),
                8 => Edit::Backup(!self.file.backup),
                _ => Edit::AutoRollback(!self.file.auto_rollback),
            });
        }
        for edit in &edits {
            self.file.apply(*edit);
        }
        edits
    }

    /// Returns a number below `end` (splitmix64).
    fn below(&mut self, end: u32) -> u32 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % u64::from(end)) as u32
    }

    fn once_in(&mut self, times: u32) -> bool {
        self.below(times) == 0
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u32) as usize]
    }
}

/// Returns the verbs whose effect this one undoes.
fn undone_by(verb: Verb) -> &'static [Verb] {
    match verb {
        Verb::ScaleToOne => &[Verb::ScaleToZero],
        Verb::Start => &[Verb::Stop],
        Verb::Tidy => &[Verb::ProjectUp, Verb::ProjectRun, Verb::Run],
        Verb::Activate => &[Verb::Drain],
        Verb::Rejoin => &[Verb::Leave, Verb::RemoveNode, Verb::RestoreManagers],
        Verb::ReturnFirst | Verb::ReturnLast => &[Verb::PowerOff, Verb::CutOff],
        Verb::RepairDisk => &[Verb::FillDisk, Verb::BreakDisk],
        Verb::RepairSite => &[Verb::BreakSite],
        Verb::RegistryBack => &[Verb::RegistryAway],
        _ => &[],
    }
}

/// Whether a verb may share its line. Those that take several commands have a line of their own.
fn can_overlap(verb: Verb) -> bool {
    !matches!(
        verb,
        Verb::KeepFailing
            | Verb::Tidy
            | Verb::Rejoin
            | Verb::SaveManagers
            | Verb::RestoreManagers
            | Verb::RepairDisk
            | Verb::SaveDisk
            | Verb::OldDisk
            | Verb::Clone
            | Verb::Wait
            | Verb::Ssh
    )
}
