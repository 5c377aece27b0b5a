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

use super::file_probe::{FileError, read_file_with_timeout};

const DNS_PORT: u16 = 53;
/// The size of the buffer for a DNS response, in bytes.
const MAX_RESPONSE_LEN: usize = 4096;
/// The number of name servers that are used. (resolv.conf(5))
const MAX_NAME_SERVERS: usize = 3;
/// The limit for the option `attempts`. (resolv.conf(5))
const MAX_ATTEMPTS: u32 = 5;
/// The limit for the option `timeout`. (resolv.conf(5))
const MAX_TIMEOUT_SECONDS: u32 = 30;
/// Timeout for reading each configuration file. A file is read only once and by a subprocess, so
/// this must be long enough for an overloaded host.
const FILE_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why a host name has no address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LookupError {
    /// A name server responded with NXDOMAIN for the name, and for the name in every search domain.
    NoSuchHost,
    /// The host may exist. For example, the name servers are unreachable or report a failure.
    Inconclusive,
}

/// The addresses of a host, of which there is at least one.
pub(super) type LookupResult = Result<Vec<IpAddr>, LookupError>;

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
    /// The timeout for a DNS query in each round over the name servers.
    round_timeouts: Vec<Duration>,
    /// The results of earlier lookups. A failure is kept too, because it has used up all rounds.
    cache: Mutex<BTreeMap<String, LookupResult>>,
}

impl NameResolver {
    /// Returns the resolver of a process whose file system starts at `root`. If its resolv.conf
    /// exists but cannot be read, no name server is queried.
    ///
    /// A round of queries with `timeout` precedes the attempts that resolv.conf asks for, so that a
    /// lost packet or a dead name server causes only a short delay.
    pub(crate) fn from_root(root: &Path, timeout: Duration) -> NameResolver {
        let hosts_file =
            read_file_with_timeout(&root.join("etc/hosts"), FILE_TIMEOUT).unwrap_or_default();
        let host_name = read_host_name(root);
        match read_file_with_timeout(&root.join("etc/resolv.conf"), FILE_TIMEOUT) {
            Ok(resolv_conf) => NameResolver::new(hosts_file, &resolv_conf, &host_name, timeout),
            Err(FileError::NotFound) => NameResolver::new(hosts_file, "", &host_name, timeout),
            Err(_) => NameResolver {
                hosts_file,
                ..NameResolver::default()
            },
        }
    }

    /// Builds a resolver from the content of its two files. Invalid lines are ignored.
    fn new(
        hosts_file: String,
        resolv_conf: &str,
        host_name: &str,
        timeout: Duration,
    ) -> NameResolver {
        let (config, _invalid_lines) =
            resolv_conf::Config::parse_with_errors(resolv_conf.as_bytes());
        let name_servers = config
            .get_nameservers_or_local()
            .into_iter()
            .take(MAX_NAME_SERVERS)
            .map(|address| SocketAddr::new(address.into(), DNS_PORT))
            .collect();

        let mut search_domains: Vec<String> = config.get_last_search_or_domain().cloned().collect();
        if search_domains.is_empty()
            && let Some((_, domain)) = host_name.split_once('.')
            && !domain.is_empty()
        {
            search_domains.push(domain.to_owned());
        }

        let mut round_timeouts = vec![timeout];
        for _ in 0..config.attempts.clamp(1, MAX_ATTEMPTS) {
            let seconds = config.timeout.clamp(1, MAX_TIMEOUT_SECONDS);
            round_timeouts.push(Duration::from_secs(seconds.into()));
        }
        NameResolver {
            hosts_file,
            name_servers,
            search_domains,
            ndots: usize::try_from(config.ndots).unwrap_or(usize::MAX),
            round_timeouts,
            cache: Mutex::default(),
        }
    }

