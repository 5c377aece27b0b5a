//! Finds the values on which op-conductor would exit. A test server does not show all of them, because
//! it gets the gate's own ids, addresses and ports. (op-conductor/conductor/config.go `Config.Check`)

use std::collections::BTreeSet;

use super::names::{REQUIRED_FLAGS, is_port, is_reserved, value_type};
use super::parse::{FileError, Server, Setting};
use super::precedence::boolean;
use super::values::{has_type, parse_number};
use super::{Settings, is_empty_variable};

/// The maximum number of different names of settings. Each can cost the start of a container.
const MAX_NAME_COUNT: usize = 1000;

/// The addresses with which a listener takes its port on all interfaces.
const WILDCARD_ADDRESSES: [&str; 3] = ["", "0.0.0.0", "::"];

/// The flags of a port on which op-conductor can listen.
struct Listener {
    port_flag: &'static str,
    default_port: u64,
    address_flag: Option<&'static str>,
    /// The switch or the URL without which the port is not opened.
    enabling_flag: Option<&'static str>,
}

const LISTENERS: [Listener; 5] = [
    Listener {
        port_flag: "consensus.port",
        default_port: 50050,
        address_flag: Some("consensus.addr"),
        enabling_flag: None,
    },
    Listener {
        port_flag: "rpc.port",
        default_port: 8545,
        address_flag: Some("rpc.addr"),
        enabling_flag: None,
    },
    Listener {
        port_flag: "metrics.port",
        default_port: 7300,
        address_flag: Some("metrics.addr"),
        enabling_flag: Some("metrics.enabled"),
    },
    Listener {
        port_flag: "pprof.port",
        default_port: 6060,
        address_flag: Some("pprof.addr"),
        enabling_flag: Some("pprof.enabled"),
    },
    Listener {
        port_flag: "websocket.server-port",
        default_port: 8546,
        address_flag: None,
        enabling_flag: Some("rollupboost.ws-url"),
    },
];

/// A port that a server is known to open.
struct Socket<'a> {
    flag: &'static str,
    port: u64,
    /// The address, if the file determines it.
    address: Option<&'a str>,
    /// The setting of the port, unless it is the default.
    setting: Option<&'a Setting>,
}

impl Socket<'_> {
    fn conflicts_with(&self, other: &Socket<'_>) -> bool {
        let mut addresses = self.address.iter().chain(&other.address);
        let has_wildcard = addresses.any(|address| WILDCARD_ADDRESSES.contains(address));
        let has_same_address = self.address.is_some() && self.address == other.address;
        self.port == other.port && self.port != 0 && (has_wildcard || has_same_address)
    }
}

impl Settings {
    /// Fails if op-conductor would exit on a value of the file.
    pub(super) fn validate(&self) -> Result<(), FileError> {
        self.check_types()?;
        for server in &self.servers {
            check_required_values(server)?;
            self.check_ports(server)?;
        }
        Ok(())
    }

    /// Fails if op-conductor cannot parse a value. It also parses the values that others override.
    fn check_types(&self) -> Result<(), FileError> {
        let mut names = BTreeSet::new();
        for setting in self.all_settings() {
            let Setting { name, value, line } = setting;
            let line = *line;
            names.insert(name);
            if names.len() > MAX_NAME_COUNT {
                return Err(FileError::TooLong { line });
            }
            if let (Some(value), Some(value_type)) = (value.literal(), value_type(name))
                && !is_empty_variable(setting)
                && !has_type(value, value_type)
            {
                let name = name.clone();
                if is_port(&name) && value.starts_with("tcp://") {
                    return Err(FileError::ServiceLink { line, name });
                }
                return Err(FileError::InvalidValue { line, name });
            }
        }
        Ok(())
    }

    /// Fails if `server` cannot open one of its ports.
    fn check_ports(&self, server: &Server) -> Result<(), FileError> {
        let mut sockets: Vec<Socket<'_>> = Vec::new();
        for listener in &LISTENERS {
            let Some(socket) = self.find_socket(server, listener) else {
                continue;
            };
            if let Some(Setting { name, line, .. }) = socket.setting
                && socket.port > u16::MAX.into()
            {
                let name = name.clone();
                return Err(FileError::PortRange { line: *line, name });
            }
            if let Some(other) = sockets.iter().find(|other| other.conflicts_with(&socket)) {
                let setting = socket.setting.or(other.setting);
                return Err(FileError::PortConflict {
                    line: setting.map_or(server.line, |setting| setting.line),
                    first: other.flag,
                    second: socket.flag,
                    port: socket.port,
                });
            }
            sockets.push(socket);
        }
        Ok(())
    }

    /// Returns the port of `listener`, if the file shows that `server` opens it.
    fn find_socket<'a>(&self, server: &'a Server, listener: &Listener) -> Option<Socket<'a>> {
        let flags = [
            Some(listener.port_flag),
            listener.address_flag,
            listener.enabling_flag,
        ];
        if flags
            .iter()
            .flatten()
            .any(|flag| self.find_verbatim(flag).is_some())
        {
            return None;
        }
        if let Some(flag) = listener.enabling_flag {
            let setting = server.find(flag)?;
            if setting.value.literal()?.is_empty() || boolean(setting) == Some(false) {
                return None;
            }
        }
        let setting = server.find(listener.port_flag);
        let setting = setting.filter(|setting| !is_empty_variable(setting));
        let port = match setting {
            Some(setting) => parse_number(setting.value.literal()?)?,
            None if server.has_omissions => return None,
            None => listener.default_port,
        };
        let address = match listener.address_flag.and_then(|flag| server.find(flag)) {
            Some(setting) => setting.value.literal(),
            None if server.has_omissions => None,
            None => Some(""),
        };
        Some(Socket {
            flag: listener.port_flag,
            port,
            address,
            setting,
        })
    }
}

/// Fails if `server` has an empty value for a required flag that the gate replaces.
fn check_required_values(server: &Server) -> Result<(), FileError> {
    for flag in REQUIRED_FLAGS {
        if let Some(Setting { name, value, line }) = server.find(flag)
            && is_reserved(flag)
            && value.literal() == Some("")
        {
            let name = name.clone();
            return Err(FileError::EmptyValue { line: *line, name });
        }
    }
    Ok(())
}
