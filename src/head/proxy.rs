//! Through which proxy a URL is asked: the rules of curl and of Go, by the same variables.
//!
//! | variable | |
//! |---|---|
//! | `http_proxy`, else `HTTP_PROXY` | for http. A web server gives a program the headers of a request as `HTTP_...`, so the second doesn't count where there is `REQUEST_METHOD` |
//! | `https_proxy`, else `HTTPS_PROXY` | for https |
//! | `all_proxy`, else `ALL_PROXY` | for both, where the other isn't set |
//! | `no_proxy`, else `NO_PROXY` | hosts, domains and networks that are asked directly |
//!
//! This machine is always asked directly, as by Go: what a proxy calls localhost is itself.
//! tests/vectors/proxies.txt has what curl does with the same settings, and where it differs from
//! Go. (curl lib/url.c detect_proxy and lib/noproxy.c Curl_check_noproxy; golang.org/x/net/http/
//! httpproxy/proxy.go)

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use ureq::Proxy;
use ureq::http::Uri;

/// Proxy settings of the environment.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Proxies {
    http: Option<String>,
    https: Option<String>,
    excepted: String,
}

impl Proxies {
    pub(super) fn of_process() -> Proxies {
        Proxies::new(|name| Some(std::env::var_os(name)?.to_string_lossy().into_owned()))
    }

    /// One proxy for all.
    #[cfg(test)]
    pub(super) fn with(proxy: &str) -> Proxies {
        Proxies::new(|name| (name == "all_proxy").then(|| proxy.to_owned()))
    }

    fn new(variable: impl Fn(&str) -> Option<String>) -> Proxies {
        // An empty one counts as not set.
        let value = |name: &str| {
            variable(name)
                .map(|value| value.trim().to_owned())
                .filter(|value| !value.is_empty())
        };
        let either = |lower: &str, upper: &str| value(lower).or_else(|| value(upper));
        let all = either("all_proxy", "ALL_PROXY");
        let is_called_by_web_server = value("REQUEST_METHOD").is_some();
        let http = if is_called_by_web_server {
            value("http_proxy")
        } else {
            either("http_proxy", "HTTP_PROXY")
        };
        Proxies {
            http: http.or_else(|| all.clone()),
            https: either("https_proxy", "HTTPS_PROXY").or(all),
            excepted: either("no_proxy", "NO_PROXY").unwrap_or_default(),
        }
    }

    /// The proxy for a URL; none if its host is asked directly.
    ///
    /// # Errors
    /// Fails if the variable's value is not the URL of an HTTP proxy.
    pub(super) fn of(&self, uri: &Uri) -> Result<Option<Proxy>, ureq::Error> {
        self.text_of(uri)
            .map(|text| Proxy::new(text).and_then(only_http))
            .transpose()
    }

    fn text_of(&self, uri: &Uri) -> Option<&str> {
        let is_https = uri.scheme_str() == Some("https");
        let proxy = if is_https { &self.https } else { &self.http };
        let host = uri.host().unwrap_or_default();
        let is_direct = is_this_machine(host) || is_excepted(host, port_of(uri), &self.excepted);
        proxy.as_deref().filter(|_| !is_direct)
    }
}

/// The port that is asked: the scheme's, if the URL has none.
pub(super) fn port_of(uri: &Uri) -> u16 {
    uri.port_u16()
        .unwrap_or(if uri.scheme_str() == Some("https") {
            443
        } else {
            80
        })
}

/// Without SOCKS the library would ask directly, and perhaps somebody else.
fn only_http(proxy: Proxy) -> Result<Proxy, ureq::Error> {
    match proxy.uri().scheme_str() {
        Some("http" | "https") => Ok(proxy),
        _ => Err(ureq::Error::InvalidProxyUrl),
    }
}

fn is_this_machine(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || address(host).is_some_and(|address| address.is_loopback())
}

/// A host that is an address; one of IPv6 is in brackets.
fn address(host: &str) -> Option<IpAddr> {
    match host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
    {
        Some(host) => host.parse().map(Ipv6Addr::into).ok(),
        None => host.parse().map(Ipv4Addr::into).ok(),
    }
}