    /// Returns all addresses of `host`, which are at least one. A caller must try each of them,
    /// because a server may listen on only one.
    pub(crate) fn lookup(&self, host: &str) -> LookupResult {
        if let Ok(address) = host.trim_matches(['[', ']']).parse() {
            return Ok(vec![address]);
        }
        if let Some(cached) = self.lock_cache().get(host) {
            return cached.clone();
        }
        let listed = self.find_in_hosts_file(host);
        let result = if !listed.is_empty() {
            Ok(listed)
        } else if host.eq_ignore_ascii_case("localhost") {
            // A minimal image may have no hosts file. (RFC 6761, section 6.3)
            Ok(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()])
        } else {
            self.find_in_dns(host)
        };
        self.lock_cache().insert(host.to_owned(), result.clone());
        result
    }

    fn lock_cache(&self) -> MutexGuard<'_, BTreeMap<String, LookupResult>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the address in each line of the hosts file that lists `host`.
    fn find_in_hosts_file(&self, host: &str) -> Vec<IpAddr> {
        let host = host.trim_end_matches('.');
        let addresses = self.hosts_file.lines().filter_map(|line| {
            let without_comment = line.split('#').next()?;
            let mut fields = without_comment.split_whitespace();
            let address: IpAddr = fields.next()?.parse().ok()?;
            fields
                .any(|name| name.trim_end_matches('.').eq_ignore_ascii_case(host))
                .then_some(address)
        });
        addresses.collect()
    }

    /// Returns the addresses of the first candidate name that has any, with IPv4 before IPv6.
    fn find_in_dns(&self, host: &str) -> LookupResult {
        let mut servers = self.name_servers.clone();
        let mut error = LookupError::NoSuchHost;
        for name in self.candidate_names(host) {
            let ipv4 = self.query_name_servers(&mut servers, &name, TYPE::A);
            if ipv4 == Answer::NoSuchName {
                continue;
            }
            let mut addresses = ipv4.into_addresses();
            addresses.extend(
                self.query_name_servers(&mut servers, &name, TYPE::AAAA)
                    .into_addresses(),
            );
            if !addresses.is_empty() {
                return Ok(addresses);
            }
            error = LookupError::Inconclusive;
        }
        Err(error)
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

    /// Queries `servers` in rounds, until one of them answers. That server is moved to the front.
    /// If none answers, those that never responded are removed, so that they delay a lookup once.
    fn query_name_servers(
        &self,
        servers: &mut Vec<SocketAddr>,
        name: &str,
        record_type: TYPE,
    ) -> Answer {
        let mut responsive = Vec::new();
        for &timeout in &self.round_timeouts {
            for (index, &server) in servers.iter().enumerate() {
                match query_name_server(server, name, record_type, timeout) {
                    Ok(Answer::Failure) => responsive.push(server),
                    Ok(answer) => {
                        servers[..=index].rotate_right(1);
                        return answer;
                    }
                    Err(_) => {}
                }
            }
        }
        servers.retain(|server| responsive.contains(server));
        Answer::Failure
    }
}

/// Returns the host name of a process whose file system starts at `root`. The kernel shows only
/// that of this process, but container runtimes also write it to the container's /etc/hostname.
fn read_host_name(root: &Path) -> String {
    let own_name = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    if root == Path::new("/") {
        return own_name;
    }
    let [file, own_file] = [root, Path::new("/")]
        .map(|root| read_file_with_timeout(&root.join("etc/hostname"), FILE_TIMEOUT).ok());
    match file {
        // A service with private mounts sees the host's file, which may be out of date.
        Some(name) if Some(&name) != own_file.as_ref() => name.trim().to_owned(),
        _ => own_name,
    }
}

/// The result of one DNS query.
#[derive(Debug, PartialEq, Eq)]
enum Answer {
    /// The name exists, and has these addresses of the requested type. There may be none.
    Addresses(Vec<IpAddr>),
    /// The response code is NXDOMAIN.
    NoSuchName,
    /// The query was not answered.
    Failure,
}

impl Answer {
    fn into_addresses(self) -> Vec<IpAddr> {
        match self {
            Answer::Addresses(addresses) => addresses,
            Answer::NoSuchName | Answer::Failure => Vec::new(),
        }
    }
}

