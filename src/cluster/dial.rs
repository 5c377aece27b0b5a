//! Whether an address that somebody wrote is `host:port`, and what is wrong with it.

use std::net::{Ipv4Addr, Ipv6Addr};

use super::NameError;
use crate::report::unfilled;

/// Checks that `address` is `host:port` as Go's net.SplitHostPort has it, and that it can be dialled.
pub fn check_address(address: &str) -> Result<(), NameError> {
    if address.is_empty() {
        return Err(NameError::Empty);
    }
    if let Some(found) = unfilled(address) {
        return Err(NameError::Unfilled {
            found: found.to_owned(),
        });
    }
    if address.chars().any(|c| c.is_whitespace() || c.is_control()) {
        return Err(NameError::Blank);
    }
    if address.contains("://") {
        return Err(NameError::Scheme);
    }
    let (host, port) = split(address)?;
    if address.starts_with('[') {
        ipv6(host).map(drop).ok_or(NameError::Ipv6)
    } else {
        check_host(host)
    }?;
    // parse alone would take "+1" and "01", which Go prints as other texts.
    let canonical = port
        .parse::<u16>()
        .is_ok_and(|number| number > 0 && number.to_string() == port);
    if canonical {
        Ok(())
    } else {
        Err(NameError::Port {
            found: port.to_owned(),
        })
    }
}

/// One spelling for all that mean the same host and port: host names without case and without the dot at their end, IPv6
/// addresses as RFC 5952 writes them.
pub(crate) fn canonical_address(address: &str) -> String {
    let Ok((host, port)) = split(address) else {
        return address.to_lowercase();
    };
    match ipv6(host) {
        Some((ip, zone)) => format!("[{ip}%{zone}]:{port}"),
        None => format!(
            "{}:{port}",
            host.strip_suffix('.').unwrap_or(host).to_lowercase()
        ),
    }
}

/// Host and port, for what people type and for what Go dials. (Go net/ipsock.go SplitHostPort)
pub(super) fn split(address: &str) -> Result<(&str, &str), NameError> {
    if let Some(rest) = address.strip_prefix('[') {
        let (host, rest) = rest
            .split_once(']')
            .filter(|(host, _)| !host.contains('['))
            .ok_or(NameError::Ipv6)?;
        return Ok((host, rest.strip_prefix(':').ok_or(NameError::NoPort)?));
    }
    let (host, port) = address.rsplit_once(':').ok_or(NameError::NoPort)?;
    if host.contains(':') {
        Err(NameError::Unbracketed)
    } else {
        Ok((host, port))
    }
}

/// A host that is an IPv6 address, and its zone, which may be empty.
pub(super) fn ipv6(host: &str) -> Option<(Ipv6Addr, &str)> {
    let (ip, zone) = host.split_once('%').unwrap_or((host, ""));
    Some((ip.parse().ok()?, zone))
}

/// The names that Go looks up. (net/dnsclient.go isDomainName)
pub(super) fn check_host(host: &str) -> Result<(), NameError> {
    if host.is_empty() {
        return Err(NameError::NoHost);
    }
    if let Some((ip, len)) = host.split_once('/')
        && ip.parse::<Ipv4Addr>().is_ok()
    {
        return Err(NameError::Network {
            found: format!("/{len}"),
        });
    }
    if let Some(found) = host
        .chars()
        .find(|c| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '-' | '_'))
    {
        return Err(NameError::HostCharacter { found });
    }
    if host
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.')
    {
        return host
            .parse::<Ipv4Addr>()
            .map(drop)
            .map_err(|_| NameError::Ipv4 {
                found: host.to_owned(),
            });
    }
    let name = host.strip_suffix('.').unwrap_or(host);
    let mut labels = name.split('.');
    if labels.clone().any(str::is_empty) {
        return Err(NameError::EmptyLabel);
    }
    if labels
        .clone()
        .any(|label| label.starts_with('-') || label.ends_with('-'))
    {
        return Err(NameError::Hyphen);
    }
    if name.len() > 253 || labels.any(|label| label.len() > 63) {
        return Err(NameError::LongHost);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_an_ip_address_or_a_name_that_go_looks_up() {
        let error = |host: &str| check_address(&format!("{host}:50050")).err();
        for good in [
            "10.0.0.1",
            "n1",
            "n1.example.org.",
            "seq_1-a.x",
            "1e3",
            "web.1",
            "xn--bcher-kva.example",
        ] {
            assert_eq!(error(good), None, "{good}");
        }
        for found in ["10.0.0.256", "010.0.0.1", "10.0.1", "1", "10.0.0.1."] {
            assert_eq!(
                error(found),
                Some(NameError::Ipv4 {
                    found: found.to_owned()
                })
            );
        }
        for bad in ["a..x", ".a", "a.x.."] {
            assert_eq!(error(bad), Some(NameError::EmptyLabel), "{bad}");
        }
        assert_eq!(error("a-.x"), Some(NameError::Hyphen));
        assert_eq!(error(&"a".repeat(64)), Some(NameError::LongHost));
        assert_eq!(error(&"a.".repeat(127)), None);
        assert_eq!(error(&"a.".repeat(128)), Some(NameError::LongHost));
        assert_eq!(
            error("10.0.0.1/24"),
            Some(NameError::Network {
                found: "/24".to_owned()
            })
        );
    }
}