/// Whether a list has the host. Commas or blanks are between its entries.
fn is_excepted(host: &str, port: u16, list: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
    let entries = list.split(|letter: char| letter == ',' || letter.is_whitespace());
    entries
        .filter(|entry| !entry.is_empty())
        .any(|entry| match address(&host) {
            _ if entry == "*" => true,
            Some(address) => has_address(entry, address, port),
            None => has_name(&entry.to_ascii_lowercase(), &host, port),
        })
}

/// `10.0.0.0/8`, `10.1.2.3` or `10.1.2.3:8545`.
fn has_address(entry: &str, address: IpAddr, port: u16) -> bool {
    if let Ok(network) = entry.parse::<IpNet>() {
        return network.contains(&address);
    }
    entry.parse() == Ok(address) || entry.parse() == Ok(std::net::SocketAddr::new(address, port))
}

/// `example.org` and `.example.org` have that and all below it, `*.example.org` only what is below.
/// A port may follow.
fn has_name(entry: &str, host: &str, port: u16) -> bool {
    let (name, of_port) = entry
        .split_once(':')
        .map_or((entry, None), |(name, port)| (name, Some(port)));
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_below = |domain: &str| {
        host.strip_suffix(domain)
            .is_some_and(|rest| rest.ends_with('.'))
    };
    let has_host = match name.strip_prefix("*.") {
        Some(domain) => is_below(domain),
        None => {
            let domain = name.strip_prefix('.').unwrap_or(name);
            !domain.is_empty() && (host == domain || is_below(domain))
        }
    };
    has_host && of_port.is_none_or(|of_port| of_port.parse() == Ok(port))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: &str = include_str!("../../tests/vectors/proxies.txt");

    /// Tests of the oracle ask curl itself.
    #[test]
    fn each_setting_leads_where_curl_or_go_would_go() {
        let settings = SETTINGS
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'));
        assert!(settings.clone().count() >= 40);
        for line in settings {
            let mut parts = line.split(" | ");
            let expected = parts.next().unwrap().split(',').next().unwrap();
            let mut variables: Vec<(&str, &str)> =
                parts.filter_map(|part| part.split_once('=')).collect();
            let (_, url) = variables.pop().unwrap();
            let value = |name: &str| {
                variables
                    .iter()
                    .find(|(known, _)| *known == name)
                    .map(|(_, value)| (*value).to_owned())
            };
            let proxies = Proxies::new(value);
            let found = proxies.text_of(&url.parse().unwrap()).unwrap_or("direct");
            assert_eq!(found, expected, "{line}");
        }
    }

    #[test]
    fn this_machine_is_not_asked_through_a_proxy() {
        for host in ["localhost", "LOCALHOST", "127.0.0.1", "127.9.9.9", "[::1]"] {
            assert!(is_this_machine(host), "{host}");
        }
        for host in ["example.org", "10.0.0.1", "[::2]", "127.0.0.1.example.org"] {
            assert!(!is_this_machine(host), "{host}");
        }
    }

    #[test]
    fn a_header_of_a_request_is_no_proxy() {
        let with = |name: &'static str| {
            let set = [("REQUEST_METHOD", "GET"), (name, "proxy:1")];
            let value = |name: &str| {
                set.iter()
                    .find(|(known, _)| *known == name)
                    .map(|(_, value)| (*value).to_owned())
            };
            Proxies::new(value).http.is_some()
        };
        assert!(with("http_proxy") && !with("HTTP_PROXY"));
    }

    #[test]
    fn a_proxy_that_cannot_be_used_is_an_error_and_not_left_out() {
        let of = |text: &str| {
            let proxies = Proxies {
                http: Some(text.to_owned()),
                ..Proxies::default()
            };
            proxies
                .of(&"http://a.example".parse().unwrap())
                .map(|proxy| proxy.is_some())
        };
        assert!(of("http://u:p@proxy:3128").unwrap() && of("proxy:3128").unwrap());
        for bad in ["socks5://proxy:1080", "ftp://proxy", "http://", "a b"] {
            assert!(of(bad).is_err(), "{bad}");
        }
    }
}
