//! One question to an execution client: JSON-RPC over HTTP or HTTPS.
//!
//! URLs often hold a key in their path, query or password, and headers are there for secrets: no
//! error and no `Debug` repeats them, and none is sent to another server than the one that was
//! named.

#[cfg(test)]
mod tests;

use std::fmt;
use std::io::ErrorKind;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::OnceLock;
use std::time::Duration;

use serde::de::{DeserializeOwned, Error as _};
use serde_json::{Value, json};
use ureq::http::header::LOCATION;
use ureq::http::{HeaderName, HeaderValue, Response, Uri};
use ureq::typestate::WithBody;
use ureq::{Agent, Body, Proxy, RequestBuilder, Timeout};

use super::block_json::{self, JsonError, first_words};
use super::forward::Forwarded;
use super::proxy::{Proxies, port_of};
use super::resolver::new_agent;
use super::secrets::Secrets;
use super::{BlockId, Error, MAX_LEN, trust};
use crate::payload::{Envelope, Hash};
use crate::report::{REDACTED, redact_urls};

/// For the whole exchange.
const TIMEOUT: Duration = Duration::from_secs(10);
/// What the C libraries of Linux (two) and macOS answer for a name that nobody has. Whatever else
/// is wrong with a name is an error of the same kind. (getaddrinfo(3) EAI_NONAME)
const NO_SUCH_NAME: [&str; 3] = [
    "Name or service not known",
    "Name does not resolve",
    "nodename nor servname provided, or not known",
];

/// Keeps a connection for the next question. It makes no difference between two endpoints.
#[derive(Clone, Default)]
struct Connection(OnceLock<Agent>);

impl PartialEq for Connection {
    fn eq(&self, _: &Connection) -> bool {
        true
    }
}

impl Eq for Connection {}

// `Agent` lacks these traits only because it holds trait objects. Its mutable state is a pool of
// idle connections behind a mutex, and a connection that is in use during a panic is dropped
// instead of being returned to the pool.
impl UnwindSafe for Connection {}
impl RefUnwindSafe for Connection {}

/// An execution client.
#[derive(Clone, PartialEq, Eq)]
pub struct Endpoint {
    uri: Uri,
    headers: Vec<(HeaderName, HeaderValue)>,
    timeout: Duration,
    max_len: u64,
    proxies: Proxies,
    connection: Connection,
}

/// Reasons why the client could not be asked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum RpcError {
    /// Not a URL, or not one of HTTP. It isn't repeated.
    #[error("invalid URL (expected http://host:port or https://host)")]
    Url,
    /// ureq sends a name and a password as they are, so that the server would get another password.
    #[error(
        "the user name or password in the URL contains a percent sign, and percent-encoding is not supported"
    )]
    EncodedPassword,
    /// Not a header. It isn't repeated.
    #[error("header {number}: expected 'Name: value'")]
    Header { number: usize },
    /// No connection, no answer in time, no TLS, or too long an answer.
    #[error("request to {url} failed: {cause}{}", through(proxy.as_deref()))]
    Exchange {
        url: String,
        cause: ExchangeError,
        proxy: Option<String>,
    },
    /// The environment has a proxy for it that can't be used. It isn't repeated.
    #[error(
        "request to {url} failed: the proxy environment variable has an unsupported URL (expected http://host:port)"
    )]
    Proxy { url: String },
    /// The port is not valid. It is `...` if it may be part of a password.
    #[error("expected a port from 1 to 65535 in the URL, found {port:?}")]
    Port { port: String },
    /// The server redirects to another one. That would get the headers too, so it isn't followed.
    #[error(
        "request to {url} failed: the server redirects to {to}. Redirects are not followed, so pass the final URL"
    )]
    Redirect { url: String, to: String },
    /// Not the answer of a JSON-RPC server.
    #[error("request to {url} failed: HTTP status {status}: {body}")]
    Status {
        url: String,
        status: u16,
        body: String,
    },
    /// An answer that is not a block.
    #[error("request to {url} failed: {error}")]
    Answer { url: String, error: JsonError },
    /// A different block.
    #[error("request to {url} failed: expected block {asked}, found block {number} {hash}")]
    OtherBlock {
        url: String,
        asked: BlockId,
        number: u64,
        hash: Hash,
    },
}

