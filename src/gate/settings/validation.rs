//! Finds the values on which op-conductor would exit, among those that it never sees because the gate
//! replaces or overrides them. The release itself judges all others.
//! (op-conductor/conductor/config.go `Config.Check`)

use std::collections::BTreeSet;

use super::names::{find_flag, is_port};
use super::parse::{FileError, Server, Setting};
use super::precedence::boolean;
use super::values::{has_type, parse_number};
use super::{Settings, is_empty_variable};
use crate::payload::Flag;

/// The maximum number of different names of settings. Each can cost the start of a container.
const MAX_NAME_COUNT: usize = 1000;

/// The addresses with which a listener takes its port on all interfaces.
pub(super) const WILDCARD_ADDRESSES: [&str; 3] = ["", "0.0.0.0", "::"];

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

    /// Fails if op-conductor cannot parse a value that the test servers do not get. In the deployment,
    /// it also parses the values that others override.
    fn check_types(&self) -> Result<(), FileError> {
        let mut names = BTreeSet::new();
        for setting in self.all_settings() {
            let Setting { name, value, line } = setting;
            let line = *line;
            names.insert(name);
            if names.len() > MAX_NAME_COUNT {
                return Err(FileError::TooLong { line });
            }
            if let (Some(value), Some(flag)) = (value.literal(), find_flag(name))
                && !is_empty_variable(setting)
                && !has_type(value, flag.value_type)
                && !self.is_judged_by_release(setting)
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

    /// Returns whether the test servers get `setting` as it is. Each server may have its own ports, so
    /// those are always checked here.
    fn is_judged_by_release(&self, setting: &Setting) -> bool {
        let is_chosen = self.find_option(&setting.name).is_some_and(|option| {
            option.chosen.name == setting.name && option.chosen.value == setting.value
        });
        is_chosen && !is_port(&setting.name) && self.value_to_apply(setting).is_ok()
    }

    /// Fails if `server` cannot open one of its ports.
    fn check_ports(&self, server: &Server) -> Result<(), FileError> {
        let mut sockets: Vec<Socket<'_>> = Vec::new();
        for flag in Flag::all() {
            let Some(socket) = self.find_socket(server, flag) else {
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

    /// Returns the port that `port_flag` sets, if the file shows that `server` opens it.
    fn find_socket<'a>(&self, server: &'a Server, port_flag: &Flag) -> Option<Socket<'a>> {
        let listener = port_flag.listener?;
        let flags = [
            Some(port_flag.name),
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
        let setting = server.find(port_flag.name);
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
            flag: port_flag.name,
            port,
            address,
            setting,
        })
    }
}

/// Fails if `server` has an empty value for a required flag that the gate replaces.
fn check_required_values(server: &Server) -> Result<(), FileError> {
    for flag in Flag::all() {
        if flag.is_always_required()
            && flag.is_set_by_gate()
            && let Some(Setting { name, value, line }) = server.find(flag.name)
            && value.literal() == Some("")
        {
            let name = name.clone();
            return Err(FileError::EmptyValue { line: *line, name });
        }
    }
    Ok(())
}
