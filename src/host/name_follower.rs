//! Follows the addresses of host names, for a command that runs for long.
//!
//! A restarted container can get a new address, and another container can take over its old one.
//! Requests to the old address then still succeed, so a name must be looked up again even if
//! nothing has failed. However, the outage that calls for a replay can also affect DNS. Each lookup
//! therefore runs on a thread of its own, and the last addresses stay in use until there is an
//! answer. Only the first lookup of a name is awaited in full.
//!
//! While DNS fails, a program that takes over a kept address is noticed only if its own name is
//! followed too, and still resolves.
//!
//! Docker can answer SERVFAIL for the name of a stopped container, so the old address of that
//! container is kept too.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, thread};

use super::resolver::{LookupError, LookupResult, NameResolver};
use crate::rpc::resolve_with_system;

/// The time for which the result of a lookup is used without another lookup.
const MAX_AGE: Duration = Duration::from_secs(2);
/// The time for which a caller waits for a repeated lookup, unless the previous one took longer.
const MAX_REFRESH_WAIT: Duration = Duration::from_millis(200);
/// By default, the system repeats a lost DNS query after 5 s, and waits as long again.
pub(crate) const SYSTEM_LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the first query that is sent to a name server directly.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

type Lookup = Box<dyn Fn(&str) -> LookupResult + Send + Sync>;

/// The latest addresses of the names that have been asked for.
pub(crate) struct NameFollower {
    lookup: Lookup,
    names: Mutex<BTreeMap<String, FollowedName>>,
    lookup_ended: Condvar,
}

#[derive(Debug, Default)]
struct FollowedName {
    ips: Vec<IpAddr>,
    /// The start of the lookup that is running. There is at most one for a name.
    pending_since: Option<Instant>,
    last_lookup: Option<FinishedLookup>,
}

#[derive(Debug, Clone, Copy)]
struct FinishedLookup {
    ended_at: Instant,
    duration: Duration,
}

impl NameFollower {
    /// Returns the follower that uses the system's resolver. The whole process shares it.
    pub(crate) fn system() -> Arc<NameFollower> {
        static SYSTEM: LazyLock<Arc<NameFollower>> =
            LazyLock::new(|| NameFollower::new(Box::new(look_up_with_system)));
        Arc::clone(&SYSTEM)
    }

    /// Returns a follower that resolves names like a process whose file system starts at `root`.
    ///
    /// Each lookup reads the resolver's files again, because a container runtime may rewrite them.
    pub(crate) fn from_root(root: PathBuf) -> Arc<NameFollower> {
        NameFollower::new(Box::new(move |host| {
            NameResolver::from_root(&root, QUERY_TIMEOUT).lookup(host)
        }))
    }

    fn new(lookup: Lookup) -> Arc<NameFollower> {
        Arc::new(NameFollower {
            lookup,
            names: Mutex::default(),
            lookup_ended: Condvar::new(),
        })
    }