/// Reasons why there is no complete answer.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum ExchangeError {
    /// It took too long.
    #[error("no complete response within {} s", limit.as_secs_f32())]
    Timeout { limit: Duration },
    /// The server accepted no connection in time, so it was asked nothing.
    #[error("no connection within {} s", limit.as_secs_f32())]
    NoConnection { limit: Duration },
    /// It was too long.
    #[error("the response exceeds the limit of {limit} bytes")]
    TooLong { limit: u64 },
    /// No connection, or no TLS.
    #[error(transparent)]
    Http(#[from] ureq::Error),
}

impl RpcError {
    /// Whether the server answered that it doesn't do what it was asked.
    pub(crate) fn refusal(&self) -> Option<&str> {
        match self {
            RpcError::Answer {
                error: JsonError::Answer { message, .. },
                ..
            } => Some(message),
            _ => None,
        }
    }

    /// Whether the server's machine refused the connection.
    pub(crate) fn is_refused(&self) -> bool {
        matches!(self, RpcError::Exchange { cause: ExchangeError::Http(ureq::Error::Io(error)), proxy: None, .. }
            if error.kind() == ErrorKind::ConnectionRefused)
    }

    /// Whether a gateway has too much to do for the moment.
    pub(crate) fn is_later(&self) -> bool {
        matches!(
            self,
            RpcError::Status {
                status: 429 | 503,
                ..
            }
        )
    }

    /// Whether nothing can have come of the question, now or later: it was refused, or never left.
    pub(crate) fn is_without_effect(&self) -> bool {
        match self {
            RpcError::Exchange {
                cause: ExchangeError::NoConnection { .. },
                ..
            }
            | RpcError::Status { status: 429, .. } => true,
            RpcError::Exchange {
                cause: ExchangeError::Http(error),
                ..
            } => match error {
                ureq::Error::Io(error) => error.kind() == ErrorKind::ConnectionRefused,
                error => matches!(
                    error,
                    ureq::Error::HostNotFound | ureq::Error::ConnectionFailed
                ),
            },
            _ => self.refusal().is_some(),
        }
    }
}

fn through(proxy: Option<&str>) -> String {
    proxy
        .map(|proxy| format!(" (through the proxy {proxy})"))
        .unwrap_or_default()
}

