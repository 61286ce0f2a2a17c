//! `minictl image verify`: finds and repairs damage in the image store.

use engine::{Damage, RepairAction};

use crate::arguments::image::store::VerifyArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn verify(args: &VerifyArgs, invocation: &Invocation) -> Outcome {
    let found = invocation.engine()?.images().verify(!args.dry_run)?;
    if found.is_empty() {
        print("No damage found\n")?;
    }
    print(&found.iter().map(line).collect::<String>())?;
    let remains = |damage: &Damage| {
        matches!(
            damage.remedy,
            RepairAction::Reported | RepairAction::Refused(_)
        )
    };
    Ok(found.iter().any(remains).into())
}

fn line(damage: &Damage) -> String {
    let remedy = match &damage.remedy {
        RepairAction::Rebuilt => "; repaired".to_owned(),
        RepairAction::Dropped => "; deleted".to_owned(),
        RepairAction::Reported => String::new(),
        RepairAction::Refused(reason) => format!("; not repaired: {reason}"),
    };
    format!("{}: {}{remedy}\n", damage.object, damage.finding)
}
