//! Chooses the value to test if a settings file sets an option more than once.
//!
//! Within one server, op-conductor's own rule decides. Between servers, no value replaces another,
//! but all test servers get the same settings, so the gate must choose one.

use std::collections::{BTreeMap, BTreeSet};

use super::parse::{ParsedFile, Setting, Value};
use super::release_settings::BOOTSTRAP;
use super::{SERVER_ID_FLAG, canonical_name, is_flag, parse_go_boolean, testable_value};

/// The role of a setting among all those that set the same option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The gate uses this setting, if it can.
    Chosen,
    /// No server uses this setting, or the chosen one has the same value.
    Redundant,
    /// A server may use this setting, whose value differs from that of the setting at `chosen`.
    Different { chosen: usize },
}

/// Returns the number of servers that a file describes. The ids also reveal servers in a form whose
/// containers or commands are not recognized.
pub(super) fn count_servers(file: &ParsedFile) -> usize {
    let mut ids = BTreeSet::new();
    let mut servers_with_id = BTreeSet::new();
    for setting in &file.settings {
        if canonical_name(&setting.name) == canonical_name(SERVER_ID_FLAG)
            && let Value::Literal(id) = &setting.value
            && setting
                .server
                .is_none_or(|server| servers_with_id.insert(server))
        {
            ids.insert(id);
        }
    }
    file.server_count.max(ids.len())
}

/// Returns the role of each of the `settings`.
pub(super) fn assign_roles(settings: &[Setting], server_count: usize) -> Vec<Role> {
    let mut options: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (index, setting) in settings.iter().enumerate() {
        let name = canonical_name(&setting.name);
        options.entry(name).or_default().push(index);
    }

    let mut roles = vec![Role::Redundant; settings.len()];
    for indexes in options.into_values() {
        let used = find_used(settings, indexes, server_count);
        let best = used.iter().copied().max_by_key(|&index| {
            let setting = &settings[index];
            let has_value = testable_value(setting).is_ok();
            (has_value, enables_bootstrap(setting), rank(settings, index))
        });
        let Some(chosen) = best else {
            continue;
        };
        for index in used {
            if !have_same_value(&settings[index], &settings[chosen]) {
                roles[index] = Role::Different { chosen };
            }
        }
        roles[chosen] = Role::Chosen;
    }
    roles
}

/// Returns those of one option's settings that some server may use. They are given as `indexes`.
pub(super) fn find_used(
    settings: &[Setting],
    mut indexes: Vec<usize>,
    server_count: usize,
) -> Vec<usize> {
    indexes.sort_by_key(|&index| rank(settings, index));
    if server_count <= 1 {
        return Vec::from_iter(indexes.pop());
    }

    let mut used = Vec::new();
    let mut decided_servers = BTreeSet::new();
    for index in indexes.into_iter().rev() {
        let is_used = match settings[index].server {
            Some(server) => decided_servers.insert(server),
            None => decided_servers.len() < server_count,
        };
        if is_used {
            used.push(index);
        }
    }
    used
}

/// Returns a key that is greatest for the setting that a server uses. A flag wins over a variable,
/// a server's own setting over a shared one, and otherwise the later one. (urfave/cli v2)
fn rank(settings: &[Setting], index: usize) -> impl Ord {
    let setting = &settings[index];
    (is_flag(setting), setting.server.is_some(), index)
}

fn enables_bootstrap(setting: &Setting) -> bool {
    canonical_name(&setting.name) == canonical_name(BOOTSTRAP) && boolean(setting) == Some(true)
}

/// Returns whether two settings have the same text, or the same boolean. `1s` and `1000ms` differ.
fn have_same_value(first: &Setting, second: &Setting) -> bool {
    first.value == second.value || (boolean(first).is_some() && boolean(first) == boolean(second))
}

fn boolean(setting: &Setting) -> Option<bool> {
    match &setting.value {
        Value::Literal(value) => parse_go_boolean(value),
        Value::External => None,
    }
}
