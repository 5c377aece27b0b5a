//! Questions to op-conductors and op-nodes. None of them changes anything, and this client can send
//! nothing else.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::{Value, json};
use ureq::http::Uri;
use ureq::{Agent, Error};

use crate::head::new_agent;
use crate::host::NameResolver;

/// All methods that are ever sent, by [`Questions`]. Each list goes in one exchange.
pub(crate) const METHODS: [&[&str]; 3] = [
    &[
        "conductor_leaderWithID",
        "conductor_leader",
        "conductor_clusterMembership",
        "conductor_paused",
        "conductor_stopped",
        "conductor_sequencerHealthy",
        "conductor_leaderOverridden",
    ],
    &[
        "optimism_syncStatus",
        "optimism_rollupConfig",
        "admin_sequencerActive",
        "eth_getBlockByNumber",
    ],
    &[
        "optimism_syncStatus",
        "optimism_rollupConfig",
        "admin_sequencerActive",
        "opp2p_peerStats",
    ],
];
/// The answer of a follower to what it would pass on. (op-conductor/rpc/execution_proxy.go)
const REFUSES: &str = "refusing to proxy request to non-leader sequencer";
/// No answer is longer.
const MAX_LEN: u64 = 1 << 20;

/// Whom to ask, and so what.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Questions {
    /// An op-conductor, which answers from its memory, at once.
    Conductor,
    /// What it passes on to its op-node and its client. It looks only then whether it leads: so a
    /// refusal as a follower proves that both answer it. In an exchange of its own, since a
    /// client that hangs holds up all of it.
    PassedOn,
    /// An op-node.
    Node,
}

/// Why there is no answer. Nothing follows from that about who was asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Silence {
    #[error("no answer in time")]
    Late,
    #[error("can't be asked")]
    Unasked,
    #[error("can't be seen from here")]
    Unseen,
    #[error("not this cluster's answer")]
    Stranger,
    #[error(
        "which server this is can't be told: name it as the cluster does (conductor_clusterMembership), or ask the leader"
    )]
    Unknown,
}

/// An RPC over HTTP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Place {
    pub host: String,
    pub port: u16,
    /// Name and password with the sign after them, and the path with its query: both can hold
    /// keys.
    secrets: (String, String),
    is_https: bool,
}

/// Answers by method.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Answers {
    results: BTreeMap<&'static str, Value>,
    errors: BTreeMap<&'static str, String>,
    /// The time on the clock of who answers, in seconds since 1970.
    pub clock: Option<i64>,
}

impl Place {
    pub(crate) fn new(host: &str, port: u16) -> Place {
        Place {
            host: host.to_owned(),
            port,
            secrets: (String::new(), "/".to_owned()),
            is_https: false,
        }
    }

    /// None for what isn't a URL of HTTP.
    pub(crate) fn of_url(url: &str) -> Option<Place> {
        let uri: Uri = url.parse().ok()?;
        let is_https = uri.scheme_str()? == "https";
        let authority = uri.authority()?.as_str();
        let user = authority.rfind('@').map_or("", |at| &authority[..=at]);
        // The parser ignores an invalid port, which may also be the start of a password that
        // contains a slash.
        let has_port = authority[user.len()..] != *uri.host()?;
        let default_port = if is_https { 443 } else { 80 };
        let port = if has_port {
            uri.port_u16()?
        } else {
            default_port
        };
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let secrets = (user.to_owned(), path.to_owned());
        let is_http = is_https || uri.scheme_str() == Some("http");
        is_http.then(|| Place {
            host: uri.host().unwrap_or_default().to_owned(),
            port,
            secrets,
            is_https,
        })
    }

    /// Host and port as a command has them; none if the URL may hold a key.
    pub(crate) fn shown(&self) -> Option<String> {
        let is_plain = self.secrets.0.is_empty() && self.secrets.1 == "/";
        let scheme = if self.is_https { "https://" } else { "" };
        is_plain.then(|| format!("{scheme}{}:{}", self.host, self.port))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shown().unwrap_or_else(|| "URL".to_owned()))
    }
}

impl Answers {
    /// What a method answered, unless that is null.
    pub(crate) fn get(&self, method: &str) -> Option<&Value> {
        self.results.get(method).filter(|value| !value.is_null())
    }

    pub(crate) fn is(&self, method: &str) -> Option<bool> {
        self.get(method)?.as_bool()
    }

    /// Id of the server that it takes for the leader.
    pub(crate) fn leader(&self) -> Option<&str> {
        self.get("conductor_leaderWithID")?.get("id")?.as_str()
    }

