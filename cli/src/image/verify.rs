//! `minictl image verify`: finds and repairs damage in the image store.

use engine::{Damage, Remedy};

use crate::context::Context;
use crate::failure::{Outcome, print};

/// Check all images for damage, and repair it
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl image verify

Every layer is unpacked again and compared, file by file. The exit code is 1 if damage remains.")]
pub(crate) struct Args {
    /// Only report damage
    #[arg(long)]
    dry_run: bool,
}

pub(crate) fn verify(args: &Args, context: &Context) -> Outcome {
    let found = context.engine()?.verify_images(!args.dry_run)?;
    if found.is_empty() {
        print("No damage found\n")?;
    }
    print(&found.iter().map(line).collect::<String>())?;
    let remains = |damage: &Damage| matches!(damage.remedy, Remedy::Reported | Remedy::Refused(_));
    Ok(found.iter().any(remains).into())
}

fn line(damage: &Damage) -> String {
    let remedy = match &damage.remedy {
        Remedy::Rebuilt => "; repaired".to_owned(),
        Remedy::Dropped => "; deleted".to_owned(),
        Remedy::Reported => String::new(),
        Remedy::Refused(reason) => format!("; not repaired: {reason}"),
    };
    format!("{}: {}{remedy}\n", damage.object, damage.finding)
}
