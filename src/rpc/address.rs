//! The address of a server that `status` queries.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use ureq::http::{HeaderName, HeaderValue};

use super::endpoint::parse_headers;
use super::error::RpcError;
use super::url::RpcUrl;

/// The address of an RPC server: either a URL, or a host and a port that serve plain HTTP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RpcAddress {
    pub host: String,
    pub port: u16,
    url: Option<RpcUrl>,
    /// The user's headers. They are marked as sensitive, so `Debug` omits their values.
    pub(super) headers: Vec<(HeaderName, HeaderValue)>,
    /// A file with certificate authorities that are trusted for this server, besides the usual ones.
    pub ca_file: Option<PathBuf>,
}

impl RpcAddress {
    /// Returns the address of a server that speaks plain HTTP at the root path.
    pub(crate) fn new(host: &str, port: u16) -> RpcAddress {
        RpcAddress {
            host: host.to_owned(),
            port,
            url: None,
            headers: Vec::new(),
            ca_file: None,
        }
    }

    /// Parses a URL by the same rules as [`Endpoint::new`](super::Endpoint::new).
    pub(crate) fn from_url(url: &str) -> Option<RpcAddress> {
        RpcAddress::parse(url, &[]).ok()
    }

    /// Validates a URL, and the headers of the form `Name: value` that are sent to it.
    pub(crate) fn parse(url: &str, headers: &[&str]) -> Result<RpcAddress, RpcError> {
        let url = RpcUrl::parse(url)?;
        let mut headers = parse_headers(headers.iter().copied())?;
        for (_, value) in &mut headers {
            value.set_sensitive(true);
        }
        Ok(RpcAddress {
            host: url.host().to_owned(),
            port: url.port(),
            url: Some(url),
            headers,
            ca_file: None,
        })
    }

    /// Returns the address as an argument for a suggested command, or `None` if it may hold a
    /// secret, or if requests need the user's headers.
    pub(crate) fn to_command_argument(&self) -> Option<String> {
        if !self.headers.is_empty() || self.url.as_ref().is_some_and(RpcUrl::may_have_secret) {
            return None;
        }
        Some(self.to_string())
    }

    /// Returns the same argument with `ip` in place of the host name. HTTPS keeps the name, which
    /// the certificate must match.
    pub(crate) fn to_resolved_command_argument(&self, ip: IpAddr) -> Option<String> {
        let argument = self.to_command_argument()?;
        if self.is_https() {
            return Some(argument);
        }
        Some(SocketAddr::new(ip, self.port).to_string())
    }

    /// Returns the URL with its scheme and port, or `None` if it may hold a secret.
    pub(crate) fn to_public_url(&self) -> Option<String> {
        if self.url.as_ref().is_some_and(RpcUrl::may_have_secret) {
            return None;
        }
        let scheme = if self.is_https() { "https" } else { "http" };
        Some(format!("{scheme}://{}", self.host_and_port()))
    }

    /// Returns whether both addresses have the same port and path. Behind a gateway, another path
    /// is another server.
    pub(crate) fn has_same_port_and_path(&self, other: &RpcAddress) -> bool {
        self.port == other.port && self.path() == other.path()
    }

    /// Returns a key that orders addresses by host, port and path.
    pub(crate) fn sort_key(&self) -> impl Ord {
        (&self.host, self.port, self.path())
    }

    fn path(&self) -> &str {
        self.url
            .as_ref()
            .map_or("", |url| url.path_and_query().trim_end_matches('/'))
    }

    pub(super) fn is_https(&self) -> bool {
        self.url.as_ref().is_some_and(RpcUrl::is_https)
    }

    fn host_and_port(&self) -> String {
        if self.host.contains(':') && !self.host.starts_with('[') {
            return format!("[{}]:{}", self.host, self.port);
        }
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the complete URL for a request, including its secrets.
    pub(super) fn request_url(&self) -> String {
        match &self.url {
            Some(url) => url.as_uri().to_string(),
            None => format!("http://{}/", self.host_and_port()),
        }
    }
}

impl fmt::Display for RpcAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.url {
            Some(url) if url.may_have_secret() => write!(f, "{url}"),
            Some(url) if url.is_https() => write!(f, "https://{}", self.host_and_port()),
            _ => f.write_str(&self.host_and_port()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::Endpoint;

    #[test]
    fn headers_appear_in_no_output_and_prevent_a_command() {
        let address = RpcAddress::parse("http://n1:1", &["X-Api: hunter2"]).unwrap();
        assert!(!format!("{address} {address:?}").contains("hunter2"));
        assert_eq!(address.to_command_argument(), None);
    }

    #[test]
    fn ipv6_host_is_written_in_brackets() {
        assert_eq!(RpcAddress::new("::1", 1).request_url(), "http://[::1]:1/");
    }

    #[test]
    fn url_without_secrets_is_shown_with_its_port() {
        for (url, expected) in [
            ("http://n1:9545", "n1:9545"),
            ("https://n1", "https://n1:443"),
        ] {
            let address = RpcAddress::from_url(url).unwrap();
            assert_eq!(address.to_string(), expected);
            assert_eq!(address.to_command_argument().unwrap(), expected);
        }
    }

    #[test]
    fn url_is_redacted_like_that_of_an_endpoint() {
        for (url, expected) in [
            ("http://me:key@n1", "http://n1"),
            ("http://n1/key", "http://n1/..."),
            ("http://n1?key", "http://n1/..."),
            ("http://n1:1/?a=key", "http://n1:1/..."),
            ("http://me:12/key@n1", "http://..."),
        ] {
            let address = RpcAddress::from_url(url).unwrap();
            assert_eq!(address.to_string(), expected);
            assert_eq!(Endpoint::new(url, []).unwrap().to_string(), expected);
            assert_eq!(address.to_command_argument(), None);
            assert!(!format!("{address:?}").contains("key"), "{address:?}");
        }
    }

    #[test]
    fn url_is_validated_like_that_of_an_endpoint() {
        for url in [
            "ws://n1",
            "n1:8547",
            "http://n1:85470",
            "http://n1:0",
            "http://n1:",
            "http://:8547",
        ] {
            assert_eq!(RpcAddress::from_url(url), None, "{url}");
            assert!(Endpoint::new(url, []).is_err(), "{url}");
        }
    }
}
