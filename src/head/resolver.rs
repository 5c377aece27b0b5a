//! Name resolution for HTTP requests.
//!
//! ureq's own resolver starts a thread for every request that has a timeout, even for an IP address, and panics if it cannot.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;

use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use ureq::{Agent, Error};

use super::proxy::port_of;

/// Capacity of [`ResolvedSocketAddrs`].
const MAX_ADDRESSES: usize = 16;

/// Returns an HTTP client that uses [`SystemResolver`].
pub(crate) fn new_agent(config: Config) -> Agent {
    Agent::with_parts(config, DefaultConnector::new(), SystemResolver)
}

/// Resolves names with the system's resolver. If no thread can be started, only the system's own timeout applies.
#[derive(Debug)]
pub(super) struct SystemResolver;

impl Resolver for SystemResolver {
    fn resolve(
        &self,
        uri: &Uri,
        _: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, Error> {
        let host_and_port = format!("{}:{}", uri.host().unwrap_or_default(), port_of(uri));
        let found = match host_and_port.parse() {
            Ok(address) => vec![address],
            Err(_) => look_up_with_timeout(&host_and_port, timeout)?,
        };
        if found.is_empty() {
            return Err(Error::HostNotFound);
        }
        let mut addresses = self.empty();
        for address in found.into_iter().take(MAX_ADDRESSES) {
            addresses.push(address);
        }
        Ok(addresses)
    }
}

fn look_up_with_timeout(
    host_and_port: &str,
    timeout: NextTimeout,
) -> Result<Vec<SocketAddr>, Error> {
    let (sender, receiver) = mpsc::channel();
    let name = host_and_port.to_owned();
    // If the thread cannot be started, the sender is dropped and the channel disconnects at once.
    _ = thread::Builder::new().spawn(move || sender.send(look_up(&name)));
    match receiver.recv_timeout(*timeout.after) {
        Ok(found) => Ok(found?),
        Err(RecvTimeoutError::Timeout) => Err(Error::Timeout(timeout.reason)),
        Err(RecvTimeoutError::Disconnected) => Ok(look_up(host_and_port)?),
    }
}

fn look_up(host_and_port: &str) -> io::Result<Vec<SocketAddr>> {
    Ok(host_and_port.to_socket_addrs()?.collect())
}
