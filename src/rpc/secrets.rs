//! Removes a request's secrets from the response, because a server may repeat a key that it
//! rejects.

use std::cmp::Reverse;

use base64::prelude::{BASE64_STANDARD, Engine};
use ureq::http::{HeaderName, HeaderValue, Uri};

use super::url::user_info;
use crate::text::{REDACTED, percent_decode};

/// Shorter parts of URLs and headers are taken to be ordinary words, such as `Bearer`, unless their
/// position says otherwise.
const MIN_KEY_LEN: usize = 8;
/// Parts of the names of headers and query parameters whose values are secret, however short they
/// are.
const SECRET_NAMES: [&str; 6] = ["auth", "key", "token", "secret", "pass", "cookie"];
/// The characters that separate the parts of a URL or of a header value.
const SEPARATORS: [char; 8] = [' ', ':', '/', '?', '&', '=', ';', ','];

/// The parts of a request that no message may show.
#[derive(Default)]
pub(super) struct Secrets {
    /// Secrets that are removed wherever they appear.
    long: Vec<String>,
    /// Secrets that are removed only where they are not part of a longer word.
    short: Vec<String>,
}

impl Secrets {
    /// Adds the user information, the path and the query of a URL.
    pub(super) fn add_url(&mut self, uri: &Uri) {
        if let Some(user_info) = user_info(uri) {
            let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
            self.add_long_parts(user_info);
            self.add(if password.is_empty() { user } else { password });
            // Basic authentication sends the credentials in this form.
            self.add(
                BASE64_STANDARD
                    .encode(format!("{user}:{password}"))
                    .trim_end_matches('='),
            );
        }
        let query = uri.query().unwrap_or_default();
        for text in [uri.path(), query] {
            self.add_long_parts(text);
            self.add_long_parts(&String::from_utf8_lossy(&percent_decode(text)));
        }
        for (name, value) in query
            .split('&')
            .filter_map(|parameter| parameter.split_once('='))
        {
            if is_secret_name(name) {
                self.add(value);
            }
        }
    }

    /// Adds the value of a header.
    pub(super) fn add_header(&mut self, name: &HeaderName, value: &HeaderValue) {
        let value = String::from_utf8_lossy(value.as_bytes());
        self.add_long_parts(&value);
        if is_secret_name(name.as_str()) {
            // The credentials follow the scheme, as in `Bearer TOKEN`.
            self.add(value.rsplit(' ').next().unwrap_or_default());
        }
    }

    /// Adds the parts of `text` that are long enough to be keys.
    fn add_long_parts(&mut self, text: &str) {
        self.long.extend(
            text.split(SEPARATORS)
                .filter(|part| part.len() >= MIN_KEY_LEN)
                .map(str::to_owned),
        );
    }

    /// Adds text that is known to be secret, however short it is.
    fn add(&mut self, secret: &str) {
        if secret.len() >= MIN_KEY_LEN {
            self.long.push(secret.to_owned());
        } else if !secret.is_empty() {
            self.short.push(secret.to_owned());
        }
    }

    /// Returns `text` without the secrets. Call this before truncating the text: the start of a
    /// secret is not recognised.
    pub(super) fn redact(mut self, text: &str) -> String {
        // One secret may contain another.
        self.long.sort_by_key(|secret| Reverse(secret.len()));
        let mut text = text.to_owned();
        for secret in &self.long {
            text = text.replace(secret, REDACTED);
        }
        for secret in &self.short {
            text = redact_standalone(&text, secret);
        }
        text
    }
}

/// Returns whether a header or query parameter with this name holds a secret.
fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_NAMES.iter().any(|part| name.contains(part))
}

/// Redacts the occurrences of `secret` that are not part of a longer word.
fn redact_standalone(text: &str, secret: &str) -> String {
    let mut redacted = String::new();
    let mut copied_len = 0;
    for (start, _) in text.match_indices(secret) {
        let end = start + secret.len();
        if !text[..start].ends_with(char::is_alphanumeric)
            && !text[end..].starts_with(char::is_alphanumeric)
        {
            redacted += &text[copied_len..start];
            redacted += REDACTED;
            copied_len = end;
        }
    }
    redacted + &text[copied_len..]
}
