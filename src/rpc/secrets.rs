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
pub(super) struct Secrets(Vec<String>);

impl Secrets {
    /// Adds the user information, the path and the query of a URL.
    pub(super) fn add_url(&mut self, uri: &Uri) {
        if let Some(user_info) = user_info(uri) {
            let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
            self.add_long_parts(user_info);
            self.add(if password.is_empty() { user } else { password });
            // Basic authentication sends the credentials in this form.
            let credentials = percent_decode(&format!("{user}:{password}"));
            self.add(BASE64_STANDARD.encode(credentials).trim_end_matches('='));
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
        self.0.extend(
            text.split(SEPARATORS)
                .filter(|part| part.len() >= MIN_KEY_LEN)
                .map(str::to_owned),
        );
    }

    /// Adds text that is known to be secret, however short it is.
    fn add(&mut self, secret: &str) {
        if !secret.is_empty() {
            self.0.push(secret.to_owned());
            // A server repeats a part of the URL as it has decoded it.
            self.0
                .push(String::from_utf8_lossy(&percent_decode(secret)).into_owned());
        }
    }

    /// Returns `text` without the secrets. Call this before truncating the text: the start of a
    /// secret is not recognised.
    pub(super) fn redact(mut self, text: &str) -> String {
        // One secret may contain another.
        self.0.sort_by_key(|secret| Reverse(secret.len()));
        self.0.dedup();
        let mut text = text.to_owned();
        for secret in &self.0 {
            text = redact_secret(&text, secret);
        }
        text
    }
}

/// Returns whether a header or query parameter with this name holds a secret.
fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_NAMES.iter().any(|part| name.contains(part))
}

/// Redacts each occurrence of `secret`, even if some of its characters are escaped. A short secret
/// is redacted only where it is not part of a longer word.
fn redact_secret(text: &str, secret: &str) -> String {
    let mut redacted = String::new();
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        if let Some(after) = rest
            .strip_prefix(secret)
            .or_else(|| strip_escaped(rest, secret))
        {
            let is_in_word = redacted.ends_with(char::is_alphanumeric)
                || after.starts_with(char::is_alphanumeric);
            if secret.len() >= MIN_KEY_LEN || !is_in_word {
                redacted += REDACTED;
                rest = after;
                continue;
            }
        }
        redacted.push(next);
        rest = &rest[next.len_utf8()..];
    }
    redacted
}

/// Returns the text after `secret`, if `text` starts with some spelling of it.
fn strip_escaped<'a>(mut text: &'a str, secret: &str) -> Option<&'a str> {
    for expected in secret.chars() {
        text = strip_escape(text, expected).or_else(|| text.strip_prefix(expected))?;
    }
    Some(text)
}

/// Returns the text after an escape sequence of JSON, a URL or HTML that stands for `character`.
fn strip_escape(text: &str, character: char) -> Option<&str> {
    let code = u32::from(character);
    let spellings = match text.chars().next()? {
        // A gateway may quote the JSON of another server, which escapes it twice.
        '\\' => vec![
            format!(r"\u{code:04x}"),
            format!(r"\\u{code:04x}"),
            format!(r"\\\{character}"),
            format!(r"\\{character}"),
            format!(r"\{character}"),
        ],
        '%' => vec![format!("%{code:02x}")],
        '&' if character == '&' && text.starts_with("&amp;") => return text.strip_prefix("&amp;"),
        '&' => vec![format!("&#{code};"), format!("&#x{code:x};")],
        // A server that decodes a query turns a plus sign into a space.
        ' ' if character == '+' => return text.strip_prefix(' '),
        _ => return None,
    };
    spellings.iter().find_map(|spelling| {
        let (start, rest) = text.split_at_checked(spelling.len())?;
        start.eq_ignore_ascii_case(spelling).then_some(rest)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_secret_is_redacted_entirely() {
        for spelling in [
            "ab/cd+efg=",
            r"ab\/cd\u002Befg\u003d",
            r"ab\\\/cd+efg=",
            "ab%2Fcd%2befg%3D",
            "ab&#x2F;cd&#43;efg=",
            "ab/cd efg=",
        ] {
            let mut secrets = Secrets::default();
            secrets.add_url(&Uri::from_static("http://host/?key=ab%2Fcd%2Befg%3D"));
            assert_eq!(
                secrets.redact(&format!("bad key {spelling}.")),
                format!("bad key {REDACTED}.")
            );
        }
    }
}