/// Queries `server` for the records of type `record_type` that `name` has.
///
/// # Errors
/// Fails if the server does not respond, or if its response is invalid.
fn query_name_server(
    server: SocketAddr,
    name: &str,
    record_type: TYPE,
    timeout: Duration,
) -> io::Result<Answer> {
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
    if response.id() != query.id() || !response.has_flags(PacketFlag::RESPONSE) {
        return Err(io::Error::other("the name server did not answer the query"));
    }

    let addresses =
        response
            .answers
            .iter()
            .filter_map(|record| match (&record.rdata, record_type) {
                (RData::A(data), TYPE::A) => Some(IpAddr::from(Ipv4Addr::from(data.address))),
                (RData::AAAA(data), TYPE::AAAA) => Some(IpAddr::from(Ipv6Addr::from(data.address))),
                _ => None,
            });
    Ok(match response.rcode() {
        RCODE::NoError => Answer::Addresses(addresses.collect()),
        RCODE::NameError => Answer::NoSuchName,
        _ => Answer::Failure,
    })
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
    /// A record with the address 10.0.0.8, and one with the address ::8.
    const IPV4_AND_IPV6: [&[u8]; 2] = [
        b"\xc0\x0c\0\x01\0\x01\0\0\0\x01\0\x04\x0a\0\0\x08",
        b"\xc0\x0c\0\x1c\0\x01\0\0\0\x01\0\x10\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x08",
    ];

    /// Starts a name server that responds to queries for `n1.x` with `rcode` and `records`, and to
    /// all others with NXDOMAIN.
    fn start_name_server(rcode: RCODE, records: &'static [&'static [u8]]) -> SocketAddr {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let address = socket.local_addr().unwrap();
        thread::spawn(move || {
            let mut buffer = [0; 512];
            while let Ok((len, client)) = socket.recv_from(&mut buffer) {
                let mut response = buffer[..len].to_vec();
                // The header has the response bit in byte 2, the response code in byte 3 and the
                // number of answers in byte 7.
                response[2] |= 0x80;
                response[3] = RCODE::NameError as u8;
                if response.windows(6).any(|bytes| bytes == b"\x02n1\x01x\0") {
                    response[3] = rcode as u8;
                    response[7] = u8::try_from(records.len()).unwrap();
                    response.extend(records.concat());
                }
                socket.send_to(&response, client).unwrap();
            }
        });
        address
    }

    fn addresses(texts: &[&str]) -> Vec<IpAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn resolver_with(name_servers: Vec<SocketAddr>) -> NameResolver {
        NameResolver {
            name_servers,
            round_timeouts: vec![TIMEOUT],
            ..NameResolver::default()
        }
    }

    #[test]
    fn hosts_file_is_read_from_the_given_root() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("etc")).unwrap();
        fs::write(
            root.path().join("etc/hosts"),
            "# n1\n::1 n1\n10.0.0.1 other N1 # n2\n",
        )
        .unwrap();

        let resolver = NameResolver::from_root(root.path(), TIMEOUT);
        assert_eq!(resolver.lookup("n1"), Ok(addresses(&["::1", "10.0.0.1"])));
        assert_eq!(resolver.find_in_hosts_file("n2"), addresses(&[]));
        assert_eq!(resolver.lookup("[::1]"), Ok(addresses(&["::1"])));
        assert_eq!(
            resolver.lookup("localhost"),
            Ok(addresses(&["127.0.0.1", "::1"]))
        );
    }

    #[test]
    fn resolv_conf_sets_the_name_servers_and_the_search_order() {
        let resolv_conf =
            "nameserver 192.0.2.1\ninvalid\nnameserver 192.0.2.2\nsearch a b\noptions ndots:2\n";
        let resolver = NameResolver::new(String::new(), resolv_conf, "host.c", TIMEOUT);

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
    fn domain_of_the_host_name_is_the_default_search_list() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("etc")).unwrap();
        fs::write(root.path().join("etc/hostname"), "n1.chain.test\n").unwrap();
        let resolver = NameResolver::from_root(root.path(), TIMEOUT);
        assert_eq!(resolver.candidate_names("n2"), ["n2.chain.test", "n2"]);
    }

    #[test]
    fn resolv_conf_sets_the_attempts_and_their_timeout() {
        for (resolv_conf, seconds, count) in [
            ("", 5, 2),
            ("options timeout:2 attempts:3", 2, 3),
            ("options timeout:99 attempts:99", 30, 5),
        ] {
            let resolver = NameResolver::new(String::new(), resolv_conf, "", TIMEOUT);
            assert_eq!(
                resolver.round_timeouts[1..],
                vec![Duration::from_secs(seconds); count]
            );
        }
    }

    #[test]
    fn lost_query_is_repeated() {
        let server = start_name_server(RCODE::NoError, &ALIAS_AND_ADDRESS);
        let relay = UdpSocket::bind("127.0.0.1:0").unwrap();
        relay.set_read_timeout(Some(TIMEOUT)).unwrap();
        let resolver = NameResolver {
            round_timeouts: vec![Duration::from_millis(10), TIMEOUT],
            ..resolver_with(vec![relay.local_addr().unwrap()])
        };
        thread::spawn(move || {
            let mut buffer = [0; 512];
            let _lost = relay.recv(&mut buffer);
            while let Ok((len, client)) = relay.recv_from(&mut buffer) {
                let response = exchange_datagrams(server, &buffer[..len], TIMEOUT).unwrap();
                relay.send_to(&response, client).unwrap();
            }
        });
        assert_eq!(resolver.lookup("n1.x"), Ok(addresses(&["10.0.0.7"])));
    }

    #[test]
    fn address_behind_an_alias_is_found() {
        let resolver = resolver_with(vec![start_name_server(RCODE::NoError, &ALIAS_AND_ADDRESS)]);
        assert_eq!(resolver.lookup("n1.x"), Ok(addresses(&["10.0.0.7"])));
    }

    #[test]
    fn next_name_server_is_tried_after_a_failure_or_a_truncated_record() {
        let resolver = resolver_with(vec![
            start_name_server(RCODE::ServerFailure, &[]),
            start_name_server(RCODE::NoError, &[b"\xc0"]),
            start_name_server(RCODE::NoError, &ALIAS_AND_ADDRESS),
        ]);
        assert_eq!(resolver.lookup("n1.x"), Ok(addresses(&["10.0.0.7"])));
    }

    #[test]
    fn nonexistent_name_is_not_retried_on_the_next_name_server() {
        let resolver = resolver_with(vec![
            start_name_server(RCODE::NameError, &[]),
            start_name_server(RCODE::NoError, &ALIAS_AND_ADDRESS),
        ]);
        assert_eq!(resolver.lookup("n1.x"), Err(LookupError::NoSuchHost));
    }

    #[test]
    fn addresses_of_both_families_are_returned() {
        let resolver = resolver_with(vec![start_name_server(RCODE::NoError, &IPV4_AND_IPV6)]);
        assert_eq!(resolver.lookup("n1.x"), Ok(addresses(&["10.0.0.8", "::8"])));
    }

    #[test]
    fn only_nxdomain_for_every_candidate_proves_that_a_host_does_not_exist() {
        for (rcode, expected) in [
            (RCODE::NameError, LookupError::NoSuchHost),
            (RCODE::ServerFailure, LookupError::Inconclusive),
            (RCODE::Refused, LookupError::Inconclusive),
            (RCODE::NoError, LookupError::Inconclusive),
        ] {
            let resolver = NameResolver {
                search_domains: vec!["x".to_owned(), "y".to_owned()],
                ..resolver_with(vec![start_name_server(rcode, &[])])
            };
            assert_eq!(resolver.lookup("n1"), Err(expected), "{rcode:?}");
        }
    }

    #[test]
    fn unreachable_name_server_proves_nothing() {
        let unresponsive = UdpSocket::bind("127.0.0.1:0").unwrap();
        let resolver = NameResolver {
            round_timeouts: vec![Duration::from_millis(10)],
            ..resolver_with(vec![unresponsive.local_addr().unwrap()])
        };
        assert_eq!(resolver.lookup("n1.x"), Err(LookupError::Inconclusive));
        assert_eq!(
            resolver_with(Vec::new()).lookup("n1.x"),
            Err(LookupError::Inconclusive)
        );
    }
}
