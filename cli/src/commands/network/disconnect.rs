//! `minictl network disconnect`: one network less for a container that exists.

use engine::ErrorKind;

use crate::arguments::network::DisconnectArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn disconnect(args: DisconnectArgs, invocation: &Invocation) -> Outcome {
    match invocation
        .engine()?
        .containers()
        .disconnect(&args.container, &args.network)
    {
        Err(error) if args.force && error.kind() == ErrorKind::Conflict => Ok(0),
        other => Ok(other.map(|()| 0)?),
    }
}
