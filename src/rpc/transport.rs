//! Sends the HTTP requests of all JSON-RPC clients, and decides which of them are repeated.
//!
//! A read is repeated while a gateway is overloaded, for half of the request's timeout, but for at
//! least one second and at most five. A call that changes something is sent once, because a gateway
//! may have forwarded it before it failed.

use std::fmt::Display;
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ureq::config::{Config, ConfigBuilder};
use ureq::http::header::{DATE, LOCATION};
use ureq::http::{HeaderMap, HeaderName, HeaderValue};
use ureq::tls::TlsConfig;
use ureq::typestate::AgentScope;
use ureq::unversioned::transport::DefaultConnector;
use ureq::{Agent, Proxy};

use super::error::{SERVICE_UNAVAILABLE, TOO_MANY_REQUESTS};
use super::jsonrpc::has_error_code;
use super::system_resolver::{FixedResolver, SystemResolver};
use super::trace::trace_request;

/// The HTTP status of a response that has a result.
pub(super) const OK: u16 = 200;
/// The code with which proxyd rejects a call, in a response whose HTTP status is 200.
/// (proxyd/backend.go ErrOverRateLimit)
const RATE_LIMIT_CODE: i64 = -32016;
/// The shortest time for which a read is repeated. Gateways count the requests of each second.
const MIN_REPEAT_TIME: Duration = Duration::from_secs(1);
const MAX_REPEAT_TIME: Duration = Duration::from_secs(5);
/// The pause before the first repetition. Each further pause is twice as long, up to [`MAX_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// The way on which requests reach a server.
pub(super) enum Route {
    /// The system resolves the host name.
    Direct,
    /// The caller has resolved the host name. The addresses are tried in order.
    Resolved(Vec<SocketAddr>),
    Proxy(Proxy),
}

/// An HTTP client for one server. It keeps its connection for the next request.
#[derive(Clone)]
pub(super) struct Transport {
    agent: Agent,
    timeout: Duration,
}

/// A JSON-RPC call or batch, and its destination.
pub(super) struct Request<'a> {
    /// The complete URL, including its secrets.
    pub(super) url: &'a str,
    /// The name of the server in the trace, which must be free of secrets.
    pub(super) target: &'a dyn Display,
    pub(super) headers: &'a [(HeaderName, HeaderValue)],
    pub(super) body: &'a str,
    /// The most bytes that are read of the response.
    pub(super) max_response_len: u64,
}

