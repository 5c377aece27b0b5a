//! Name resolution for HTTP requests.
//!
//! ureq's own resolver starts a thread for every request that has a timeout, even for an IP
//! address, and fails the request if it cannot.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{io, thread};

use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;
use ureq::{Error, Timeout};

use super::getent;
use super::url::port_or_default;

/// Whether glibc is linked statically, as in the release packages.
const IS_GLIBC_STATIC: bool = cfg!(all(target_env = "gnu", target_feature = "crt-static"));

/// The capacity of [`ResolvedSocketAddrs`].
const MAX_ADDRESSES: usize = 16;

/// Resolves names with the system's resolver. If no thread can be started, only the system's own
/// timeout applies.
#[derive(Debug)]
pub(super) struct SystemResolver;

impl Resolver for SystemResolver {
    fn resolve(
        &self,
        uri: &Uri,
        _: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, Error> {
        let host_and_port = format!(
            "{}:{}",
            uri.host().unwrap_or_default(),
            port_or_default(uri)
        );
        let resolved = match host_and_port.parse() {
            Ok(address) => vec![address],
            Err(_) => lookup_host_with_timeout(&host_and_port, *timeout.after, timeout.reason)?,
        };
        if resolved.is_empty() {
            return Err(Error::HostNotFound);
        }
        let mut addresses = self.empty();
        for address in resolved.into_iter().take(MAX_ADDRESSES) {
            addresses.push(address);
        }
        Ok(addresses)
    }
}

/// Resolves every name to addresses that the caller has already looked up.
#[derive(Debug)]
pub(super) struct FixedResolver(pub(super) Vec<SocketAddr>);

impl Resolver for FixedResolver {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let mut addresses = self.empty();
        for address in self.0.iter().take(MAX_ADDRESSES) {
            addresses.push(*address);
        }
        Ok(addresses)
    }
}

/// Returns the addresses of `host` according to the system's resolver. The list is empty if the
/// lookup fails or times out.
pub(crate) fn resolve_with_system(host: &str, timeout: Duration) -> Vec<IpAddr> {
    if let Ok(ip) = host.trim_matches(['[', ']']).parse() {
        return vec![ip];
    }
    let addresses = lookup_host_with_timeout(&format!("{host}:0"), timeout, Timeout::Resolve)
        .unwrap_or_default();
    addresses.iter().map(SocketAddr::ip).collect()
}

/// Looks up the addresses on another thread, because the system's resolver cannot be interrupted.
fn lookup_host_with_timeout(
    host_and_port: &str,
    timeout: Duration,
    reason: Timeout,
) -> Result<Vec<SocketAddr>, Error> {
    let (sender, receiver) = mpsc::channel();
    let name = host_and_port.to_owned();
    // If the thread cannot be started, the sender is dropped and the channel disconnects at once.
    _ = thread::Builder::new().spawn(move || sender.send(lookup_host(&name)));
    match receiver.recv_timeout(timeout) {
        Ok(resolved) => Ok(resolved?),
        Err(RecvTimeoutError::Timeout) => Err(Error::Timeout(reason)),
        Err(RecvTimeoutError::Disconnected) => Ok(lookup_host(host_and_port)?),
    }
}

fn lookup_host(host_and_port: &str) -> io::Result<Vec<SocketAddr>> {
    if IS_GLIBC_STATIC && let Some(result) = lookup_host_with_getent(host_and_port) {
        return result;
    }
    Ok(host_and_port.to_socket_addrs()?.collect())
}

/// Looks up the addresses in another process. Returns `None` if that is not possible.
fn lookup_host_with_getent(host_and_port: &str) -> Option<io::Result<Vec<SocketAddr>>> {
    let (host, port) = host_and_port.rsplit_once(':')?;
    let port: u16 = port.parse().ok()?;
    let addresses = getent::lookup_host(host)?;
    if addresses.is_empty() {
        // `getent` does not tell why a lookup failed. Callers that need proof that the name does
        // not exist ask a name server themselves.
        return Some(Err(io::Error::other(
            "failed to lookup address information: Name or service not known",
        )));
    }
    Some(Ok(addresses
        .into_iter()
        .map(|ip| SocketAddr::new(ip, port))
        .collect()))
}
