//! A JSON-RPC server over HTTP or HTTPS, and how a single call to it is made.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::PathBuf;
use std::sync::OnceLock;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::de::{DeserializeOwned, Error as _};
use serde_json::Value;
use ureq::http::header::LOCATION;
use ureq::http::{HeaderName, HeaderValue, Response, Uri};
use ureq::{Agent, Body, Proxy, ProxyProtocol, Timeout};

use super::error::{JsonError, RpcError, TransportError, proxy_suffix, truncate_message};
use super::jsonrpc::{decode_result, encode_request, find_error_message};
use super::proxy_settings::ProxySettings;
use super::secrets::Secrets;
use super::tls::TrustStore;
use super::trace::trace_request;
use super::transport::{base_config, new_agent};
use super::url::{RpcUrl, redact_uri};
use crate::cluster::is_same_endpoint;
use crate::text::redact_urls;

/// The most bytes that are read of a response. The largest blocks have a few MiB, and ten times as
/// many as JSON.
pub(crate) const MAX_RESPONSE_LEN: u64 = 256 << 20;
/// The default timeout for a request, from connecting to the end of the response.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a call is retried while a gateway is overloaded.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between retries. Gateways limit the number of requests per second.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The URL of a JSON-RPC server, with the headers and the timeout for requests to it.
///
/// Requests use the proxy that the environment selects. `Display` and `Debug` omit all secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct Endpoint {
    url: RpcUrl,
    headers: Vec<(HeaderName, HeaderValue)>,
    timeout: Duration,
    ca_file: Option<PathBuf>,
    pub(super) max_response_len: u64,
    pub(super) proxy_settings: ProxySettings,
    agent: CachedAgent,
}

/// Whether a failed call is repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    Never,
    /// The call is repeated for up to [`RETRY_TIMEOUT`] while a gateway is overloaded.
    WhileOverloaded,
}

/// An HTTP client that is created on first use, and keeps its connection for the next request. It
/// is ignored when endpoints are compared.
#[derive(Clone, Default)]
struct CachedAgent(OnceLock<Agent>);

impl PartialEq for CachedAgent {
    fn eq(&self, _: &CachedAgent) -> bool {
        true
    }
}

impl Eq for CachedAgent {}

// `Agent` lacks these traits only because it holds trait objects. Its mutable state is a pool of
// idle connections behind a mutex, and a connection that is in use during a panic is dropped
// instead of being returned to the pool.
impl UnwindSafe for CachedAgent {}
impl RefUnwindSafe for CachedAgent {}

