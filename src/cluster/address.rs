//! Parses and validates Raft addresses of the form `host:port`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::NameError;
use crate::text::find_placeholder;

/// The maximum length of a host name (RFC 1035).
const MAX_HOST_NAME_LEN: usize = 253;
/// The maximum length of one dot-separated label of a host name.
const MAX_LABEL_LEN: usize = 63;
/// The words that jq and Jinja print for a missing value.
const MISSING_VALUES: [&str; 2] = ["null", "None"];

/// Checks that `address` has the form `host:port` that Go's `net.SplitHostPort` accepts, with a
/// valid host and port.
pub fn check_address(address: &str) -> Result<(), NameError> {
    if address.is_empty() {
        return Err(NameError::Empty);
    }
    if let Some(placeholder) = find_placeholder(address) {
        return Err(NameError::Unfilled {
            found: placeholder.to_owned(),
        });
    }
    if address.chars().any(|c| c.is_whitespace() || c.is_control()) {
        return Err(NameError::Blank);
    }
    if address.contains("://") {
        return Err(NameError::Scheme);
    }

    let (host, port) = split_host_port(address)?;
    if address.starts_with('[') {
        parse_ipv6_with_zone(host).ok_or(NameError::Ipv6)?;
    } else if MISSING_VALUES.contains(&host) {
        return Err(NameError::Unfilled {
            found: host.to_owned(),
        });
    } else {
        check_host(host)?;
    }
    check_port(port)
}

/// Checks that `port` is a number from 1 to 65535 in its canonical form.
///
/// `+1` and `01` are refused, because Go would print them differently from the stored address.
fn check_port(port: &str) -> Result<(), NameError> {
    match port.parse::<u16>() {
        Ok(number) if number > 0 && number.to_string() == port => Ok(()),
        _ => Err(NameError::Port {
            found: port.to_owned(),
        }),
    }
}

/// Returns a form of `address` that is equal for all spellings of one host and port. It is meant
/// for comparisons, not for display.
///
/// Host names are in lower case without a trailing dot, and IPv6 addresses follow RFC 5952.
pub(crate) fn canonical_address(address: &str) -> String {
    let Ok((host, port)) = split_host_port(address) else {
        return address.to_lowercase();
    };
    match parse_ipv6_with_zone(host) {
        Some((ip, zone)) => format!("[{ip}%{zone}]:{port}"),
        None => format!("{}:{port}", canonical_host_name(host)),
    }
}

/// Returns a host name in lower case, without a trailing dot.
pub(super) fn canonical_host_name(host: &str) -> String {
    host.strip_suffix('.').unwrap_or(host).to_lowercase()
}

/// Returns whether `host` is `localhost` or a loopback address, with or without brackets.
pub(crate) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host
            .trim_matches(['[', ']'])
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback())
}

/// Splits an address into its host, without brackets, and its port. (Go net/ipsock.go
/// SplitHostPort)
pub(super) fn split_host_port(address: &str) -> Result<(&str, &str), NameError> {
    if let Some(bracketed) = address.strip_prefix('[') {
        let (host, rest) = bracketed.split_once(']').ok_or(NameError::Ipv6)?;
        if host.contains('[') {
            return Err(NameError::Ipv6);
        }
        let port = rest.strip_prefix(':').ok_or(NameError::NoPort)?;
        return Ok((host, port));
    }

    let (host, port) = address.rsplit_once(':').ok_or(NameError::NoPort)?;
    if host.contains(':') {
        return Err(NameError::Unbracketed);
    }
    Ok((host, port))
}

/// Parses a host such as `fe80::1%eth0` into its IPv6 address and its zone, which may be empty.
pub(super) fn parse_ipv6_with_zone(host: &str) -> Option<(Ipv6Addr, &str)> {
    let (ip, zone) = host.split_once('%').unwrap_or((host, ""));
    Some((ip.parse().ok()?, zone))
}

/// Checks that `host` is an IPv4 address or a name that Go would resolve. (Go net/dnsclient.go
/// isDomainName)
pub(super) fn check_host(host: &str) -> Result<(), NameError> {
    if host.is_empty() {
        return Err(NameError::NoHost);
    }
    if let Some((ip, prefix_len)) = host.split_once('/')
        && ip.parse::<Ipv4Addr>().is_ok()
    {
        return Err(NameError::Network {
            found: format!("/{prefix_len}"),
        });
    }
    if let Some(found) = host
        .chars()
        .find(|c| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '-' | '_'))
    {
        return Err(NameError::HostCharacter { found });
    }

    let is_numeric = host.chars().all(|c| c.is_ascii_digit() || c == '.');
    if !is_numeric {
        return check_host_name_labels(host);
    }
    match host.parse::<Ipv4Addr>() {
        Ok(_) => Ok(()),
        Err(_) => Err(NameError::Ipv4 {
            found: host.to_owned(),
        }),
    }
}

/// Checks the length and the hyphens of each dot-separated label of a host name.
fn check_host_name_labels(host: &str) -> Result<(), NameError> {
    let name = host.strip_suffix('.').unwrap_or(host);
    let labels: Vec<&str> = name.split('.').collect();
    if labels.contains(&"") {
        return Err(NameError::EmptyLabel);
    }
    if labels
        .iter()
        .any(|label| label.starts_with('-') || label.ends_with('-'))
    {
        return Err(NameError::Hyphen);
    }
    if name.len() > MAX_HOST_NAME_LEN || labels.iter().any(|label| label.len() > MAX_LABEL_LEN) {
        return Err(NameError::LongHost);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host_error(host: &str) -> Option<NameError> {
        check_address(&format!("{host}:50050")).err()
    }

    #[test]
    fn host_must_be_an_ip_address_or_a_name_that_go_resolves() {
        for good in [
            "10.0.0.1",
            "n1",
            "n1.example.org.",
            "seq_1-a.x",
            "1e3",
            "web.1",
            "xn--bcher-kva.example",
        ] {
            assert_eq!(host_error(good), None, "{good}");
        }
        for found in ["null", "None"].map(str::to_owned) {
            assert_eq!(host_error(&found), Some(NameError::Unfilled { found }));
        }
        for found in ["10.0.0.256", "010.0.0.1", "10.0.1", "1", "10.0.0.1."] {
            assert_eq!(
                host_error(found),
                Some(NameError::Ipv4 {
                    found: found.to_owned()
                })
            );
        }
        for bad in ["a..x", ".a", "a.x.."] {
            assert_eq!(host_error(bad), Some(NameError::EmptyLabel), "{bad}");
        }
        assert_eq!(host_error("a-.x"), Some(NameError::Hyphen));
        assert_eq!(host_error(&"a".repeat(64)), Some(NameError::LongHost));
        assert_eq!(host_error(&"a.".repeat(127)), None);
        assert_eq!(host_error(&"a.".repeat(128)), Some(NameError::LongHost));
        assert_eq!(
            host_error("10.0.0.1/24"),
            Some(NameError::Network {
                found: "/24".to_owned()
            })
        );
    }

    #[test]
    fn loopback_hosts_are_recognized() {
        for host in [
            "localhost",
            "LOCALHOST",
            "127.0.0.1",
            "127.9.9.9",
            "[::1]",
            "::1",
        ] {
            assert!(is_loopback(host), "{host}");
        }
        for host in ["example.org", "10.0.0.1", "[::2]", "127.0.0.1.example.org"] {
            assert!(!is_loopback(host), "{host}");
        }
    }
}
