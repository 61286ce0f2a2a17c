//! Tokens for logging in to the page: the time at which a token expires, signed with a secret key.
//! Pure, except for drawing keys.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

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

    /// A token that is valid until this time, in milliseconds since 1970 (UTC).
    pub fn sign(&self, expires_ms: i64) -> String {
        let signature = hmac::sign(&self.key(), expires_ms.to_string().as_bytes());
        format!("{expires_ms}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    /// When a token expires, or why it is refused.
    pub(super) fn verify(&self, token: &str, now_ms: i64) -> Result<i64, &'static str> {
        const INVALID: &str = "this token is not valid here, or it has been revoked";
        let (expires, signature) = token.split_once('.').ok_or(INVALID)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| INVALID)?;
        hmac::verify(&self.key(), expires.as_bytes(), &signature).map_err(|_| INVALID)?;
        let expires_ms = expires.parse().map_err(|_| INVALID)?;
        Some(expires_ms)
            .filter(|end_ms| *end_ms > now_ms)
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
        let token = key.sign(1000);
        assert_eq!(key.verify(&token, 999), Ok(1000));
        assert_eq!(key.verify(&token, 1000), Err("this token has expired"));
        for wrong in [
            "",
            ".",
            "1000.",
            &token.replacen("1000", "9000", 1),
            &TokenKey([2; 32]).sign(1000),
        ] {
            assert!(
                key.verify(wrong, 0)
                    .is_err_and(|why| why.contains("not valid")),
                "{wrong}"
            );
        }
    }
}
