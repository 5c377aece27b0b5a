//! Decides which changes of flags, defaults and environment variables affect a deployment.

use super::change::{Change, ChangeStatus};
use super::name::ChangeKind;
use crate::gate::interface::conductor_help::{ChangedDefault, FlagChanges, FlagVariables};

/// Returns the changes that can break a deployment. `old` and `new` are the variables of the two
/// releases. `is_set_for_every_server` gets a flag and its variables.
///
/// Other deployments may share the release, so a removal is a change even if the settings do not use it.
pub(in crate::gate) fn compare_flags(
    help: &FlagChanges,
    old: &FlagVariables,
    new: &FlagVariables,
    is_set_for_every_server: impl Fn(&[&str]) -> bool,
) -> Vec<Change> {
    let mut changes = Vec::new();
    for flag in &help.removed {
        let description = format!("the new release has no flag {flag}, and exits if it is passed");
        changes.push(Change::new(ChangeKind::Flag, flag, description));
    }

    for (name, old_flag) in old {
        let description = match new.get(name) {
            // The removal of a flag includes its variable.
            None if help.removed.contains(&format!("--{old_flag}")) => continue,
            None => match variables_of(&format!("--{old_flag}"), new).next() {
                Some(other) => format!("the new release reads {other} instead of {name}"),
                None => format!("the new release does not read {name}"),
            },
            // Unless the old flag still has an entry of its own, it has only been renamed.
            Some(flag) if flag == old_flag || !new.values().any(|other| other == old_flag) => {
                continue;
            }
            Some(flag) => format!("{name} now sets --{flag} instead of --{old_flag}"),
        };
        changes.push(Change::new(ChangeKind::Variable, name, description));
    }

    for ChangedDefault { flag, from, to } in &help.changed_defaults {
        let mut names = vec![flag.as_str()];
        names.extend(variables_of(flag, new).map(String::as_str));
        let status = if is_set_for_every_server(&names) {
            ChangeStatus::Unaffected
        } else {
            ChangeStatus::Breaking
        };
        let description = format!(
            "the default of {flag} has changed from {} to {}",
            from.as_deref().unwrap_or("none"),
            to.as_deref().unwrap_or("none")
        );
        let change = Change::new(ChangeKind::Default, flag, description);
        changes.push(change.with_status(status));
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

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;
    use crate::gate::interface::change::summarize;
    use crate::gate::interface::conductor_help::{parse_flag_defaults, parse_flag_variables};
    use crate::gate::settings::{Settings, SettingsInput};

    const OLD_HELP: &str = "\
--raft.gone value  ($OP_CONDUCTOR_GONE)
--raft.renamed value  ($OP_CONDUCTOR_RENAMED)
--raft.aliased value  ($OP_CONDUCTOR_ALIASED)
--raft.port value  (default: 1) ($OP_CONDUCTOR_RAFT_PORT)
--raft.first value  ($OP_CONDUCTOR_FIRST)
--raft.second value  ($OP_CONDUCTOR_SECOND)";

    const NEW_HELP: &str = "\
--raft.new-name value  ($OP_CONDUCTOR_RENAMED)
--raft.new-alias value, --raft.aliased value  ($OP_CONDUCTOR_ALIASED)
--raft.port value  (default: 2) ($OP_CONDUCTOR_RAFT_PORT)
--raft.first value  ($OP_CONDUCTOR_SECOND)
--raft.second value  ($OP_CONDUCTOR_OTHER)";

    fn compare(file: Option<&str>) -> Vec<Change> {
        let [old, new] =
            [OLD_HELP, NEW_HELP].map(|help| Vec::from_iter(help.lines().map(str::to_owned)));
        let help = FlagChanges::between(&parse_flag_defaults(&old), &parse_flag_defaults(&new));
        let accepted = [
            "untested:raft.port",
            "setting:raft.port",
            "untested:required-flags",
        ]
        .map(|name| name.parse().unwrap());
        let input = SettingsInput {
            file,
            accepted: &accepted,
            ..SettingsInput::default()
        };
        let settings = Settings::new(input).unwrap();
        compare_flags(
            &help,
            &parse_flag_variables(&old),
            &parse_flag_variables(&new),
            |names| settings.sets_for_every_server(names),
        )
    }

    #[test]
    fn without_settings_every_change_is_breaking() {
        assert_snapshot!(summarize(&compare(None)), @r"
        flag:raft.gone Breaking
        flag:raft.renamed Breaking
        env:OP_CONDUCTOR_FIRST Breaking
        env:OP_CONDUCTOR_SECOND Breaking
        default:raft.port Breaking
        ");
    }

    #[test]
    fn renamed_variable_is_described_with_its_new_name() {
        let description = &compare(None)[2].description;
        assert!(description.contains("OP_CONDUCTOR_SECOND"), "{description}");
    }

    #[test]
    fn file_that_does_not_mention_a_change_does_not_excuse_it() {
        assert_eq!(compare(Some("--raft.server.id=a")), compare(None));
    }

    #[test]
    fn changed_default_is_excused_only_if_every_server_sets_the_flag() {
        const FLAG: &str = "  a:\n    command: [op-conductor, --raft.port=1]\n";
        const VARIABLE: &str = "  b:\n    image: op-conductor\n    environment: [NAME=1]\n";
        const SILENT: &str = "  c:\n    command: [op-conductor, --raft.server.id=c]\n";
        const NODE: &str = "  d:\n    image: op-node\n";
        for (file, status) in [
            ("NAME=1".to_owned(), "Unaffected"),
            ("NAME=".to_owned(), "Breaking"),
            ("NAME".to_owned(), "Breaking"),
            ("NAME=${PORT:-}".to_owned(), "Breaking"),
            ("NAME=1\nNAME=".to_owned(), "Breaking"),
            ("--raft.port=1\nNAME".to_owned(), "Unaffected"),
            (format!("services:\n{FLAG}{VARIABLE}{NODE}"), "Unaffected"),
            (format!("services:\n{FLAG}{VARIABLE}{SILENT}"), "Breaking"),
        ] {
            let changes = compare(Some(&file.replace("NAME", "OP_CONDUCTOR_RAFT_PORT")));
            let expected = format!("default:raft.port {status}\n");
            assert!(summarize(&changes).ends_with(&expected), "{file}");
        }
    }
}
