//! Resolves host names as a local op-conductor does, with the hosts file and the name servers of
//! its file system. In a container, the same name may resolve to another host than it does for this
//! process.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, process};

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};

use super::subprocess::read_file_with_timeout;

const DNS_PORT: u16 = 53;
/// The size of the buffer for a DNS response, in bytes.
const MAX_RESPONSE_LEN: usize = 4096;

/// A caching resolver that is configured by `/etc/hosts` and `/etc/resolv.conf`.
#[derive(Debug, Default)]
pub(crate) struct NameResolver {
    /// The content of the hosts file.
    hosts_file: String,
    name_servers: Vec<SocketAddr>,
    search_domains: Vec<String>,
    /// A name with at least this many dots is tried as it is before the search domains are
    /// appended.
    ndots: usize,
    /// Timeout for each DNS query.
    timeout: Duration,
    /// The results of earlier lookups, including the failed ones.
    cache: Mutex<BTreeMap<String, Option<IpAddr>>>,
}

impl NameResolver {
    /// Returns the resolver of a process whose file system starts at `root`. A file that cannot be
    /// read within `timeout` counts as empty.
    pub(crate) fn from_root(root: &Path, timeout: Duration) -> NameResolver {
        let hosts_file = read_file_with_timeout(&root.join("etc/hosts"), timeout);
        let resolv_conf = read_file_with_timeout(&root.join("etc/resolv.conf"), timeout);
        NameResolver::new(
            hosts_file.unwrap_or_default(),
            &resolv_conf.unwrap_or_default(),
            timeout,
        )
    }

    /// Builds a resolver from the content of its two files. Invalid lines are ignored.
    fn new(hosts_file: String, resolv_conf: &str, timeout: Duration) -> NameResolver {
        let (config, _invalid_lines) =
            resolv_conf::Config::parse_with_errors(resolv_conf.as_bytes());
        let name_servers = config
            .get_nameservers_or_local()
            .into_iter()
            .map(|address| SocketAddr::new(address.into(), DNS_PORT))
            .collect();
        NameResolver {
            hosts_file,
            name_servers,
            search_domains: config.get_last_search_or_domain().cloned().collect(),
            ndots: usize::try_from(config.ndots).unwrap_or(usize::MAX),
            timeout,
            cache: Mutex::default(),
        }
    }

    /// Returns the address of `host`, or `None` if it has none or the lookup times out.
    pub(crate) fn resolve(&self, host: &str) -> Option<IpAddr> {
        if let Ok(address) = host.trim_matches(['[', ']']).parse() {
            return Some(address);
        }
        if let Some(cached) = self.lock_cache().get(host) {
            return *cached;
        }
        let address = self
            .find_in_hosts_file(host)
            .or_else(|| self.find_in_dns(host));
        self.lock_cache().insert(host.to_owned(), address);
        address
    }

    fn lock_cache(&self) -> MutexGuard<'_, BTreeMap<String, Option<IpAddr>>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the address in the first line of the hosts file that lists `host`.
    fn find_in_hosts_file(&self, host: &str) -> Option<IpAddr> {
        self.hosts_file.lines().find_map(|line| {
            let without_comment = line.split('#').next()?;
            let mut fields = without_comment.split_whitespace();
            let address = fields.next()?.parse().ok()?;
            fields
                .any(|name| name.eq_ignore_ascii_case(host))
                .then_some(address)
        })
    }

    /// Returns the address of the first candidate name that has one. IPv4 is preferred.
    fn find_in_dns(&self, host: &str) -> Option<IpAddr> {
        for name in self.candidate_names(host) {
            for record_type in [TYPE::A, TYPE::AAAA] {
                if let Some(address) = self.query_name_servers(&name, record_type) {
                    return Some(address);
                }
            }
        }
        None
    }

    /// Returns `host` with and without each search domain, in the order of resolv.conf(5).
    fn candidate_names(&self, host: &str) -> Vec<String> {
        if let Some(absolute_name) = host.strip_suffix('.') {
            return vec![absolute_name.to_owned()];
        }
        let mut names: Vec<String> = self
            .search_domains
            .iter()
            .map(|domain| format!("{host}.{domain}"))
            .collect();
        if host.matches('.').count() >= self.ndots {
            names.insert(0, host.to_owned());
        } else {
            names.push(host.to_owned());
        }
        names
    }

    /// Queries the name servers in order, until one of them says whether `name` has an address.
    fn query_name_servers(&self, name: &str, record_type: TYPE) -> Option<IpAddr> {
        for server in &self.name_servers {
            if let Ok(address) = query_name_server(*server, name, record_type, self.timeout) {
                return address;
            }
        }
        None
    }
}

/// Returns the first address of type `record_type` that `server` has for `name`, if it has any.
///
/// # Errors
/// Fails if the server does not respond, or if its response is invalid or reports a failure.
fn query_name_server(
    server: SocketAddr,
    name: &str,
    record_type: TYPE,
    timeout: Duration,
) -> io::Result<Option<IpAddr>> {
    let [_, _, id_high, id_low] = process::id().to_be_bytes();
    let mut query = Packet::new_query(u16::from_be_bytes([id_high, id_low]));
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).map_err(io::Error::other)?;
    query.questions.push(Question::new(
        name,
        record_type.into(),
        CLASS::IN.into(),
        false,
    ));

    let query_bytes = query.build_bytes_vec().map_err(io::Error::other)?;
    let response_bytes = exchange_datagrams(server, &query_bytes, timeout)?;
    let response = Packet::parse(&response_bytes).map_err(io::Error::other)?;
    let is_conclusive = matches!(response.rcode(), RCODE::NoError | RCODE::NameError);
    if response.id() != query.id() || !is_conclusive {
        return Err(io::Error::other("the name server did not answer the query"));
    }

    Ok(response
        .answers
        .iter()
        .find_map(|record| match (&record.rdata, record_type) {
            (RData::A(data), TYPE::A) => Some(Ipv4Addr::from(data.address).into()),
            (RData::AAAA(data), TYPE::AAAA) => Some(Ipv6Addr::from(data.address).into()),
            _ => None,
        }))
}