impl Endpoint {
    /// Validates an `http` or `https` URL, which may include a user name and a password, and
    /// headers of the form `Name: value`.
    pub fn new<'a>(
        url: &str,
        headers: impl IntoIterator<Item = &'a str>,
    ) -> Result<Endpoint, RpcError> {
        let url = RpcUrl::parse(url)?;
        let headers = parse_headers(headers)?;
        Ok(Endpoint {
            url,
            headers,
            timeout: DEFAULT_TIMEOUT,
            ca_file: None,
            max_response_len: MAX_RESPONSE_LEN,
            proxy_settings: ProxySettings::from_env(),
            agent: CachedAgent::default(),
        })
    }

    /// Sets the timeout for each request, from connecting to the end of the response.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Endpoint {
        Endpoint {
            timeout,
            agent: CachedAgent::default(),
            ..self
        }
    }

    /// Sets a file with certificate authorities that are trusted besides the usual ones.
    pub(crate) fn with_ca_file(self, ca_file: Option<PathBuf>) -> Endpoint {
        Endpoint {
            ca_file,
            agent: CachedAgent::default(),
            ..self
        }
    }

    /// Returns the host name or the IP address in the URL.
    pub(crate) fn host(&self) -> &str {
        self.url.host()
    }

    /// Returns `host:port`, with the default port of the scheme if the URL has none.
    pub(crate) fn host_and_port(&self) -> String {
        format!("{}:{}", self.url.host(), self.url.port())
    }

    /// Returns whether the URL has parts that `Display` omits.
    pub(crate) fn url_may_have_secret(&self) -> bool {
        self.url.may_have_secret()
    }

    /// Returns the names of the user's headers, in lower case.
    pub(crate) fn header_names(&self) -> Vec<&str> {
        self.headers.iter().map(|(name, _)| name.as_str()).collect()
    }

    /// Returns whether both URLs lead to the same server, however they spell its address. Behind a
    /// gateway, another path is another server.
    pub(crate) fn is_same_server(&self, other: &Endpoint) -> bool {
        let path = self.url.path_and_query().trim_end_matches('/');
        let other_path = other.url.path_and_query().trim_end_matches('/');
        is_same_endpoint(&self.host_and_port(), &other.host_and_port()) && path == other_path
    }

    /// Calls a method, and decodes its result.
    pub(super) fn call<T: DeserializeOwned>(
        &self,
        method: &str,
        params: &Value,
        retry: Retry,
    ) -> Result<T, RpcError> {
        let body = self.call_raw(method, params, retry)?;
        decode_result(&body).map_err(|error| self.redacted_response_error(error))
    }

    /// Calls a method, and returns the undecoded body of the response, which may be a JSON-RPC
    /// error.
    pub(super) fn call_raw(
        &self,
        method: &str,
        params: &Value,
        retry: Retry,
    ) -> Result<Vec<u8>, RpcError> {
        let request_body = encode_request(method, params);
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let start = Instant::now();
            let result = self.post(&request_body);
            let response = result.as_deref().map_err(describe_without_body);
            trace_request(self, &request_body, start, response);
            match result {
                Err(error)
                    if retry == Retry::WhileOverloaded
                        && error.is_retryable()
                        && Instant::now() < deadline =>
                {
                    sleep(RETRY_INTERVAL);
                }
                result => return result,
            }
        }
    }

    /// Sends one HTTP request, and returns the body of the response if its status is 200.
    fn post(&self, request_body: &str) -> Result<Vec<u8>, RpcError> {
        let proxy = self
            .proxy_settings
            .proxy_for(self.url.as_uri())
            .map_err(|_| RpcError::Proxy {
                url: self.to_string(),
            })?;
        let proxy = proxy.as_ref();

        let mut response = self
            .send(request_body, proxy)
            .map_err(|error| self.transport_error(error, proxy))?;
        if response.status().is_redirection() {
            return Err(RpcError::Redirect {
                url: self.to_string(),
                to: describe_redirect_target(&response),
            });
        }

        let body = response
            .body_mut()
            .with_config()
            .limit(self.max_response_len)
            .read_to_vec()
            .map_err(|error| self.transport_error(error, proxy))?;
        match response.status().as_u16() {
            200 => Ok(body),
            status => Err(self.status_error(status, &body, proxy)),
        }
    }

    /// Sends a request with all headers, and waits for the head of the response.
    fn send(
        &self,
        request_body: &str,
        proxy: Option<&Proxy>,
    ) -> Result<Response<Body>, ureq::Error> {
        let mut request = self.cached_agent(proxy).post(self.url.as_uri());
        request = request.header("Content-Type", "application/json");
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        request.send(request_body)
    }

    /// Returns the HTTP client, which sends its requests through `proxy` if there is one.
    fn cached_agent(&self, proxy: Option<&Proxy>) -> &Agent {
        self.agent.0.get_or_init(|| {
            let mut config = base_config(self.timeout)
                .timeout_connect(Some(self.connect_timeout()))
                .proxy(proxy.cloned());
            let is_https_proxy =
                proxy.is_some_and(|proxy| proxy.protocol() == ProxyProtocol::Https);
            if self.url.is_https() || is_https_proxy {
                config = config
                    .tls_config(TrustStore::from_env().load_tls_config(self.ca_file.as_deref()));
            }
            new_agent(config.build())
        })
    }

    /// Returns the timeout for connecting. It is shorter than that of the entire request, so that
    /// an unreachable server can be distinguished from one that does not respond.
    fn connect_timeout(&self) -> Duration {
        self.timeout * 3 / 4
    }

    /// Converts an error of the HTTP client, and adds the limit that was exceeded, if any.
    fn transport_error(&self, error: ureq::Error, proxy: Option<&Proxy>) -> RpcError {
        let cause = match error {
            ureq::Error::Timeout(Timeout::Connect) => TransportError::NoConnection {
                limit: self.connect_timeout(),
            },
            ureq::Error::Timeout(_) => TransportError::Timeout {
                limit: self.timeout,
            },
            ureq::Error::BodyExceedsLimit(_) => TransportError::TooLong {
                limit: self.max_response_len,
            },
            other => TransportError::Http(other),
        };
        RpcError::Exchange {
            url: self.to_string(),
            cause,
            proxy: proxy.map(|proxy| redact_uri(proxy.uri())),
        }
    }

    /// Returns the error for a response whose HTTP status is not 200.
    fn status_error(&self, status: u16, body: &[u8], proxy: Option<&Proxy>) -> RpcError {
        let message = find_error_message(body);
        let message = message.unwrap_or_else(|| String::from_utf8_lossy(body).into_owned());
        let proxy_url = proxy.map(|proxy| redact_uri(proxy.uri()));
        RpcError::Status {
            url: format!("{self}{}", proxy_suffix(proxy_url.as_deref())),
            status,
            body: self.redact_and_truncate(&message),
        }
    }

    /// Returns the error for a response whose body has a JSON-RPC error or cannot be decoded.
    pub(crate) fn redacted_response_error(&self, error: JsonError) -> RpcError {
        RpcError::Answer {
            url: self.to_string(),
            error: self.redact_json_error(error),
        }
    }

    /// Removes secrets from the variants that contain text from the server.
    fn redact_json_error(&self, error: JsonError) -> JsonError {
        match error {
            // The server's own error message may repeat the URL or a header of the request.
            JsonError::Answer { code, message } => JsonError::Answer {
                code,
                message: self.redact_and_truncate(&message),
            },
            // A decoding error quotes a string that serde finds in place of another type.
            JsonError::Part { part, cause } => JsonError::Part {
                part,
                cause: serde_json::Error::custom(self.redact(&cause.to_string())),
            },
            other => other,
        }
    }

    /// Returns the redacted beginning of a server's text, for use in a message.
    fn redact_and_truncate(&self, text: &str) -> String {
        let first_line = text.lines().next().unwrap_or_default();
        truncate_message(&self.redact(first_line))
    }

    /// Returns a server's text without the secrets of this endpoint and of its proxy.
    pub(super) fn redact(&self, text: &str) -> String {
        let mut secrets = Secrets::default();
        secrets.add_url(self.url.as_uri());
        if let Ok(Some(proxy)) = self.proxy_settings.proxy_for(self.url.as_uri()) {
            secrets.add_url(proxy.uri());
        }
        for (name, value) in &self.headers {
            secrets.add_header(name, value);
        }
        // An op-conductor repeats the URL of its execution client when it cannot reach that client.
        redact_urls(&secrets.redact(text))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.url, f)
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint")
            .field("url", &self.url)
            .field("headers", &self.header_names())
            .finish()
    }
}

