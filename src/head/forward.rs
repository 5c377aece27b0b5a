//! A question to a server of http through a proxy: the proxy is asked like a server, but the first line has the whole URL.
//! (RFC 9112, 3.2.2 absolute-form) CONNECT, which the library uses for all, is for https alone, and many proxies refuse it here.

use std::io;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ureq::config::Config;
use ureq::http::{Uri, header};
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, DefaultConnector, NextTimeout, Transport,
};
use ureq::{Agent, Error, Proxy};

use super::resolver::SystemResolver;

/// A question for `proxy`, as the library is asked it.
pub(super) struct Forwarded {
    pub(super) agent: Agent,
    /// The proxy, with the path that is asked for.
    pub(super) uri: Uri,
    /// Headers that the library would make of the URLs of the server and of the proxy.
    pub(super) headers: Vec<(header::HeaderName, String)>,
}

impl Forwarded {
    pub(super) fn new(uri: &Uri, proxy: &Proxy, config: Config) -> Result<Forwarded, Error> {
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        let (userinfo, host) = authority
            .rsplit_once('@')
            .map_or((None, authority), |(info, host)| (Some(info), host));
        let mut headers = vec![(header::HOST, host.to_owned())];
        headers.extend(userinfo.map(|userinfo| (header::AUTHORIZATION, basic(userinfo))));
        if proxy.username().is_some() || proxy.password().is_some() {
            let [name, password] =
                [proxy.username(), proxy.password()].map(Option::unwrap_or_default);
            headers.push((
                header::PROXY_AUTHORIZATION,
                basic(&format!("{name}:{password}")),
            ));
        }
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let scheme = proxy.uri().scheme_str().unwrap_or("http");
        let asked = format!("{scheme}://{}:{}{path}", proxy.host(), proxy.port());
        let connector = DefaultConnector::new().chain(WholeUrl {
            origin: format!("http://{host}"),
        });
        Ok(Forwarded {
            agent: Agent::with_parts(config, connector, SystemResolver),
            uri: asked.parse().map_err(|_| Error::InvalidProxyUrl)?,
            headers,
        })
    }
}

/// A name and a password, with the colon that a name alone lacks.
fn basic(userinfo: &str) -> String {
    let colon = if userinfo.contains(':') { "" } else { ":" };
    format!(
        "Basic {}",
        BASE64_STANDARD.encode(format!("{userinfo}{colon}"))
    )
}

/// Writes the scheme and the host in front of the path.
#[derive(Debug)]
struct WholeUrl {
    origin: String,
}

#[derive(Debug)]
struct Rewriting<In> {
    connection: In,
    /// Until the first line is sent.
    origin: Option<String>,
}

impl<In: Transport> Connector<In> for WholeUrl {
    type Out = Rewriting<In>;

    fn connect(
        &self,
        _: &ConnectionDetails<'_>,
        connection: Option<In>,
    ) -> Result<Option<Rewriting<In>>, Error> {
        Ok(connection.map(|connection| Rewriting {
            connection,
            origin: Some(self.origin.clone()),
        }))
    }
}

impl<In: Transport> Transport for Rewriting<In> {
    fn buffers(&mut self) -> &mut dyn Buffers {
        self.connection.buffers()
    }

    fn transmit_output(&mut self, len: usize, timeout: NextTimeout) -> Result<(), Error> {
        let Some(origin) = self.origin.take_if(|_| len > 0) else {
            return self.connection.transmit_output(len, timeout);
        };
        // `POST /path HTTP/1.1`
        let output = self.connection.buffers().output();
        let path = output
            .iter()
            .take(len)
            .position(|byte| *byte == b' ')
            .map(|space| space + 1);
        let end = len + origin.len();
        let Some(path) = path.filter(|_| end <= output.len()) else {
            return Err(Error::Io(io::Error::other(
                "the request headers are too long to send through a proxy",
            )));
        };
        output.copy_within(path..len, path + origin.len());
        output[path..path + origin.len()].copy_from_slice(origin.as_bytes());
        self.connection.transmit_output(end, timeout)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.connection.await_input(timeout)
    }

    fn is_open(&mut self) -> bool {
        self.connection.is_open()
    }

    fn is_tls(&self) -> bool {
        self.connection.is_tls()
    }
}