/// An HTTP response with any status.
pub(super) struct Response {
    pub(super) status: u16,
    headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

/// Either [`Transport::read`] or [`Transport::send_once`].
pub(super) type SendRequest = fn(&Transport, &Request<'_>) -> Result<Response, ureq::Error>;

impl Transport {
    /// Creates a client with a `timeout` for each request. HTTPS needs `tls`.
    pub(super) fn new(route: Route, timeout: Duration, tls: Option<TlsConfig>) -> Transport {
        let mut config = base_config(timeout);
        if let Some(tls) = tls {
            config = config.tls_config(tls);
        }
        let connect_timeout = Some(connect_timeout(timeout));
        let agent = match route {
            Route::Direct => new_agent(config.timeout_connect(connect_timeout).build()),
            Route::Proxy(proxy) => {
                let config = config.timeout_connect(connect_timeout).proxy(Some(proxy));
                new_agent(config.build())
            }
            Route::Resolved(addresses) => Agent::with_parts(
                config.build(),
                DefaultConnector::new(),
                FixedResolver(addresses),
            ),
        };
        Transport { agent, timeout }
    }

    /// Sends a request that changes nothing, and repeats it while a gateway is overloaded. A
    /// rejection by proxyd's rate limit is returned with the HTTP status 429.
    pub(super) fn read(&self, request: &Request<'_>) -> Result<Response, ureq::Error> {
        let attempt = || {
            let mut response = self.send_once(request)?;
            if response.status == OK && has_error_code(&response.body, RATE_LIMIT_CODE) {
                response.status = TOO_MANY_REQUESTS;
            }
            Ok(response)
        };
        repeat_while_overloaded(self.timeout, attempt, |result| {
            result.as_ref().is_ok_and(Response::is_overloaded)
        })
    }

    /// Sends a request exactly once.
    pub(super) fn send_once(&self, request: &Request<'_>) -> Result<Response, ureq::Error> {
        let start = Instant::now();
        let result = self.post(request);
        let outcome = match &result {
            Ok(response) if response.status == OK => Ok(response.body.as_slice()),
            Ok(response) => Err(format!("HTTP status {}", response.status)),
            Err(error) => Err(error.to_string()),
        };
        trace_request(request.target, request.body, start, outcome);
        result
    }

    fn post(&self, request: &Request<'_>) -> Result<Response, ureq::Error> {
        let mut builder = self.agent.post(request.url);
        builder = builder.header("Content-Type", "application/json");
        for (name, value) in request.headers {
            builder = builder.header(name, value);
        }
        let (head, mut body) = builder.send(request.body)?.into_parts();
        let status = head.status.as_u16();
        let reader = body.with_config().limit(request.max_response_len);
        let body = match reader.read_to_vec() {
            Ok(body) => body,
            // The status of a failed request says more than the error of reading its explanation.
            Err(_) if status != OK => Vec::new(),
            Err(error) => return Err(error),
        };
        Ok(Response {
            status,
            headers: head.headers,
            body,
        })
    }
}

impl Response {
    fn is_overloaded(&self) -> bool {
        matches!(self.status, TOO_MANY_REQUESTS | SERVICE_UNAVAILABLE)
    }

    pub(super) fn is_redirect(&self) -> bool {
        (300..400).contains(&self.status)
    }

    /// Returns the target of a redirect, which may contain secrets.
    pub(super) fn location(&self) -> Option<&str> {
        self.headers.get(LOCATION)?.to_str().ok()
    }

    /// Returns the time in the `Date` header, in seconds since the Unix epoch.
    pub(super) fn server_time(&self) -> Option<i64> {
        let date = self.headers.get(DATE)?.to_str().ok()?;
        let time = jiff::fmt::rfc2822::parse(date).ok()?;
        Some(time.timestamp().as_second())
    }
}

/// Repeats `attempt` while its result `is_overloaded`, and returns the last result. `timeout` is that
/// of one request.
pub(super) fn repeat_while_overloaded<T>(
    timeout: Duration,
    attempt: impl Fn() -> T,
    is_overloaded: impl Fn(&T) -> bool,
) -> T {
    let deadline = Instant::now() + (timeout / 2).clamp(MIN_REPEAT_TIME, MAX_REPEAT_TIME);
    let mut pause = FIRST_PAUSE;
    loop {
        let result = attempt();
        if !is_overloaded(&result) || Instant::now() >= deadline {
            return result;
        }
        sleep(pause);
        pause = MAX_PAUSE.min(pause * 2);
    }
}

/// Returns the timeout for connecting. It is shorter than the `timeout` of the entire request, so
/// that an unreachable server can be distinguished from one that does not respond.
pub(super) fn connect_timeout(timeout: Duration) -> Duration {
    timeout / 4 * 3
}

/// Returns the base settings of an HTTP client: one timeout for the entire request, no proxy, no
/// redirects, and no error for an HTTP status.
pub(super) fn base_config(timeout: Duration) -> ConfigBuilder<AgentScope> {
    Agent::config_builder()
        .timeout_global(Some(timeout))
        .proxy(None)
        .max_redirects(0)
        .http_status_as_error(false)
}

/// Returns an HTTP client that resolves names with [`SystemResolver`].
pub(super) fn new_agent(config: Config) -> Agent {
    Agent::with_parts(config, DefaultConnector::new(), SystemResolver)
}
