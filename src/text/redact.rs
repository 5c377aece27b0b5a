//! Removes passwords and keys from text that is about to be shown.
//!
//! A URL can have a secret in its user information, its path or its query, so only its scheme, host
//! and port are ever shown.

/// The text that replaces a secret.
pub(crate) const REDACTED: &str = "...";

/// Returns `text` with every URL in it redacted. A URL ends at white space.
pub(crate) fn redact_urls(text: &str) -> String {
    let mut redacted = String::with_capacity(text.len());
    for piece in text.split_inclusive(char::is_whitespace) {
        let word = piece
            .trim_end()
            .trim_end_matches(['"', '\'', '`', ')', ',', ':', ';']);
        redacted += &redact_url(word);
        redacted += &piece[word.len()..];
    }
    redacted
}

/// Returns a URL, which may be malformed or lack its scheme, without the parts that can be secret.
/// Other text is unchanged.
pub(crate) fn redact_url(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        return redact_user_info(url);
    };
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    if authority.is_empty() && !path.contains('@') {
        // A local path, as in unix:///var/run/docker.sock.
        return url.to_owned();
    }
    if path.contains('@') {
        // The password may contain a slash, and then what looks like the host and the port is part
        // of it.
        return format!("{scheme}://{REDACTED}");
    }
    let path = if path.len() > 1 {
        format!("/{REDACTED}")
    } else {
        path.to_owned()
    };
    match authority.rsplit_once('@') {
        Some((_, host)) => format!("{scheme}://{REDACTED}@{host}{path}"),
        None => format!("{scheme}://{authority}{path}"),
    }
}

/// Redacts `user:password@host/key`, which is a URL without its scheme.
fn redact_user_info(text: &str) -> String {
    let Some((user_info, rest)) = text.rsplit_once('@') else {
        return redact_after_port(text);
    };
    // Without a password, the text may be an email address or a path, which must stay readable.
    let Some((user, _)) = user_info.split_once(':') else {
        return text.to_owned();
    };
    let is_image_digest = rest.starts_with("sha256:");
    if user.contains('/') || is_image_digest {
        return text.to_owned();
    }
    let opening_quotes = &user[..user.len() - user.trim_start_matches(['"', '\'', '`', '(']).len()];
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    format!("{opening_quotes}{REDACTED}@{host}")
}

/// Redacts `host:port/key` or `host:port?key`, which are URLs without their scheme and user.
fn redact_after_port(text: &str) -> String {
    if let Some((authority, path)) = text.split_once(['/', '?', '#'])
        && let Some((host, port)) = authority.rsplit_once(':')
        && !host.is_empty()
        && !path.is_empty()
        // `registry:5000/image:tag` names a container image.
        && (!path.contains(':') || text.contains(['?', '#']))
        && port.parse::<u32>().is_ok()
    {
        return format!("{authority}/{REDACTED}");
    }
    text.to_owned()
}

/// Describes a TOML syntax error by its position. The library's own text quotes the line, which may
/// contain a secret.
pub(crate) fn describe_toml_error(error: &toml::de::Error) -> String {
    let text = error.to_string();
    match text.split_once('\n') {
        Some((position, _)) if error.span().is_some() => format!("{position}: {}", error.message()),
        _ => error.message().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_scheme_the_host_and_the_port_remain() {
        for (text, expected) in [
            (
                "found 'ws://me:pass@host:1/key?a=b' here",
                "found 'ws://...@host:1/...' here",
            ),
            (
                "reading https://host?key: no such file",
                "reading https://host/...: no such file",
            ),
            (
                "reading 127.0.0.1:8545/v2/key: no such file",
                "reading 127.0.0.1:8545/...: no such file",
            ),
            ("host:8545?key=secret", "host:8545/..."),
            ("host:8545/v2?key=id:secret", "host:8545/..."),
            ("http://me:pa/ss@host", "http://..."),
            ("http://me:p@ss@host/", "http://...@host/"),
            ("item \"me:pass@host:1/key\"", "item \"...@host:1\""),
        ] {
            assert_eq!(redact_urls(text), expected);
            assert_eq!(redact_urls(expected), expected);
        }
    }

    #[test]
    fn text_without_a_secret_is_unchanged() {
        let text = "http://host:port, unix:///run/docker.sock image:v1@sha256:ab /data/a:b@c \
                    me@example.org\n  ://";
        assert_eq!(redact_urls(text), text);
    }
}
