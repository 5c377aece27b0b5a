//! The flags that op-conductor's `--help` describes, and their changes between two releases.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

/// The default value of each flag, if it has one, by the flag's name with its dashes.
pub(crate) type FlagDefaults = BTreeMap<String, Option<String>>;

/// The flag that each environment variable sets, without its dashes.
pub(crate) type FlagVariables = BTreeMap<String, String>;

/// Parses the flags' defaults in the output of `--help`.
pub(crate) fn parse_flag_defaults(help: &[String]) -> FlagDefaults {
    let mut defaults = FlagDefaults::new();
    for line in flag_lines(help) {
        for name in flag_names(line) {
            defaults.insert(name.to_owned(), parse_default(line));
        }
    }
    defaults
}

/// Parses the flags' environment variables in the output of `--help`.
pub(crate) fn parse_flag_variables(help: &[String]) -> FlagVariables {
    let mut variables = FlagVariables::new();
    for line in flag_lines(help) {
        let Some(flag) = flag_names(line).next() else {
            continue;
        };
        for word in line.split([' ', ',', '(', ')', '[', ']']) {
            if let Some(variable) = word.strip_prefix('$') {
                variables.insert(variable.to_owned(), flag.trim_start_matches('-').to_owned());
            }
        }
    }
    variables
}

/// Returns the first line of each flag.
///
/// That line starts with the flag's names, and ends with its default and its environment variables.
/// Depending on the template, the description is between them or on further lines with a deeper
/// indentation. (urfave/cli v2 flag.go stringifyFlag; go-ethereum internal/flags FlagString)
fn flag_lines(help: &[String]) -> impl Iterator<Item = &String> {
    let lines = help
        .iter()
        .filter(|line| line.trim_start().starts_with("--"));
    let flag_indentation = lines.clone().map(|line| indentation(line)).min();
    lines.filter(move |line| Some(indentation(line)) == flag_indentation)
}

/// Returns the long names in a flag's first line, with their dashes.
fn flag_names(line: &str) -> impl Iterator<Item = &str> {
    let names = line.trim_start().split("  ").next().unwrap_or_default();
    names
        .split([' ', ','])
        .filter(|name| name.starts_with("--"))
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

/// Returns the value in a flag's `(default: VALUE)`. The value may contain parentheses.
fn parse_default(line: &str) -> Option<String> {
    let (_, rest) = line.rsplit_once("(default: ")?;
    let variables_start = rest.find(" ($").or_else(|| rest.find(" [$"));
    let (value, _) = rest[..variables_start.unwrap_or(rest.len())].rsplit_once(')')?;
    Some(value.to_owned())
}

/// The differences between the flags of the old and the new release of an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub(crate) struct FlagChanges {
    pub(crate) added: Vec<String>,
    /// The flags that the new release accepts, although only the old one lists them.
    pub(crate) hidden: Vec<String>,
    pub(crate) removed: Vec<String>,
    pub(super) changed_defaults: Vec<ChangedDefault>,
    removed_variables: Vec<String>,
}

/// A flag that both releases have, but with different defaults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct ChangedDefault {
    pub flag: String,
    pub from: Option<String>,
    pub to: Option<String>,
}

impl FlagChanges {
    pub(crate) fn between(old: &FlagDefaults, new: &FlagDefaults) -> FlagChanges {
        let mut changes = FlagChanges::default();
        for (flag, new_default) in new {
            match old.get(flag) {
                None => changes.added.push(flag.clone()),
                Some(old_default) if old_default == new_default => {}
                Some(old_default) => changes.changed_defaults.push(ChangedDefault {
                    flag: flag.clone(),
                    from: old_default.clone(),
                    to: new_default.clone(),
                }),
            }
        }
        changes.removed = old
            .keys()
            .filter(|flag| !new.contains_key(*flag))
            .cloned()
            .collect();
        changes
    }

    /// Keeps the flags that the new release only hides from counting as removed.
    pub(crate) fn without_hidden(mut self, hidden_flags: &BTreeSet<String>) -> FlagChanges {
        let hidden = self.removed.extract_if(.., |flag| {
            hidden_flags.contains(flag.trim_start_matches('-'))
        });
        self.hidden = hidden.collect();
        self
    }

    /// Adds the environment variables that only the old release reads.
    pub(crate) fn with_variables(self, old: &FlagVariables, new: &FlagVariables) -> FlagChanges {
        let removed = old.keys().filter(|name| !new.contains_key(*name));
        FlagChanges {
            removed_variables: removed.cloned().collect(),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(help: &str) -> FlagDefaults {
        let lines: Vec<String> = help.lines().map(str::to_owned).collect();
        parse_flag_defaults(&lines)
    }

    const OLD_HELP: &str = r#"GLOBAL OPTIONS:
   --port value   Port, see --addr (default: 1) [$PORT]
   --name value   Name (default: "a (b)") [$NAME]
   --old value    A flag that is renamed
   --gone         A flag that is removed (default: false)
   --url value    URL
"#;

    const NEW_HELP: &str = r#"GLOBAL OPTIONS:
    --port value     (default: 2)      ($PORT)
          Port. Mind that
          --other is not a flag (default: 3)
    --name value (default: "a (b)")    ($NAME)
    --new value, --old value           ($NEW, $OLD)
    --url value      (default: "x")
"#;

    #[test]
    fn changes_are_found_across_both_help_templates() {
        let changes = FlagChanges::between(&parse(OLD_HELP), &parse(NEW_HELP));
        assert_eq!(changes.added, ["--new"]);
        assert_eq!(changes.removed, ["--gone"]);
        assert_eq!(
            serde_json::json!(changes.changed_defaults),
            serde_json::json!([
                {"flag": "--port", "from": "1", "to": "2"},
                {"flag": "--url", "from": null, "to": "\"x\""},
            ])
        );
    }

    #[test]
    fn renamed_variable_is_a_change_although_its_flag_stays() {
        let variables = |help: &str| {
            let lines: Vec<String> = help.lines().map(str::to_owned).collect();
            parse_flag_variables(&lines)
        };
        let new = variables(&NEW_HELP.replace("$NAME", "$TITLE"));
        assert_eq!(new["OLD"], "new");
        assert_eq!(
            FlagChanges::default()
                .with_variables(&variables(OLD_HELP), &new)
                .removed_variables,
            ["NAME"]
        );
    }

    #[test]
    fn release_has_no_changes_against_itself() {
        let flags = parse(NEW_HELP);
        assert_eq!(FlagChanges::between(&flags, &flags), FlagChanges::default());
    }
}