    /// Whether op-conductor couldn't pass this on, though it has the method.
    pub(crate) fn lacks(&self, method: &str) -> bool {
        self.errors
            .get(method)
            .is_some_and(|error| error != REFUSES && !error.contains("does not exist"))
    }

    /// Adds those of another exchange, which count more.
    pub(crate) fn extend(&mut self, other: &Answers) {
        self.results.extend(
            other
                .results
                .iter()
                .map(|(method, value)| (*method, value.clone())),
        );
        self.clock = other.clock.or(self.clock);
    }

    fn decode(
        methods: &'static [&'static str],
        body: &[u8],
        clock: Option<i64>,
    ) -> Option<Answers> {
        let mut answers = Answers {
            clock,
            ..Answers::default()
        };
        for answer in serde_json::from_slice::<Vec<Value>>(body).ok()? {
            let method = methods.get(usize::try_from(answer.get("id")?.as_u64()?).ok()?)?;
            match (
                answer.get("result"),
                answer.pointer("/error/message").and_then(Value::as_str),
            ) {
                (_, Some(error)) => _ = answers.errors.insert(method, error.to_owned()),
                (Some(result), _) => _ = answers.results.insert(method, result.clone()),
                _ => {}
            }
        }
        Some(answers)
    }
}

/// Asks all questions in one exchange. No proxy is used, and no redirection followed.
pub(super) fn ask(
    names: &NameResolver,
    place: &Place,
    questions: Questions,
    limit: Duration,
) -> Result<Answers, Silence> {
    let methods = METHODS[questions as usize];
    let params = |method: &str| {
        if method == "eth_getBlockByNumber" {
            json!(["0x0", false])
        } else {
            json!([])
        }
    };
    let question = |(id, method): (usize, &&str)| json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params(method)});
    let body = Value::Array(methods.iter().enumerate().map(question).collect()).to_string();
    let (user, path) = &place.secrets;
    let url = if place.is_https {
        // Its certificate has the name.
        format!("https://{user}{}:{}{path}", place.host, place.port)
    } else {
        let address = SocketAddr::new(
            names.resolve(&place.host).ok_or(Silence::Unseen)?,
            place.port,
        );
        format!("http://{user}{address}{path}")
    };
    let config = Agent::config_builder()
        .timeout_global(Some(limit))
        .proxy(None)
        .max_redirects(0)
        .http_status_as_error(false);
    let request = new_agent(config.build())
        .post(url)
        .header("host", format!("{}:{}", place.host, place.port));
    let silence = |error| {
        if matches!(error, Error::Timeout(_)) {
            Silence::Late
        } else {
            Silence::Unasked
        }
    };
    let mut response = request
        .header("content-type", "application/json")
        .send(body)
        .map_err(silence)?;
    let date = response
        .headers()
        .get("date")
        .and_then(|date| date.to_str().ok());
    let clock = date
        .and_then(|date| jiff::fmt::rfc2822::parse(date).ok())
        .map(|date| date.timestamp().as_second());
    let body = response
        .body_mut()
        .with_config()
        .limit(MAX_LEN)
        .read_to_vec()
        .map_err(silence)?;
    Answers::decode(methods, &body, clock).ok_or(Silence::Unasked)
}

/// Whether something listens at a raft address, as op-conductor itself looks before it adds a
/// server: it logs nothing of that. None if that isn't known: only a machine that refuses says no.
/// (op-conductor/consensus/raft.go checkTCPPortOpen)
pub(super) fn is_open(
    names: &NameResolver,
    (host, port): (&str, u16),
    limit: Duration,
) -> Option<bool> {
    match TcpStream::connect_timeout(&SocketAddr::new(names.resolve(host)?, port), limit) {
        Ok(_) => Some(true),
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Some(false),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_changes_anything_can_be_sent() {
        let reads = [
            "Status",
            "Config",
            "Active",
            "Stats",
            "Number",
            "leader",
            "Membership",
            "paused",
            "stopped",
            "Healthy",
            "WithID",
            "Overridden",
        ];
        assert!(
            METHODS
                .concat()
                .iter()
                .all(|method| reads.iter().any(|end| method.ends_with(end)))
        );
    }

    #[test]
    fn a_key_in_a_url_is_not_shown() {
        let shown = |url: &str| Place::of_url(url).unwrap().to_string();
        assert_eq!(shown("http://n1:9545"), "n1:9545");
        assert_eq!(shown("https://n1"), "https://n1:443");
        assert!(
            [
                "http://me:key@n1",
                "http://n1/key",
                "http://n1?key",
                "http://n1:1/?a=key"
            ]
            .iter()
            .all(|url| shown(url) == "URL")
        );
        assert_eq!(Place::of_url("ws://n1"), None);
    }
}
