//! Tokens for logging in to the page: the time at which a token expires, signed with a secret key.
//! Pure, except for drawing keys.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use spec::Timestamp;

/// The key that signs tokens (HMAC-SHA-256, RFC 2104). Replacing it revokes them all.
#[derive(Clone)]
pub struct TokenKey(pub [u8; 32]);

impl std::fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TokenKey(secret)")
    }
}

impl TokenKey {
    /// Draws a new key.
    ///
    /// # Errors
    /// The kernel gives no random bytes.
    pub fn random() -> std::io::Result<TokenKey> {
        let mut key = [0; 32];
        SystemRandom::new()
            .fill(&mut key)
            .map_err(|_| std::io::Error::other("no random bytes"))?;
        Ok(TokenKey(key))
    }

    /// A token that is valid until this time.
    pub fn sign(&self, expires_at: Timestamp) -> String {
        let expires = expires_at.as_millis().to_string();
        let signature = hmac::sign(&self.key(), expires.as_bytes());
        format!("{expires}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    /// When a token expires, or why it is refused.
    pub(super) fn verify(&self, token: &str, now: Timestamp) -> Result<Timestamp, &'static str> {
        const INVALID: &str = "this token is not valid here, or it has been revoked";
        let (expires, signature) = token.split_once('.').ok_or(INVALID)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| INVALID)?;
        hmac::verify(&self.key(), expires.as_bytes(), &signature).map_err(|_| INVALID)?;
        let expires_at = Timestamp::from_millis(expires.parse().map_err(|_| INVALID)?);
        Some(expires_at)
            .filter(|ends_at| *ends_at > now)
            .ok_or("this token has expired")
    }

    fn key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_valid_for_its_key_and_until_its_time() {
        let key = TokenKey([1; 32]);
        let token = key.sign(Timestamp::from_secs(1));
        assert_eq!(
            key.verify(&token, Timestamp::from_millis(999)),
            Ok(Timestamp::from_secs(1))
        );
        assert_eq!(
            key.verify(&token, Timestamp::from_secs(1)),
            Err("this token has expired")
        );
        for wrong in [
            "",
            ".",
            "1000.",
            &token.replacen("1000", "9000", 1),
            &TokenKey([2; 32]).sign(Timestamp::from_secs(1)),
        ] {
            assert!(
                key.verify(wrong, Timestamp::EPOCH)
                    .is_err_and(|why| why.contains("not valid")),
                "{wrong}"
            );
        }
    }
}
