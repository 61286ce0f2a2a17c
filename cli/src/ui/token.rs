//! `minictl ui token` and `minictl ui revoke`.

use api::v1::host_client::HostClient;
use api::v1::{CreateUiTokenRequest, RevokeUiTokensRequest};

use crate::failure::{Outcome, print};
use crate::remote::Client;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Verb {
    /// Create a token to log in to the page of minid --ui
    #[command(after_help = "Example: minictl ui token --expires 1h")]
    Token {
        /// Let it expire after this time
        #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = spec::duration::milliseconds)]
        expires: u64,
        /// Print only the token, not a link with it
        #[arg(short, long)]
        quiet: bool,
    },
    /// Revoke all tokens of this host, and log their viewers out
    #[command(after_help = "Example: minictl ui revoke")]
    Revoke,
}

pub(super) fn perform(verb: Verb, client: &Client) -> Outcome {
    match verb {
        Verb::Token { expires, quiet } => {
            let reply = client.call(
                CreateUiTokenRequest { valid_ms: expires },
                |channel, request| async move {
                    HostClient::new(channel).create_ui_token(request).await
                },
            )?;
            if quiet {
                print(&format!("{}\n", reply.token))?
            } else {
                print(&format!("{}#token={}\n", reply.url, reply.token))?
            }
        }
        Verb::Revoke => {
            client.call(RevokeUiTokensRequest {}, |channel, request| async move {
                HostClient::new(channel).revoke_ui_tokens(request).await
            })?;
            print("All tokens have been revoked.\n")?;
        }
    }
    Ok(0)
}
