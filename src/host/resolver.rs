//! The addresses of names, as an op-conductor of this machine finds them: by its own hosts file and
//! name server. What this process would find may be another machine.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::host::tell;

/// Types of records. (RFC 1035, 3596)
const A: u16 = 1;
const AAAA: u16 = 28;
const HEADER_LEN: usize = 12;

/// What an op-conductor knows names by.
#[derive(Debug, Default)]
pub(crate) struct Names {
    hosts: String,
    resolv: String,
    limit: Duration,
    found: Mutex<BTreeMap<String, Option<IpAddr>>>,
}

impl Names {
    /// Those of a process whose file system begins at `root`.
    pub(crate) fn of(root: &Path, limit: Duration) -> Names {
        // It may be on a disk that hangs.
        let read = |name: &str| {
            tell("cat", &[OsStr::new(&root.join("etc").join(name))], limit).unwrap_or_default()
        };
        Names {
            hosts: read("hosts"),
            resolv: read("resolv.conf"),
            limit,
            found: Mutex::default(),
        }
    }

    /// The address of a name; none if it has none, or if that isn't known in time.
    pub(crate) fn find(&self, name: &str) -> Option<IpAddr> {
        if let Ok(address) = name.trim_matches(['[', ']']).parse() {
            return Some(address);
        }
        let known = self
            .found
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(name)
            .copied();
        known.unwrap_or_else(|| {
            let found = self.in_hosts(name).or_else(|| self.asked(name));
            self.found
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(name.to_owned(), found);
            found
        })
    }

    fn in_hosts(&self, name: &str) -> Option<IpAddr> {
        self.hosts.lines().find_map(|line| {
            let mut words = line.split('#').next()?.split_whitespace();
            let address = words.next()?.parse().ok()?;
            words
                .any(|word| word.eq_ignore_ascii_case(name))
                .then_some(address)
        })
    }

    /// Asks the first name server for the name, with the domains of `search` after it and without.
    /// (resolv.conf(5))
    fn asked(&self, name: &str) -> Option<IpAddr> {
        let lines = || self.resolv.lines().map(str::trim);
        let server: IpAddr = lines()
            .find_map(|line| line.strip_prefix("nameserver"))
            .unwrap_or("127.0.0.1")
            .trim()
            .parse()
            .ok()?;
        let dots = lines().find_map(|line| {
            line.strip_prefix("options")?
                .split("ndots:")
                .nth(1)?
                .split(' ')
                .next()?
                .parse()
                .ok()
        });
        let domains = lines()
            .filter_map(|line| line.strip_prefix("search"))
            .next_back()
            .unwrap_or_default()
            .split_whitespace();
        let mut names: Vec<String> = domains.map(|domain| format!("{name}.{domain}")).collect();
        let is_whole = name.matches('.').count() >= dots.unwrap_or(1);
        names.insert(if is_whole { 0 } else { names.len() }, name.to_owned());
        let ask =
            |name: &String, kind| look_up(name, kind, (server, 53).into(), self.limit).ok()?;
        names
            .iter()
            .find_map(|name| ask(name, A).or_else(|| ask(name, AAAA)))
    }
}

/// The first address of this kind that a name server has for a name.
fn look_up(
    name: &str,
    kind: u16,
    server: SocketAddr,
    limit: Duration,
) -> io::Result<Option<IpAddr>> {
    let labels = name.trim_end_matches('.').split('.').flat_map(|label| {
        let len = u8::try_from(label.len()).unwrap_or(u8::MAX);
        [len].into_iter().chain(label.bytes())
    });
    let id = std::process::id().to_be_bytes();
    // One question, to be followed up: recursion desired.
    let mut question = vec![id[2], id[3], 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    question.extend(labels.chain([0]).chain(kind.to_be_bytes()).chain([0, 1]));
    let socket = UdpSocket::bind(if server.is_ipv6() {
        "[::]:0"
    } else {
        "0.0.0.0:0"
    })?;
    socket.set_read_timeout(Some(limit.max(Duration::from_millis(1))))?;
    socket.connect(server)?;
    socket.send(&question)?;
    let mut reply = [0; 4096];
    let len = socket.recv(&mut reply)?;
    let is_answer = reply[..2] == question[..2];
    Ok(reply[..len]
        .get(question.len()..)
        .filter(|_| is_answer && len > HEADER_LEN)
        .and_then(|records| address(records, kind)))
}

/// The first address among records: name, type u16, class u16, seconds u32, length u16, data.
fn address(mut records: &[u8], kind: u16) -> Option<IpAddr> {
    loop {
        // A name ends with an empty label, or with a pointer of two bytes.
        while let [len @ 1..0xc0, rest @ ..] = records {
            records = rest.get(usize::from(*len)..)?;
        }
        records = records.get(if *records.first()? == 0 { 1 } else { 2 }..)?;
        let found = u16::from_be_bytes([*records.first()?, *records.get(1)?]);
        let len = usize::from(u16::from_be_bytes([*records.get(8)?, *records.get(9)?]));
        let data = records.get(10..10 + len)?;
        let address = match kind {
            A => <[u8; 4]>::try_from(data)
                .ok()
                .map(|bytes| Ipv4Addr::from(bytes).into()),
            _ => <[u8; 16]>::try_from(data)
                .ok()
                .map(|bytes| Ipv6Addr::from(bytes).into()),
        };
        if let Some(address) = address.filter(|_| found == kind) {
            return Some(address);
        }
        records = &records[10 + len..];
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn a_name_is_looked_up_with_the_files_of_that_op_conductor() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("etc")).unwrap();
        std::fs::write(
            root.path().join("etc/hosts"),
            "# n1\n10.0.0.1 other N1 # n2\n",
        )
        .unwrap();
        let names = Names::of(root.path(), Duration::from_secs(600));
        assert_eq!(names.in_hosts("n1"), "10.0.0.1".parse().ok());
        assert_eq!(names.in_hosts("n2"), None);
        assert_eq!(names.find("[::1]"), "::1".parse().ok());
    }

    #[test]
    fn a_name_server_is_asked_for_an_address() {
        let server = UdpSocket::bind("127.0.0.1:0").unwrap();
        let at = server.local_addr().unwrap();
        let answering = thread::spawn(move || {
            let mut question = [0; 512];
            let (len, from) = server.recv_from(&mut question).unwrap();
            assert!(
                question[..len]
                    .windows(6)
                    .any(|part| part == b"\x02n1\x01x\0")
            );
            // Another name for it, and then the address of that.
            let records =
                b"\xc0\x0c\0\x05\0\x01\0\0\0\x01\0\x02\xc0\x0c\x01a\0\0\x01\0\x01\0\0\0\x01\0\x04\x0a\0\0\x07";
            server
                .send_to(&[&question[..len], records].concat(), from)
                .unwrap();
        });
        assert_eq!(
            look_up("n1.x", A, at, Duration::from_secs(600)).unwrap(),
            "10.0.0.7".parse().ok()
        );
        answering.join().unwrap();
        assert_eq!(address(b"\xc0", A), None);
    }
}
