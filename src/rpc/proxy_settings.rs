//! Selects the proxy for a URL from the environment variables that curl and Go use.
//!
//! | Variable | Meaning |
//! |---|---|
//! | `http_proxy`, else `HTTP_PROXY` | the proxy for `http` URLs |
//! | `https_proxy`, else `HTTPS_PROXY` | the proxy for `https` URLs |
//! | `all_proxy`, else `ALL_PROXY` | the proxy for a scheme whose own variable is unset |
//! | `no_proxy`, else `NO_PROXY` | hosts, domains and networks that are reached directly |
//!
//! As in Go, the local host is always reached directly, because a proxy would resolve `localhost`
//! to itself. tests/vectors/proxies.txt lists what curl does with the same settings, and where it
//! differs from Go. (curl lib/url.c detect_proxy and lib/noproxy.c Curl_check_noproxy;
//! golang.org/x/net/http/httpproxy/proxy.go)

use std::env;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use ureq::Proxy;
use ureq::http::Uri;

use super::url::port_or_default;
use crate::cluster::is_loopback;

/// The proxy settings of an environment.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct ProxySettings {
    http_proxy: Option<String>,
    https_proxy: Option<String>,
    /// The hosts that are reached directly, separated by commas or white space.
    no_proxy: String,
}

impl ProxySettings {
    /// Reads the settings from the environment of this process.
    pub(super) fn from_env() -> ProxySettings {
        ProxySettings::from_lookup(|name| Some(env::var_os(name)?.to_string_lossy().into_owned()))
    }

    /// Reads the settings from a list of variable names and values.
    #[cfg(test)]
    pub(super) fn from_vars(env_vars: &[(&str, &str)]) -> ProxySettings {
        ProxySettings::from_lookup(|wanted| {
            let (_, value) = env_vars.iter().find(|(name, _)| *name == wanted)?;
            Some((*value).to_owned())
        })
    }

    /// Reads the settings with `lookup`, which returns the value of an environment variable.
    fn from_lookup(lookup: impl Fn(&str) -> Option<String>) -> ProxySettings {
        // A web server passes request headers to a CGI program as `HTTP_*` variables, so its client
        // could set `HTTP_PROXY`.
        let is_cgi_program = first_value(&lookup, &["REQUEST_METHOD"]).is_some();
        let http_vars: &[&str] = if is_cgi_program {
            &["http_proxy", "all_proxy", "ALL_PROXY"]
        } else {
            &["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"]
        };
        let https_vars = ["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"];

        ProxySettings {
            http_proxy: first_value(&lookup, http_vars),
            https_proxy: first_value(&lookup, &https_vars),
            no_proxy: first_value(&lookup, &["no_proxy", "NO_PROXY"]).unwrap_or_default(),
        }
    }

    /// Returns the proxy for `uri`, or `None` if its host is reached directly.
    ///
    /// # Errors
    /// Fails if the selected variable is not the URL of an HTTP proxy.
    pub(super) fn proxy_for(&self, uri: &Uri) -> Result<Option<Proxy>, ureq::Error> {
        let Some(proxy_url) = self.proxy_url_for(uri) else {
            return Ok(None);
        };
        let proxy = Proxy::new(proxy_url)?;
        match proxy.uri().scheme_str() {
            Some("http" | "https") => Ok(Some(proxy)),
            // ureq is built without SOCKS support. It would connect directly, and might reach
            // another server.
            _ => Err(ureq::Error::InvalidProxyUrl),
        }
    }

    /// Returns the unparsed value of the variable that applies to `uri`.
    fn proxy_url_for(&self, uri: &Uri) -> Option<&str> {
        let host = uri.host().unwrap_or_default();
        if is_loopback(host) || self.is_exempt(host, port_or_default(uri)) {
            None
        } else if uri.scheme_str() == Some("https") {
            self.https_proxy.as_deref()
        } else {
            self.http_proxy.as_deref()
        }
    }

    /// Returns whether an entry of `no_proxy` matches the host and port.
    fn is_exempt(&self, host: &str, port: u16) -> bool {
        let host = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
        let address = parse_ip_address(&host);
        let entries = self
            .no_proxy
            .split(|character: char| character == ',' || character.is_whitespace());
        entries.filter(|entry| !entry.is_empty()).any(|entry| {
            if entry == "*" {
                true
            } else if let Some(address) = address {
                entry_matches_address(entry, address, port)
            } else {
                entry_matches_name(&entry.to_ascii_lowercase(), &host, port)
            }
        })
    }
}

