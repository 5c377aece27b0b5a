//! Validates the URL of a JSON-RPC server, and displays it without its secrets.

use std::fmt;

use ureq::http::Uri;

use super::error::RpcError;
use crate::text::REDACTED;

/// A valid `http` or `https` URL. Its user information, path and query may be secret, so `Display`
/// and `Debug` omit them.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct RpcUrl(Uri);

impl RpcUrl {
    /// Parses a URL, and rejects it if a request would not reach the server as it is written.
    pub(super) fn parse(text: &str) -> Result<RpcUrl, RpcError> {
        let uri: Uri = text.parse().map_err(|_| RpcError::Url)?;
        let is_http = matches!(uri.scheme_str(), Some("http" | "https"));
        if !is_http || uri.host().is_none_or(str::is_empty) {
            return Err(RpcError::Url);
        }

        let url = RpcUrl(uri);
        url.check_port()?;
        Ok(url)
    }

    /// Rejects a port that is not between 1 and 65535. The `Uri` parser ignores such a port, so the
    /// request would go to the default port of the scheme.
    fn check_port(&self) -> Result<(), RpcError> {
        let after_host = self.host_and_written_port().strip_prefix(self.host());
        let Some(port) = after_host.and_then(|rest| rest.strip_prefix(':')) else {
            return Ok(());
        };
        if self.0.port_u16().is_some_and(|port| port != 0) {
            return Ok(());
        }
        // In `http://name:pass/word@host`, the parser treats the start of the password as the port.
        let is_safe_to_show =
            port.bytes().all(|byte| byte.is_ascii_digit()) && !path_has_at_sign(&self.0);
        let port = if is_safe_to_show { port } else { REDACTED };
        Err(RpcError::Port {
            port: port.to_owned(),
        })
    }

    /// Returns the complete URL, including its secrets.
    pub(super) fn as_uri(&self) -> &Uri {
        &self.0
    }

    pub(super) fn is_https(&self) -> bool {
        self.0.scheme_str() == Some("https")
    }

    /// Returns the host. An IPv6 address is in brackets.
    pub(super) fn host(&self) -> &str {
        self.0.host().unwrap_or_default()
    }

    /// Returns the port, or else the default port of the scheme.
    pub(super) fn port(&self) -> u16 {
        port_or_default(&self.0)
    }

    /// Returns `host:port`, or only the host if the URL has no port.
    fn host_and_written_port(&self) -> &str {
        let authority = self
            .0
            .authority()
            .map_or("", |authority| authority.as_str());
        authority.rsplit('@').next().unwrap_or(authority)
    }

    /// Returns `user:password` or `user`, if the URL has them.
    fn user_info(&self) -> Option<&str> {
        user_info(&self.0)
    }

    pub(super) fn path_and_query(&self) -> &str {
        self.0.path_and_query().map_or("/", |path| path.as_str())
    }

    /// Returns whether the URL has user information, a path or a query.
    pub(super) fn may_have_secret(&self) -> bool {
        self.user_info().is_some() || self.path_and_query() != "/"
    }
}

impl fmt::Display for RpcUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&redact_uri(&self.0))
    }
}

impl fmt::Debug for RpcUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&redact_uri(&self.0), f)
    }
}

/// Returns the port of `uri`, or else the default port of its scheme.
pub(super) fn port_or_default(uri: &Uri) -> u16 {
    let default_port = if uri.scheme_str() == Some("https") {
        443
    } else {
        80
    };
    uri.port_u16().unwrap_or(default_port)
}

/// Returns the part of the authority before the `@`, if there is one.
pub(super) fn user_info(uri: &Uri) -> Option<&str> {
    let (user_info, _) = uri.authority()?.as_str().rsplit_once('@')?;
    Some(user_info)
}

/// Returns the scheme, host and port of `uri`, followed by `/...` if it has a path or a query.
pub(super) fn redact_uri(uri: &Uri) -> String {
    let scheme = uri.scheme_str().unwrap_or("http");
    if path_has_at_sign(uri) {
        return format!("{scheme}://{REDACTED}");
    }
    let mut text = format!("{scheme}://{}", uri.host().unwrap_or_default());
    if let Some(port) = uri.port() {
        text += &format!(":{port}");
    }
    if uri.path_and_query().is_some_and(|path| path != "/") {
        text += "/...";
    }
    text
}

/// Returns whether the path or query contains an `@`. The URL may then have a password with a slash
/// in it, and its apparent host and port are secret.
fn path_has_at_sign(uri: &Uri) -> bool {
    uri.path_and_query()
        .is_some_and(|path| path.as_str().contains('@'))
}