    /// Returns the latest addresses of `host`. There are none if the name has never resolved, or no
    /// longer exists. `timeout` limits the wait for the first lookup of the name.
    pub(crate) fn resolve(self: &Arc<Self>, host: &str, timeout: Duration) -> Vec<IpAddr> {
        if let Ok(ip) = host.trim_matches(['[', ']']).parse() {
            return vec![ip];
        }
        self.start_lookup_if_due(host);
        let mut names = self.lock();
        loop {
            let name = names.entry(host.to_owned()).or_default();
            let wait = name.remaining_wait(timeout);
            if wait.is_zero() {
                return name.ips.clone();
            }
            (names, _) = self
                .lookup_ended
                .wait_timeout(names, wait)
                .unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn start_lookup_if_due(self: &Arc<Self>, host: &str) {
        let mut names = self.lock();
        let name = names.entry(host.to_owned()).or_default();
        if !name.is_lookup_due() {
            return;
        }
        name.pending_since = Some(Instant::now());
        drop(names);

        let follower = Arc::clone(self);
        let owned_host = host.to_owned();
        let thread = thread::Builder::new().spawn(move || follower.run_lookup(&owned_host));
        if thread.is_err() {
            self.run_lookup(host);
        }
    }

    fn run_lookup(&self, host: &str) {
        let started = Instant::now();
        let result = (self.lookup)(host);

        let mut names = self.lock();
        let mut name = names.remove(host).unwrap_or_default();
        match result {
            Ok(ips) => {
                // If this host has moved to the address of another name, that address is out of
                // date. Otherwise, one server would respond for two.
                if !name.ips.is_empty() {
                    for other in names.values_mut() {
                        other
                            .ips
                            .retain(|ip| !ips.contains(ip) || name.ips.contains(ip));
                    }
                }
                name.ips = ips;
            }
            Err(LookupError::NoSuchHost) => name.ips.clear(),
            Err(LookupError::Inconclusive) => {}
        }
        name.pending_since = None;
        name.last_lookup = Some(FinishedLookup {
            ended_at: Instant::now(),
            duration: started.elapsed(),
        });
        names.insert(host.to_owned(), name);
        self.lookup_ended.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, FollowedName>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for NameFollower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.names.fmt(f)
    }
}

impl FollowedName {
    fn is_lookup_due(&self) -> bool {
        let is_recent = self
            .last_lookup
            .is_some_and(|lookup| lookup.ended_at.elapsed() < MAX_AGE);
        self.pending_since.is_none() && (self.ips.is_empty() || !is_recent)
    }

    /// Returns how much longer a caller waits for the running lookup, if there is one.
    fn remaining_wait(&self, first_timeout: Duration) -> Duration {
        let Some(started) = self.pending_since else {
            return Duration::ZERO;
        };
        let limit = match self.last_lookup {
            None => first_timeout,
            Some(lookup) if lookup.duration <= MAX_REFRESH_WAIT => MAX_REFRESH_WAIT,
            Some(_) => Duration::ZERO,
        };
        limit.saturating_sub(started.elapsed())
    }
}

fn look_up_with_system(host: &str) -> LookupResult {
    let ips = resolve_with_system(host, SYSTEM_LOOKUP_TIMEOUT);
    if !ips.is_empty() {
        return Ok(ips);
    }
    // The system's resolver does not say whether a name server has denied that the name exists.
    let direct_result = NameResolver::from_root(Path::new("/"), QUERY_TIMEOUT).lookup(host);
    Err(direct_result.err().unwrap_or(LookupError::Inconclusive))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::mpsc::{self, Sender};

    use super::*;

    /// This limit only ends a test that would otherwise hang.
    const TIMEOUT: Duration = Duration::from_secs(180);
    const FIRST: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
    const SECOND: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

    /// A follower whose lookups hang until the test sends their results.
    struct ScriptedDns {
        follower: Arc<NameFollower>,
        results: Sender<LookupResult>,
    }

    impl ScriptedDns {
        fn new() -> ScriptedDns {
            let (results, receiver) = mpsc::channel();
            let receiver = Mutex::new(receiver);
            let follower = NameFollower::new(Box::new(move |_| {
                let result = receiver.lock().unwrap().recv_timeout(TIMEOUT);
                result.unwrap_or(Err(LookupError::NoSuchHost))
            }));
            ScriptedDns { follower, results }
        }

        fn answer(&self, host: &str, result: LookupResult) {
            self.results.send(result).unwrap();
            self.follower.run_lookup(host);
        }

        fn resolve(&self, host: &str) -> Vec<IpAddr> {
            self.follower.resolve(host, TIMEOUT)
        }

        fn stored_ips(&self, host: &str) -> Vec<IpAddr> {
            self.follower.lock()[host].ips.clone()
        }
    }

    fn wait_until(condition: impl Fn() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition() {
            assert!(Instant::now() < deadline);
            thread::sleep(Duration::from_millis(20));
        }
    }

    #[test]
    fn last_address_is_returned_until_a_hanging_lookup_ends() {
        let dns = ScriptedDns::new();
        dns.results.send(Ok(vec![FIRST])).unwrap();
        wait_until(|| {
            assert_eq!(dns.resolve("a"), [FIRST]);
            dns.follower.lock()["a"].pending_since.is_some()
        });
        assert_eq!(dns.resolve("a"), [FIRST]);

        dns.results.send(Ok(vec![SECOND])).unwrap();
        wait_until(|| dns.resolve("a") == [SECOND]);
    }

    #[test]
    fn address_outlasts_a_failure_of_dns_but_not_its_name() {
        let dns = ScriptedDns::new();
        dns.answer("a", Ok(vec![FIRST]));
        dns.answer("a", Err(LookupError::Inconclusive));
        assert_eq!(dns.stored_ips("a"), [FIRST]);
        dns.answer("a", Err(LookupError::NoSuchHost));
        assert!(dns.stored_ips("a").is_empty());
    }

    #[test]
    fn address_to_which_another_host_moves_is_dropped_until_it_is_confirmed() {
        let dns = ScriptedDns::new();
        dns.answer("a", Ok(vec![FIRST]));
        dns.answer("b", Ok(vec![SECOND]));
        dns.answer("b", Ok(vec![FIRST]));
        assert!(dns.stored_ips("a").is_empty());

        for host in ["a", "b", "a"] {
            dns.answer(host, Ok(vec![FIRST]));
            assert_eq!([dns.stored_ips("a"), dns.stored_ips("b")], [[FIRST]; 2]);
        }
    }
}