/// Returns the trimmed value of the first variable in `names` that is set and not empty.
fn first_value(lookup: impl Fn(&str) -> Option<String>, names: &[&str]) -> Option<String> {
    names
        .iter()
        .filter_map(|name| lookup(name))
        .map(|value| value.trim().to_owned())
        .find(|value| !value.is_empty())
}

/// Parses the host of a URL as an IPv4 address, or as an IPv6 address in brackets.
fn parse_ip_address(host: &str) -> Option<IpAddr> {
    match host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
    {
        Some(ipv6) => ipv6.parse().ok().map(IpAddr::V6),
        None => host.parse().ok().map(IpAddr::V4),
    }
}

/// Matches an address against a `no_proxy` entry such as `10.0.0.0/8`, `10.1.2.3` or
/// `10.1.2.3:8545`.
fn entry_matches_address(entry: &str, address: IpAddr, port: u16) -> bool {
    if let Ok(network) = entry.parse::<IpNet>() {
        return network.contains(&address);
    }
    entry.parse() == Ok(address) || entry.parse() == Ok(SocketAddr::new(address, port))
}

/// Matches a host name against a `no_proxy` entry, which may end with a port.
///
/// `example.org` and `.example.org` match that domain and its subdomains. `*.example.org` matches
/// only the subdomains.
fn entry_matches_name(entry: &str, host: &str, port: u16) -> bool {
    let pattern = match entry.split_once(':') {
        Some((pattern, entry_port)) if entry_port.parse() == Ok(port) => pattern,
        Some(_) => return false,
        None => entry,
    };
    let pattern = pattern.strip_suffix('.').unwrap_or(pattern);
    if let Some(domain) = pattern.strip_prefix("*.") {
        return is_subdomain(host, domain);
    }
    let domain = pattern.strip_prefix('.').unwrap_or(pattern);
    !domain.is_empty() && (host == domain || is_subdomain(host, domain))
}

fn is_subdomain(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain)
        .is_some_and(|prefix| prefix.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line has the expected proxy, the environment variables and the URL. An oracle test
    /// checks the same lines against curl.
    const VECTORS: &str = include_str!("../../tests/vectors/proxies.txt");

    fn proxy_from(http_proxy: &str) -> Result<Option<Proxy>, ureq::Error> {
        ProxySettings::from_vars(&[("http_proxy", http_proxy)])
            .proxy_for(&"http://a.example".parse().unwrap())
    }

    #[test]
    fn proxy_is_selected_as_in_curl_and_go() {
        let cases: Vec<&str> = VECTORS
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .collect();
        assert!(cases.len() >= 40);

        for case in cases {
            let mut columns = case.split(" | ");
            let expected = columns.next().unwrap().split(',').next().unwrap();
            let mut env_vars: Vec<(&str, &str)> = columns
                .filter_map(|column| column.split_once('='))
                .collect();
            let (_, url) = env_vars.pop().unwrap();

            let settings = ProxySettings::from_vars(&env_vars);
            let selected = settings.proxy_url_for(&url.parse().unwrap());
            assert_eq!(selected.unwrap_or("direct"), expected, "{case}");
        }
    }

    #[test]
    fn cgi_program_ignores_upper_case_http_proxy() {
        for (name, is_used) in [("http_proxy", true), ("HTTP_PROXY", false)] {
            let settings =
                ProxySettings::from_vars(&[("REQUEST_METHOD", "GET"), (name, "proxy:1")]);
            assert_eq!(settings.http_proxy.is_some(), is_used, "{name}");
        }
    }

    #[test]
    fn unsupported_proxy_is_an_error_and_is_not_bypassed() {
        for supported in ["http://u:p@proxy:3128", "proxy:3128"] {
            assert!(proxy_from(supported).unwrap().is_some(), "{supported}");
        }
        for unsupported in ["socks5://proxy:1080", "ftp://proxy", "http://", "a b"] {
            assert!(proxy_from(unsupported).is_err(), "{unsupported}");
        }
    }
}
