//! The required flags that the settings lack, and whether the gate supplies them.
//!
//! The gate replaces the values of most required flags, so a test server would start without the
//! user's. A server that lacks a flag which every release requires is therefore refused. The rollup
//! configuration, which only some releases require, is withheld instead, so that the release judges.
//!
//! The gate supplies all that is missing if the user accepts `untested:required-flags`, or a part of
//! the deployment that may set the flags, such as an `env_file`.

use std::collections::BTreeSet;

use super::Settings;
use super::names::ROLLUP_CONFIG_FLAG;
use super::parse::Server;
use super::validation::WILDCARD_ADDRESSES;
use crate::payload::Flag;

/// The subject of the name that accepts settings without some required flags.
pub(super) const REQUIRED_FLAGS_SUBJECT: &str = "required-flags";

const ADVERTISED_FLAG: &str = "consensus.advertised";

/// Returns whether `server` listens on all addresses without advertising one, on which Raft exits.
/// (hashicorp/raft tcp_transport.go `errNotAdvertisable`)
fn lacks_advertised_address(server: &Server) -> bool {
    let address = server
        .find("consensus.addr")
        .and_then(|setting| setting.value.literal());
    let advertised = server.find(ADVERTISED_FLAG);
    address.is_some_and(|address| WILDCARD_ADDRESSES.contains(&address))
        && advertised.is_none_or(|setting| setting.value.literal() == Some(""))
}

impl Settings {
    /// Returns the flags that some release requires, and that `server` does not get.
    pub(super) fn missing_flags(&self, server: &Server) -> Vec<&'static Flag> {
        let mut missing = Vec::new();
        for flag in Flag::all() {
            let mut names = [flag.name].into_iter().chain(flag.alternative);
            if flag.required_by.is_some() && !names.any(|name| self.sets(server, flag, name)) {
                missing.push(flag);
            }
        }
        if lacks_advertised_address(server) {
            missing.extend(Flag::find(ADVERTISED_FLAG));
        }
        missing
    }

    /// Returns whether `server` gets `name`, which is the required `flag` or its alternative. An empty
    /// value of a flag that every release requires is judged elsewhere.
    fn sets(&self, server: &Server, flag: &Flag, name: &str) -> bool {
        let is_in_file = server.find(name).is_some_and(|setting| {
            flag.is_always_required() || setting.value.literal() != Some("")
        });
        is_in_file || self.find_verbatim(name).is_some()
    }

    fn may_supply_flags_to(&self, server: &Server) -> bool {
        server.has_omissions || self.accepts_missing_flags
    }

    /// Returns whether a server gets no rollup configuration, so that the test servers get none.
    pub(super) fn lacks_rollup_config(&self) -> bool {
        self.configured_servers().any(|server| {
            let mut missing = self.missing_flags(server).into_iter();
            missing.any(|flag| flag.name == ROLLUP_CONFIG_FLAG) && !self.may_supply_flags_to(server)
        })
    }

    /// Returns the sentences that say which required flags only the gate gives to the test servers, and
    /// whether it withholds the user's rollup configuration.
    pub(in crate::gate) fn describe_required_flags(&self) -> Vec<String> {
        let title = self.title();
        let mut notes = Vec::new();
        let mut supplied = BTreeSet::new();
        for server in self.configured_servers() {
            supplied.extend(self.missing_flags(server).iter().map(|flag| flag.name));
        }
        if self.lacks_rollup_config() {
            supplied.remove(ROLLUP_CONFIG_FLAG);
            if self.rollup.is_some() {
                notes.push(format!(
                    "--rollup-config was not used with {title}, because they have neither \
                     --rollup.config nor --network"
                ));
            }
        }
        if !supplied.is_empty() {
            let flags = Vec::from_iter(supplied).join(", --");
            notes.push(format!("gate supplied --{flags}, which {title} do not set"));
        }
        notes
    }
}
