//! A JSON-RPC server over HTTP or HTTPS, and how a single call to it is made.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use serde::de::{DeserializeOwned, Error as _};
use serde_json::Value;
use ureq::http::{HeaderName, HeaderValue, Uri};
use ureq::{Proxy, ProxyProtocol, Timeout};

use super::error::{JsonError, RpcError, TransportError, proxy_suffix, truncate_message};
use super::jsonrpc::{decode_result, encode_request, find_error_message};
use super::proxy_settings::ProxySettings;
use super::secrets::Secrets;
use super::tls::TrustStore;
use super::transport::{
    OK, Request, Response, Route, SendRequest, Transport, connect_timeout, repeat_while_overloaded,
};
use super::url::{RpcUrl, redact_uri};
use crate::cluster::is_same_endpoint;
use crate::text::redact_urls;

/// The most bytes that are read of a response. The largest blocks have a few MiB, and ten times as
/// many as JSON.
pub(crate) const MAX_RESPONSE_LEN: u64 = 256 << 20;
/// The default timeout for a request, from connecting to the end of the response.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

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
    transport: CachedTransport,
}

/// A transport that is created on first use. It is ignored when endpoints are compared.
#[derive(Clone, Default)]
struct CachedTransport(OnceLock<Transport>);

impl PartialEq for CachedTransport {
    fn eq(&self, _: &CachedTransport) -> bool {
        true
    }
}

impl Eq for CachedTransport {}

// ureq's `Agent` lacks these traits only because it holds trait objects. Its mutable state is a pool of
// idle connections behind a mutex, and a connection that is in use during a panic is dropped
// instead of being returned to the pool.
impl UnwindSafe for CachedTransport {}
impl RefUnwindSafe for CachedTransport {}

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
            transport: CachedTransport::default(),
        })
    }

    /// Sets the timeout for each request, from connecting to the end of the response.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Endpoint {
        Endpoint {
            timeout,
            transport: CachedTransport::default(),
            ..self
        }
    }

    /// Makes requests ignore the proxy variables. See [`crate::rpc`] for the URLs that need this.
    pub(crate) fn without_proxy(self) -> Endpoint {
        Endpoint {
            proxy_settings: ProxySettings::default(),
            transport: CachedTransport::default(),
            ..self
        }
    }

    /// Sets a file with certificate authorities that are trusted besides the usual ones.
    pub(crate) fn with_ca_file(self, ca_file: Option<PathBuf>) -> Endpoint {
        Endpoint {
            ca_file,
            transport: CachedTransport::default(),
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

    /// Calls a method that changes nothing, and decodes its result.
    pub(super) fn read<T: DeserializeOwned>(
        &self,
        method: &str,
        params: &Value,
    ) -> Result<T, RpcError> {
        self.decode(&self.read_raw(method, params)?)
    }

    /// Calls a method that changes nothing, and returns the undecoded body of the response, which
    /// may be a JSON-RPC error.
    pub(super) fn read_raw(&self, method: &str, params: &Value) -> Result<Vec<u8>, RpcError> {
        self.send(method, params, Transport::read)
    }

    /// Calls a method exactly once, and decodes its result.
    pub(super) fn call_once<T: DeserializeOwned>(
        &self,
        method: &str,
        params: &Value,
    ) -> Result<T, RpcError> {
        self.decode(&self.send(method, params, Transport::send_once)?)
    }

    /// Calls a method that changes something, but for which the caller knows that a second call
    /// does no harm. It is repeated while a gateway is overloaded.
    pub(super) fn call_idempotent(&self, method: &str, params: &Value) -> Result<(), RpcError> {
        repeat_while_overloaded(
            self.timeout,
            || self.call_once(method, params),
            |result| result.as_ref().is_err_and(RpcError::is_retryable),
        )
    }

    fn decode<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, RpcError> {
        decode_result(body).map_err(|error| self.redacted_response_error(error))
    }

    /// Sends one call, and returns the body of the response if its status is 200.
    fn send(&self, method: &str, params: &Value, send: SendRequest) -> Result<Vec<u8>, RpcError> {
        let proxy = self
            .proxy_settings
            .proxy_for(self.url.as_uri())
            .map_err(|_| RpcError::Proxy {
                url: self.to_string(),
            })?;
        let proxy = proxy.as_ref();

        let request = Request {
            url: &self.url.as_uri().to_string(),
            target: self,
            headers: &self.headers,
            body: &encode_request(method, params),
            max_response_len: self.max_response_len,
        };
        let response = send(self.transport(proxy), &request)
            .map_err(|error| self.transport_error(error, proxy))?;
        if response.is_redirect() {
            return Err(RpcError::Redirect {
                url: self.to_string(),
                to: describe_redirect_target(&response),
            });
        }
        match response.status {
            OK => Ok(response.body),
            status => Err(self.status_error(status, &response.body, proxy)),
        }
    }

    /// Returns the transport, which sends its requests through `proxy` if there is one.
    fn transport(&self, proxy: Option<&Proxy>) -> &Transport {
        self.transport.0.get_or_init(|| {
            let is_https_proxy =
                proxy.is_some_and(|proxy| proxy.protocol() == ProxyProtocol::Https);
            let mut tls = None;
            if self.url.is_https() || is_https_proxy {
                tls = Some(TrustStore::from_env().load_tls_config(self.ca_file.as_deref()));
            }
            let route = proxy.cloned().map_or(Route::Direct, Route::Proxy);
            Transport::new(route, self.timeout, tls)
        })
    }

    /// Converts an error of the HTTP client, and adds the limit that was exceeded, if any.
    fn transport_error(&self, error: ureq::Error, proxy: Option<&Proxy>) -> RpcError {
        let cause = match error {
            ureq::Error::Timeout(Timeout::Connect) => TransportError::NoConnection {
                limit: connect_timeout(self.timeout),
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
fn describe_redirect_target(response: &Response) -> String {
    let location = response.location();
    match location.and_then(|location| location.parse::<Uri>().ok()) {
        Some(uri) if uri.host().is_some() => redact_uri(&uri),
        Some(_) => "another path on the same server".to_owned(),
        None => "an unspecified location".to_owned(),
    }
}
