//! Resolves host names through `getent`, for builds that link glibc statically.
//!
//! A static glibc loads the NSS modules that the host's nsswitch.conf names, and crashes in those
//! that use thread-local storage, such as systemd's. `getent` belongs to the host's own C library,
//! so it gives the system's answer safely.

use std::net::IpAddr;
use std::process::{Command, Stdio};

/// The exit status of `getent` for a key without an entry.
const NOT_FOUND: i32 = 2;

/// Returns the addresses of `host`, which are empty if the lookup fails. Returns `None` if the
/// system has no working `getent`, as in an image from scratch, which has no NSS modules either.
pub(super) fn lookup_host(host: &str) -> Option<Vec<IpAddr>> {
    // No host name starts with a dash, and `getent` would take it for an option.
    if host.starts_with('-') {
        return Some(Vec::new());
    }
    let output = Command::new("getent")
        .args(["ahosts", host])
        .stdin(Stdio::null())
        .output()
        .ok()?;
    match output.status.code() {
        Some(0) => Some(parse_addresses(&String::from_utf8_lossy(&output.stdout))),
        Some(NOT_FOUND) => Some(Vec::new()),
        _ => None,
    }
}

/// Returns the distinct addresses in the output of `getent ahosts`, in their order.
fn parse_addresses(output: &str) -> Vec<IpAddr> {
    let mut addresses = Vec::new();
    for line in output.lines() {
        if let Some(Ok(address)) = line.split_whitespace().next().map(str::parse)
            && !addresses.contains(&address)
        {
            addresses.push(address);
        }
    }
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_is_returned_once() {
        let output = "::1 STREAM localhost\n::1 DGRAM\n127.0.0.1 STREAM\n127.0.0.1 RAW\n";
        let expected: [IpAddr; 2] = ["::1".parse().unwrap(), "127.0.0.1".parse().unwrap()];
        assert_eq!(parse_addresses(output), expected);
    }

    #[test]
    fn option_is_not_a_host_name() {
        assert_eq!(lookup_host("--help"), Some(Vec::new()));
    }
}
