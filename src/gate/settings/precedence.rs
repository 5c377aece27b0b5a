//! Chooses the value to test if a settings file sets an option more than once.
//!
//! Within one server, op-conductor's own rule decides. Between servers, no value replaces another,
//! but all test servers get the same settings, so the gate must choose one.

use std::collections::{BTreeMap, BTreeSet};

use super::names::option_name;
use super::parse::{Server, Setting};
use super::release_settings::BOOTSTRAP;
use super::values::parse_go_boolean;

/// All settings of one option.
#[derive(Debug)]
pub(super) struct OptionSettings {
    /// The setting that the gate tests, if it can.
    pub chosen: Setting,
    /// The setting that takes effect on each server that has one.
    pub effective: Vec<Setting>,
    /// The settings that a later one of the same server replaces.
    pub overridden: Vec<Setting>,
}

impl OptionSettings {
    /// Returns whether the servers get the same values, in the order of the file.
    pub(super) fn has_same_values(&self, other: &OptionSettings) -> bool {
        let mut pairs = self.effective.iter().zip(&other.effective);
        self.effective.len() == other.effective.len()
            && pairs.all(|(first, second)| have_same_value(first, second))
    }
}

/// Returns the settings of each option, in the order of the file.
pub(super) fn group_by_option(servers: &[Server]) -> Vec<OptionSettings> {
    let mut by_option: BTreeMap<String, OptionSettings> = BTreeMap::new();
    for server in servers {
        let mut decided_options = BTreeSet::new();
        for setting in server.settings.iter().rev() {
            let name = option_name(&setting.name);
            let option = by_option.entry(name.clone()).or_insert(OptionSettings {
                chosen: setting.clone(),
                effective: Vec::new(),
                overridden: Vec::new(),
            });
            if !decided_options.insert(name) {
                option.overridden.push(setting.clone());
                continue;
            }
            if rank(setting) > rank(&option.chosen) {
                option.chosen = setting.clone();
            }
            option.effective.push(setting.clone());
        }
    }
    let mut options = Vec::from_iter(by_option.into_values());
    options.sort_by_key(|option| option.chosen.line);
    options
}

/// Returns a key that is greatest for the setting that is best to test. Usually only one server
/// bootstraps, and the check `restart` must test that.
fn rank(setting: &Setting) -> impl Ord {
    (
        setting.value.literal().is_some(),
        enables_bootstrap(setting),
    )
}

fn enables_bootstrap(setting: &Setting) -> bool {
    option_name(&setting.name) == option_name(BOOTSTRAP) && boolean(setting) == Some(true)
}

/// Returns whether two settings have the same text, or the same boolean. `1s` and `1000ms` differ.
pub(super) fn have_same_value(first: &Setting, second: &Setting) -> bool {
    first.value == second.value || (boolean(first).is_some() && boolean(first) == boolean(second))
}

pub(super) fn boolean(setting: &Setting) -> Option<bool> {
    parse_go_boolean(setting.value.literal()?)
}