/// Sends one UDP datagram to `server`, and returns the first datagram that it sends back.
fn exchange_datagrams(
    server: SocketAddr,
    request: &[u8],
    timeout: Duration,
) -> io::Result<Vec<u8>> {
    let local_address = if server.is_ipv6() {
        "[::]:0"
    } else {
        "0.0.0.0:0"
    };
    let socket = UdpSocket::bind(local_address)?;
    // The standard library rejects a timeout of zero.
    socket.set_read_timeout(Some(timeout.max(Duration::from_millis(1))))?;
    socket.connect(server)?;
    socket.send(request)?;

    let mut response = vec![0; MAX_RESPONSE_LEN];
    let len = socket.recv(&mut response)?;
    response.truncate(len);
    Ok(response)
}

#[cfg(test)]
mod tests {
    use std::{fs, thread};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(600);
    /// A CNAME record, followed by an A record with the address 10.0.0.7.
    const ALIAS_AND_ADDRESS: [&[u8]; 2] = [
        b"\xc0\x0c\0\x05\0\x01\0\0\0\x01\0\x02\xc0\x0c",
        b"\x01a\0\0\x01\0\x01\0\0\0\x01\0\x04\x0a\0\0\x07",
    ];

    /// Starts a name server that responds to one query for `n1.x` with `rcode` and `records`.
    fn start_name_server(rcode: RCODE, records: &'static [&'static [u8]]) -> SocketAddr {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = socket.local_addr().unwrap();
        thread::spawn(move || {
            let mut buffer = [0; 512];
            let (len, client) = socket.recv_from(&mut buffer).unwrap();
            let mut response = buffer[..len].to_vec();
            // The header has the response bit in byte 2, the response code in byte 3 and the number
            // of answers in byte 7.
            response[2] |= 0x80;
            response[3] = rcode as u8;
            if response.windows(6).any(|bytes| bytes == b"\x02n1\x01x\0") {
                response[7] = u8::try_from(records.len()).unwrap();
                response.extend(records.concat());
            }
            socket.send_to(&response, client).unwrap();
        });
        address
    }

    fn resolver_with(name_servers: Vec<SocketAddr>) -> NameResolver {
        NameResolver {
            name_servers,
            timeout: TIMEOUT,
            ..NameResolver::default()
        }
    }

    #[test]
    fn hosts_file_is_read_from_the_given_root() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("etc")).unwrap();
        fs::write(
            root.path().join("etc/hosts"),
            "# n1\n10.0.0.1 other N1 # n2\n",
        )
        .unwrap();

        let resolver = NameResolver::from_root(root.path(), TIMEOUT);
        assert_eq!(resolver.find_in_hosts_file("n1"), "10.0.0.1".parse().ok());
        assert_eq!(resolver.find_in_hosts_file("n2"), None);
        assert_eq!(resolver.resolve("[::1]"), "::1".parse().ok());
    }

    #[test]
    fn resolv_conf_sets_the_name_servers_and_the_search_order() {
        let resolv_conf =
            "nameserver 192.0.2.1\ninvalid\nnameserver 192.0.2.2\nsearch a b\noptions ndots:2\n";
        let resolver = NameResolver::new(String::new(), resolv_conf, TIMEOUT);

        let name_servers: Vec<String> = resolver
            .name_servers
            .iter()
            .map(ToString::to_string)
            .collect();
        assert_eq!(name_servers, ["192.0.2.1:53", "192.0.2.2:53"]);
        assert_eq!(resolver.candidate_names("n.x"), ["n.x.a", "n.x.b", "n.x"]);
        assert_eq!(
            resolver.candidate_names("n.x.y"),
            ["n.x.y", "n.x.y.a", "n.x.y.b"]
        );
        assert_eq!(resolver.candidate_names("n."), ["n"]);
    }

    #[test]
    fn address_behind_an_alias_is_found() {
        let resolver = resolver_with(vec![start_name_server(RCODE::NoError, &ALIAS_AND_ADDRESS)]);
        assert_eq!(resolver.resolve("n1.x"), "10.0.0.7".parse().ok());
    }

    #[test]
    fn next_name_server_is_tried_after_a_failure_or_a_truncated_record() {
        let resolver = resolver_with(vec![
            start_name_server(RCODE::ServerFailure, &[]),
            start_name_server(RCODE::NoError, &[b"\xc0"]),
            start_name_server(RCODE::NoError, &ALIAS_AND_ADDRESS),
        ]);
        assert_eq!(resolver.resolve("n1.x"), "10.0.0.7".parse().ok());
    }

    #[test]
    fn nonexistent_name_is_not_retried_on_the_next_name_server() {
        let resolver = resolver_with(vec![
            start_name_server(RCODE::NameError, &[]),
            start_name_server(RCODE::NoError, &ALIAS_AND_ADDRESS),
        ]);
        assert_eq!(resolver.query_name_servers("n1.x", TYPE::A), None);
    }
}
