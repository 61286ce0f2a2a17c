//! `minictl secret inspect`.

use api::v1::GetSecretRequest;
use client::Client;
use docker_objects::file::File;
use model::Secret;
use serde_json::Value;

use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;
use crate::output::age::moment_of;
use crate::output::inspect::several;

/// Show details of secrets, without their content
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl secret inspect db_password")]
pub(crate) struct Args {
    /// Format the output: json, or a template such as '{{.Spec.Name}}'
    #[arg(short, long, value_name = "FORMAT")]
    format: Option<String>,
    /// Print the details in a readable form
    #[arg(long, conflicts_with = "format")]
    pretty: bool,
    /// Names or IDs
    #[arg(required = true, value_name = "SECRET")]
    secrets: Vec<String>,
}

/// Prints those that are there; 1 when one is not.
pub(crate) fn inspect(args: &Args, invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    if args.pretty {
        return for_each(&args.secrets, |name| {
            let secret = get(&client, name)?;
            print(&format!(
                "ID:      {}\nName:    {}\nLabels:  {}\nCreated: {}\n",
                secret.id,
                secret.spec.name,
                crate::output::joined(&secret.spec.labels),
                moment_of(secret.meta.created_at)
            ))
        });
    }
    several(&args.secrets, args.format.as_deref(), |name| {
        object_of(&client, name)
    })
}

/// The secret of this name, as JSON.
pub(crate) fn object_of(client: &Client, name: &str) -> Result<Value, Failure> {
    // The content is left out, even if the reply had it.
    Ok(File::from(get(client, name)?).show())
}

fn get(client: &Client, name: &str) -> Result<Secret, Failure> {
    let request = GetSecretRequest {
        secret: name.to_owned(),
    };
    let reply = client.get_secret(request)?;
    Ok(reply.secret.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use model::SecretSpec;

    use super::*;

    #[test]
    fn the_value_of_a_secret_is_never_shown() {
        let secret = Secret {
            spec: SecretSpec {
                name: "key".to_owned(),
                data: b"hunter2".to_vec().into(),
                ..SecretSpec::default()
            },
            ..Secret::default()
        };
        let shown = File::from(secret).show().to_string();
        assert!(shown.contains("\"key\""), "{shown}");
        assert!(
            !shown.contains("hunter2") && !shown.contains("Data"),
            "{shown}"
        );
    }
}
