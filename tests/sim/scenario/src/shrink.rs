//! Makes a failing script short.

use crate::script::Script;

/// Returns a script that still fails, and from which no line, step or edit can be taken away.
/// `fails` returns the index of the line at which a script fails. It is called at most `attempts`
/// times, so the result may be longer than necessary.
pub(crate) fn shrink(
    mut script: Script,
    mut attempts: usize,
    mut fails: impl FnMut(&Script) -> Option<usize>,
) -> Script {
    let mut adopt = |script: &mut Script, mut candidate: Script| {
        if attempts == 0 {
            return false;
        }
        attempts -= 1;
        let Some(line) = fails(&candidate) else {
            return false;
        };
        candidate.lines.truncate(line + 1);
        *script = candidate;
        true
    };
    loop {
        let before = script.clone();
        // The first line deploys and the last one fails, so the lines between them go first.
        let mut length = script.lines.len().saturating_sub(2).max(1);
        while length > 0 {
            let mut start = usize::from(length > 1);
            while start + length < script.lines.len() {
                let mut candidate = script.clone();
                candidate.lines.drain(start..start + length);
                if !adopt(&mut script, candidate) {
                    start += length;
                }
            }
            length = if length == 1 { 0 } else { length.div_ceil(2) };
        }
        let mut index = 0;
        while let Some(candidate) = simplifications(&script).into_iter().nth(index) {
            if !adopt(&mut script, candidate) {
                index += 1;
            }
        }
        if script == before {
            return script;
        }
    }
}

/// Returns the scripts that lack one step of a line, run its steps in turn, or lack one edit.
fn simplifications(script: &Script) -> Vec<Script> {
    let mut found = Vec::new();
    let mut add = |change: &dyn Fn(&mut Script)| {
        let mut candidate = script.clone();
        change(&mut candidate);
        found.push(candidate);
    };
    for (line, steps) in script.lines.iter().enumerate() {
        for (step, known) in steps.iter().enumerate() {
            if steps.len() > 1 {
                add(&|script| drop(script.lines[line].remove(step)));
            }
            for edit in 0..known.edits.len() {
                add(&|script| {
                    script.lines[line][step].edits.remove(edit);
                });
            }
        }
        if steps.len() > 1 {
            add(&|script| {
                let later = script.lines[line].split_off(1);
                script.lines.insert(line + 1, later);
            });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::line_text;

    /// Fails at a `failover` that comes after an edit `copies=2`.
    fn fails(script: &Script) -> Option<usize> {
        let lines: Vec<String> = script.lines.iter().map(|line| line_text(line)).collect();
        let edited = lines.iter().position(|line| line.contains("copies=2"))?;
        (edited + 1..lines.len()).find(|index| lines[*index].contains("failover"))
    }

    const LONG: &str = "up shop; wait; up shop backup=true copies=2 & drain home; snapshot; \
                        move copy; cancel & failover; wait";

    #[test]
    fn only_what_the_failure_needs_is_left() {
        let shrunk = shrink(LONG.parse().unwrap(), usize::MAX, fails);
        assert_eq!(shrunk.to_string(), "up shop copies=2; failover");
    }

    #[test]
    fn the_number_of_attempts_is_limited() {
        let mut calls = 0;
        let shrunk = shrink(LONG.parse().unwrap(), 3, |script| {
            calls += 1;
            fails(script)
        });
        assert_eq!(calls, 3);
        assert!(fails(&shrunk).is_some());
    }
}
