//! `minictl ui token` and `minictl ui revoke`.

use api::v1::{CreateUiTokenRequest, RevokeUiTokensRequest};
use client::Client;

use crate::arguments::standalone::TokenCommand;
use crate::failure::{Outcome, print};

pub(super) fn perform(verb: TokenCommand, client: &Client) -> Outcome {
    match verb {
        TokenCommand::Token { expires, quiet } => {
            let reply = client.create_ui_token(CreateUiTokenRequest { valid_ms: expires })?;
            if quiet {
                print(&format!("{}\n", reply.token))?
            } else {
                print(&format!("{}#token={}\n", reply.url, reply.token))?
            }
        }
        TokenCommand::Revoke => {
            client.revoke_ui_tokens(RevokeUiTokensRequest {})?;
            print("All tokens have been revoked.\n")?;
        }
    }
    Ok(0)
}
