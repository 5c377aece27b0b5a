//! Decides which changes of flags, defaults and environment variables affect a deployment.

use super::change::{Change, ChangeKind, ChangeStatus};
use crate::gate::conductor_help::{ChangedDefault, FlagChanges, FlagVariables};
use crate::gate::settings::Settings;

/// Returns the changes that can break a deployment. `old` and `new` are the variables of the two
/// releases. Without a settings file, the deployment may set anything.
pub(in crate::gate) fn compare_flags(
    help: &FlagChanges,
    old: &FlagVariables,
    new: &FlagVariables,
    settings: &Settings,
) -> Vec<Change> {
    let mut changes = Vec::new();
    for flag in &help.removed {
        // A renamed flag can keep its variable, which then still works.
        let is_set = settings.contains(flag)
            || variables_of(flag, old)
                .any(|name| !new.contains_key(name) && settings.contains(name));
        let description = format!("the new release has no flag {flag}, and exits if it is passed");
        let change = Change::new(ChangeKind::Flag, flag, description);
        changes.push(change.with_status(status(is_set || !settings.has_file)));
    }

    for (name, old_flag) in old {
        let description = match new.get(name) {
            // The removal of a flag includes its variable.
            None if help.removed.contains(&format!("--{old_flag}")) => continue,
            None => format!("the new release does not read {name}"),
            // Unless the old flag still has an entry of its own, it has only been renamed.
            Some(flag) if flag == old_flag || !new.values().any(|other| other == old_flag) => {
                continue;
            }
            Some(flag) => format!("{name} now sets --{flag} instead of --{old_flag}"),
        };
        let change = Change::new(ChangeKind::Variable, name, description);
        changes.push(change.with_status(status(settings.contains(name) || !settings.has_file)));
    }

    for ChangedDefault { flag, from, to } in &help.changed_defaults {
        let is_set =
            settings.contains(flag) || variables_of(flag, new).any(|name| settings.contains(name));
        let description = format!(
            "the default of {flag} has changed from {} to {}",
            from.as_deref().unwrap_or("none"),
            to.as_deref().unwrap_or("none")
        );
        let change = Change::new(ChangeKind::Default, flag, description);
        changes.push(change.with_status(status(!is_set)));
    }
    changes
}

/// Returns the names of the variables that set `flag`, which is given with its dashes.
fn variables_of<'a>(
    flag: &'a str,
    variables: &'a FlagVariables,
) -> impl Iterator<Item = &'a String> {
    variables
        .iter()
        .filter(move |(_, target)| flag.strip_prefix("--") == Some(target))
        .map(|(name, _)| name)
}

fn status(affects_deployment: bool) -> ChangeStatus {
    if affects_deployment {
        ChangeStatus::Warning
    } else {
        ChangeStatus::Unaffected
    }
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;
    use crate::gate::conductor_help::{parse_flag_defaults, parse_flag_variables};
    use crate::gate::interface::change::summarize;

    const OLD_HELP: &str = "\
--raft.gone value  ($OP_CONDUCTOR_GONE)
--raft.renamed value  ($OP_CONDUCTOR_RENAMED)
--raft.aliased value  ($OP_CONDUCTOR_ALIASED)
--raft.port value  (default: 1) ($OP_CONDUCTOR_PORT)
--raft.first value  ($OP_CONDUCTOR_FIRST)
--raft.second value  ($OP_CONDUCTOR_SECOND)";

    const NEW_HELP: &str = "\
--raft.new-name value  ($OP_CONDUCTOR_RENAMED)
--raft.new-alias value, --raft.aliased value  ($OP_CONDUCTOR_ALIASED)
--raft.port value  (default: 2) ($OP_CONDUCTOR_PORT)
--raft.first value  ($OP_CONDUCTOR_SECOND)
--raft.second value  ($OP_CONDUCTOR_OTHER)";

    fn compare(settings: &str) -> String {
        let [old, new] =
            [OLD_HELP, NEW_HELP].map(|help| Vec::from_iter(help.lines().map(str::to_owned)));
        let help = FlagChanges::between(&parse_flag_defaults(&old), &parse_flag_defaults(&new));
        summarize(&compare_flags(
            &help,
            &parse_flag_variables(&old),
            &parse_flag_variables(&new),
            &Settings::new(None, settings, Vec::new()).unwrap(),
        ))
    }

    #[test]
    fn without_settings_every_change_is_a_warning() {
        assert_snapshot!(compare(""), @r"
        flag:raft.gone Warning
        flag:raft.renamed Warning
        env:OP_CONDUCTOR_FIRST Warning
        env:OP_CONDUCTOR_SECOND Warning
        default:raft.port Warning
        ");
    }

    #[test]
    fn settings_decide_which_changes_are_warnings() {
        assert_snapshot!(compare("--raft.renamed=1 --raft.first=1"), @r"
        flag:raft.gone Unaffected
        flag:raft.renamed Warning
        env:OP_CONDUCTOR_FIRST Unaffected
        env:OP_CONDUCTOR_SECOND Unaffected
        default:raft.port Warning
        ");
        let variables =
            ["GONE", "RENAMED", "SECOND", "PORT"].map(|name| format!("OP_CONDUCTOR_{name}=1\n"));
        assert_snapshot!(compare(&variables.concat()), @r"
        flag:raft.gone Warning
        flag:raft.renamed Unaffected
        env:OP_CONDUCTOR_FIRST Unaffected
        env:OP_CONDUCTOR_SECOND Warning
        default:raft.port Unaffected
        ");
    }
}