/// Describes a failed request without the body of its response.
fn describe_without_body(error: &RpcError) -> String {
    match error {
        RpcError::Status { status, .. } => format!("HTTP status {status}"),
        other => other.to_string(),
    }
}

/// Parses headers of the form `Name: value`.
pub(super) fn parse_headers<'a>(
    headers: impl IntoIterator<Item = &'a str>,
) -> Result<Vec<(HeaderName, HeaderValue)>, RpcError> {
    headers
        .into_iter()
        .zip(1..)
        .map(|(text, number)| parse_header(text).ok_or(RpcError::Header { number }))
        .collect()
}

/// Parses a header of the form `Name: value`.
fn parse_header(text: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = text.split_once(':')?;
    Some((name.trim().parse().ok()?, value.trim().parse().ok()?))
}

/// Describes where a redirect leads, without the parts of the location that may be secret.
fn describe_redirect_target(response: &Response<Body>) -> String {
    let location = response
        .headers()
        .get(LOCATION)
        .and_then(|value| value.to_str().ok());
    match location.and_then(|location| location.parse::<Uri>().ok()) {
        Some(uri) if uri.host().is_some() => redact_uri(&uri),
        Some(_) => "another path on the same server".to_owned(),
        None => "an unspecified location".to_owned(),
    }
}