impl Endpoint {
    /// `url` is of http or https, and may hold a name and a password; each header is a `Name:
    /// value`.
    pub fn new<'a>(
        url: &str,
        headers: impl IntoIterator<Item = &'a str>,
    ) -> Result<Endpoint, RpcError> {
        let uri: Uri = url.parse().map_err(|_| RpcError::Url)?;
        if !matches!(uri.scheme_str(), Some("http" | "https"))
            || uri.host().is_none_or(str::is_empty)
        {
            return Err(RpcError::Url);
        }
        // The parser ignores an invalid port, and the scheme's default port would be asked.
        let port = uri.authority().and_then(|it| {
            it.as_str()
                .rsplit('@')
                .next()?
                .strip_prefix(it.host())?
                .strip_prefix(':')
        });
        if let Some(port) = port.filter(|_| uri.port_u16().is_none_or(|port| port == 0)) {
            // In `http://name:pass/word@host`, the parser takes the start of the password for the port.
            let is_number =
                port.bytes().all(|byte| byte.is_ascii_digit()) && !path_has_at_sign(&uri);
            return Err(RpcError::Port {
                port: if is_number { port } else { REDACTED }.to_owned(),
            });
        }
        let userinfo = uri
            .authority()
            .and_then(|authority| authority.as_str().rsplit_once('@'));
        if userinfo.is_some_and(|(userinfo, _)| userinfo.contains('%')) {
            return Err(RpcError::EncodedPassword);
        }
        let headers = headers
            .into_iter()
            .zip(1..)
            .map(|(text, number)| header(text).ok_or(RpcError::Header { number }));
        let headers = headers.collect::<Result<_, _>>()?;
        let (proxies, connection) = (Proxies::of_process(), Connection::default());
        Ok(Endpoint {
            uri,
            headers,
            timeout: TIMEOUT,
            max_len: MAX_LEN,
            proxies,
            connection,
        })
    }

    /// The same server, with another time for the whole exchange.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Endpoint {
        Endpoint {
            timeout,
            connection: Connection::default(),
            ..self
        }
    }

    /// Its host and port, and its path without a slash at the end.
    pub(crate) fn place(&self) -> (String, Option<&str>) {
        let address = format!(
            "{}:{}",
            self.uri.host().unwrap_or_default(),
            port_of(&self.uri)
        );
        (
            address,
            self.uri
                .path_and_query()
                .map(|path| path.as_str().trim_end_matches('/')),
        )
    }

    /// Whether nothing runs there, as an error of a question shows it: the machine refuses the
    /// connection, or nobody has its name. An answer of a proxy, a firewall or another server
    /// shows nothing, nor does a network or a name server that is down.
    pub(crate) fn is_nobody(error: &RpcError) -> bool {
        let RpcError::Exchange {
            cause: ExchangeError::Http(ureq::Error::Io(cause)),
            proxy: None,
            ..
        } = error
        else {
            return false;
        };
        // The standard library has no error kind for an unknown name, only the C library's text.
        let system_message = cause.to_string();
        error.is_refused()
            || NO_SUCH_NAME
                .iter()
                .any(|reason| system_message.ends_with(reason))
    }

    /// Calls a method without parameters; the answer as it came, which may be JSON-RPC's error.
    pub(crate) fn call(&self, method: &str) -> Result<Vec<u8>, RpcError> {
        self.ask(method, &json!([]))
    }

    /// Calls a method, and decodes its result.
    pub(crate) fn result<T: DeserializeOwned>(
        &self,
        method: &str,
        params: &Value,
    ) -> Result<T, RpcError> {
        block_json::result(&self.ask(method, params)?).map_err(|error| self.answer(error))
    }

    /// Asks for a block with its transactions.
    pub(super) fn block(&self, block: BlockId) -> Result<Envelope, Error> {
        let (method, id) = match block {
            BlockId::Latest => ("eth_getBlockByNumber", block.to_string()),
            BlockId::Number(number) => ("eth_getBlockByNumber", format!("{number:#x}")),
            BlockId::Hash(_) => ("eth_getBlockByHash", block.to_string()),
        };
        let envelope =
            block_json::envelope(&self.ask(method, &json!([id, true]))?).map_err(|error| {
                match error {
                    Error::Json(error) => self.answer(error).into(),
                    other => other,
                }
            })?;
        let head = envelope.head();
        if !block.is(&head) {
            let (url, number, hash) = (self.to_string(), head.number, head.hash);
            return Err(RpcError::OtherBlock {
                url,
                asked: block,
                number,
                hash,
            }
            .into());
        }
        Ok(envelope)
    }

    fn ask(&self, method: &str, params: &Value) -> Result<Vec<u8>, RpcError> {
        let question =
            json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
        let proxy = self.proxies.of(&self.uri).map_err(|_| RpcError::Proxy {
            url: self.to_string(),
        })?;
        let transport = |error| self.exchange_error(error, proxy.as_ref());
        let mut request = self
            .request(proxy.as_ref())
            .map_err(transport)?
            .header("Content-Type", "application/json");
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let mut response = request.send(question).map_err(transport)?;
        if response.status().is_redirection() {
            return Err(RpcError::Redirect {
                url: self.to_string(),
                to: self.target(&response),
            });
        }
        let body = response
            .body_mut()
            .with_config()
            .limit(self.max_len)
            .read_to_vec()
            .map_err(transport)?;
        match response.status().as_u16() {
            200 => Ok(body),
            // Some servers send JSON-RPC errors with another status than 200.
            status => Err(match block_json::refusal(&body) {
                Some(error) => self.answer(error),
                None => {
                    let body = self.quote(&String::from_utf8_lossy(&body));
                    let url = format!(
                        "{self}{}",
                        through(proxy.as_ref().map(|proxy| shown(proxy.uri())).as_deref())
                    );
                    RpcError::Status { url, status, body }
                }
            }),
        }
    }

    fn answer(&self, error: JsonError) -> RpcError {
        let error = match error {
            JsonError::Answer { code, message } => JsonError::Answer {
                code,
                message: self.quote(&message),
            },
            // serde quotes a string that it found in place of another type.
            JsonError::Part { part, cause } => JsonError::Part {
                part,
                cause: serde_json::Error::custom(self.redact(&cause.to_string())),
            },
            other => other,
        };
        RpcError::Answer {
            url: self.to_string(),
            error,
        }
    }

    /// Returns the beginning of a server's text for use in a message.
    fn quote(&self, text: &str) -> String {
        first_words(&self.redact(text.lines().next().unwrap_or_default()))
    }

    /// Returns a server's text without the secrets of this endpoint and of its proxy.
    pub(crate) fn redact(&self, text: &str) -> String {
        let mut secrets = Secrets::default();
        secrets.add_url(&self.uri);
        if let Ok(Some(proxy)) = self.proxies.of(&self.uri) {
            secrets.add_url(proxy.uri());
        }
        for (name, value) in &self.headers {
            secrets.add_header(name, value);
        }
        // An op-conductor repeats the URL of its execution client when it cannot reach it.
        redact_urls(&secrets.redact(text))
    }

    /// A request to the server, or to the proxy that forwards it.
    fn request(&self, proxy: Option<&Proxy>) -> Result<RequestBuilder<WithBody>, ureq::Error> {
        let config = Agent::config_builder()
            .timeout_global(Some(self.timeout))
            .timeout_connect(Some(self.connect_timeout()))
            .http_status_as_error(false)
            .max_redirects(0);
        let is_https = self.uri.scheme_str() == Some("https");
        let Some(proxy) = proxy.filter(|_| !is_https) else {
            let agent = self.connection.0.get_or_init(|| {
                let config = config.proxy(proxy.cloned());
                // Reading the certificates takes some milliseconds.
                let tls = is_https.then(|| trust::TrustStore::from_env().load_tls_config());
                new_agent(config.tls_config(tls.unwrap_or_default()).build())
            });
            return Ok(agent.post(&self.uri));
        };
        let forwarded = Forwarded::new(&self.uri, proxy, config.proxy(None).build())?;
        let is_given = |name: &HeaderName| self.headers.iter().any(|(given, _)| given == name);
        let own = forwarded
            .headers
            .into_iter()
            .filter(|(name, _)| !is_given(name));
        Ok(own.fold(
            forwarded.agent.post(&forwarded.uri),
            |request, (name, value)| request.header(name, value),
        ))
    }

    /// Shorter than the whole, so that a server that can't be reached is told from one that doesn't
    /// answer.
    fn connect_timeout(&self) -> Duration {
        self.timeout * 3 / 4
    }

    fn target(&self, response: &Response<Body>) -> String {
        let location = response
            .headers()
            .get(LOCATION)
            .and_then(|location| location.to_str().ok());
        match location.and_then(|location| location.parse::<Uri>().ok()) {
            Some(uri) if uri.host().is_some() => shown(&uri),
            Some(_) => "another path on the same server".to_owned(),
            None => "an unspecified location".to_owned(),
        }
    }

    fn exchange_error(&self, error: ureq::Error, proxy: Option<&Proxy>) -> RpcError {
        let cause = match error {
            ureq::Error::Timeout(Timeout::Connect) => ExchangeError::NoConnection {
                limit: self.connect_timeout(),
            },
            ureq::Error::Timeout(_) => ExchangeError::Timeout {
                limit: self.timeout,
            },
            ureq::Error::BodyExceedsLimit(_) => ExchangeError::TooLong {
                limit: self.max_len,
            },
            other => ExchangeError::Http(other),
        };
        RpcError::Exchange {
            url: self.to_string(),
            cause,
            proxy: proxy.map(|proxy| shown(proxy.uri())),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&shown(&self.uri))
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.headers.iter().map(|(name, _)| name.as_str()).collect();
        f.debug_struct("Endpoint")
            .field("url", &self.to_string())
            .field("headers", &names)
            .finish()
    }
}

fn header(text: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = text.split_once(':')?;
    Some((name.trim().parse().ok()?, value.trim().parse().ok()?))
}

/// Returns whether the URL may have a password with a slash in it, so that its apparent host and
/// port are secret.
fn path_has_at_sign(uri: &Uri) -> bool {
    uri.path_and_query()
        .is_some_and(|path| path.as_str().contains('@'))
}

/// A URL without what may be secret in it.
fn shown(uri: &Uri) -> String {
    let scheme = uri.scheme_str().unwrap_or("http");
    if path_has_at_sign(uri) {
        return format!("{scheme}://{REDACTED}");
    }
    let host = uri.host().unwrap_or_default();
    let port = uri
        .port()
        .map(|port| format!(":{port}"))
        .unwrap_or_default();
    let more = if uri.path_and_query().is_none_or(|path| path == "/") {
        ""
    } else {
        "/..."
    };
    format!("{scheme}://{host}{port}{more}")
}
