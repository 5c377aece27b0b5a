//! Sends a request for an `http` URL through a proxy.
//!
//! ureq opens a `CONNECT` tunnel for every URL, but many proxies allow tunnels only for HTTPS. The
//! request is therefore sent to the proxy as if it were the server, with the complete URL in the
//! request line. (RFC 9112, 3.2.2 absolute-form)

use std::io;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ureq::config::Config;
use ureq::http::{HeaderName, Uri, header};
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, DefaultConnector, NextTimeout, Transport,
};
use ureq::{Agent, Error, Proxy};

use super::system_resolver::SystemResolver;
use super::url::RpcUrl;

/// The parts from which a request through a proxy is built.
pub(super) struct ProxiedRequest {
    /// An HTTP client that writes the server's complete URL into the request line.
    pub(super) agent: Agent,
    /// The address of the proxy, followed by the path on the server.
    pub(super) uri: Uri,
    /// The headers that ureq would otherwise derive from the URLs of the server and the proxy.
    pub(super) headers: Vec<(HeaderName, String)>,
}

impl ProxiedRequest {
    /// Prepares a request to `url` through `proxy`. `config` must not have a proxy of its own.
    pub(super) fn new(
        url: &RpcUrl,
        proxy: &Proxy,
        config: Config,
    ) -> Result<ProxiedRequest, Error> {
        let host = url.host_and_written_port();
        let mut headers = vec![(header::HOST, host.to_owned())];
        if let Some(user_info) = url.user_info() {
            let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
            headers.push((header::AUTHORIZATION, basic_authorization(user, password)));
        }
        if proxy.username().is_some() || proxy.password().is_some() {
            let user = proxy.username().unwrap_or_default();
            let password = proxy.password().unwrap_or_default();
            headers.push((
                header::PROXY_AUTHORIZATION,
                basic_authorization(user, password),
            ));
        }

        let scheme = proxy.uri().scheme_str().unwrap_or("http");
        let uri = format!(
            "{scheme}://{}:{}{}",
            proxy.host(),
            proxy.port(),
            url.path_and_query()
        );
        let connector = DefaultConnector::new().chain(AbsoluteFormConnector {
            origin: format!("http://{host}"),
        });
        Ok(ProxiedRequest {
            agent: Agent::with_parts(config, connector, SystemResolver),
            uri: uri.parse().map_err(|_| Error::InvalidProxyUrl)?,
            headers,
        })
    }
}

/// Returns the value of an authorization header for HTTP Basic authentication.
fn basic_authorization(user: &str, password: &str) -> String {
    let credentials = BASE64_STANDARD.encode(format!("{user}:{password}"));
    format!("Basic {credentials}")
}

/// Wraps each new connection in an [`AbsoluteFormTransport`].
#[derive(Debug)]
struct AbsoluteFormConnector {
    /// The scheme, host and port of the server.
    origin: String,
}

impl<Inner: Transport> Connector<Inner> for AbsoluteFormConnector {
    type Out = AbsoluteFormTransport<Inner>;

    fn connect(
        &self,
        _: &ConnectionDetails<'_>,
        connection: Option<Inner>,
    ) -> Result<Option<Self::Out>, Error> {
        Ok(connection.map(|inner| AbsoluteFormTransport {
            inner,
            pending_origin: Some(self.origin.clone()),
        }))
    }
}

/// A connection that changes its first line from `POST /path` to `POST http://host/path`.
#[derive(Debug)]
struct AbsoluteFormTransport<Inner> {
    inner: Inner,
    /// The origin to insert, until the request line has been sent.
    pending_origin: Option<String>,
}

impl<Inner: Transport> Transport for AbsoluteFormTransport<Inner> {
    fn buffers(&mut self) -> &mut dyn Buffers {
        self.inner.buffers()
    }

    fn transmit_output(&mut self, mut len: usize, timeout: NextTimeout) -> Result<(), Error> {
        if len > 0
            && let Some(origin) = self.pending_origin.take()
        {
            len = insert_origin(self.inner.buffers().output(), len, &origin).ok_or_else(|| {
                Error::Io(io::Error::other(
                    "the request headers are too long to send through a proxy",
                ))
            })?;
        }
        self.inner.transmit_output(len, timeout)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.inner.await_input(timeout)
    }

    fn is_open(&mut self) -> bool {
        self.inner.is_open()
    }

    fn is_tls(&self) -> bool {
        self.inner.is_tls()
    }
}

/// Inserts `origin` before the path of the request in the first `len` bytes of `buffer`.
///
/// Returns the new length of the request, or `None` if the result does not fit into the buffer.
fn insert_origin(buffer: &mut [u8], len: usize, origin: &str) -> Option<usize> {
    let new_len = len + origin.len();
    let request = buffer.get_mut(..new_len)?;
    let origin_start = request[..len].iter().position(|byte| *byte == b' ')? + 1;
    let origin_end = origin_start + origin.len();
    request.copy_within(origin_start..len, origin_end);
    request[origin_start..origin_end].copy_from_slice(origin.as_bytes());
    Some(new_len)
}
