//! Gives `false` its meaning for a switch, as in `--force=false`.
//!
//! A false switch cancels the settings of that switch that have a lower precedence, and has no
//! other effect. clap's groups, conflicts and requirements only test whether a flag is present, so
//! clap must never see a false switch.

use std::any::TypeId;
use std::ffi::OsStr;

use clap::Arg;
use clap::builder::{BoolishValueParser, TypedValueParser};

use crate::cli::args::argv::{Argv, Token};
use crate::text::trim_pasted;

/// Returns whether `arg` is a switch that `argv` has, and only with a false value. A switch that
/// also has another value is left for clap to refuse.
pub(super) fn is_false_switch(argv: &Argv<'_>, arg: &Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<bool>()
        && argv.has(arg)
        && argv.tokens_of(arg).all(|token| is_false(argv, token))
}

/// Removes the false switches from `argv`. All settings must have been applied.
pub(super) fn remove_false_switches(argv: &mut Argv<'_>) {
    let false_switches: Vec<&Arg> = argv
        .tokens
        .iter()
        .filter_map(|token| token.arg)
        .filter(|arg| is_false_switch(argv, arg))
        .collect();
    argv.tokens
        .retain(|token| !token.arg.is_some_and(|arg| false_switches.contains(&arg)));
}

/// Returns whether clap would parse the value of `token` as `false`, once it has been normalized.
fn is_false(argv: &Argv<'_>, token: &Token<'_>) -> bool {
    let Some(text) = token.text.as_deref().and_then(OsStr::to_str) else {
        return false;
    };
    let value = OsStr::new(trim_pasted(text));
    let parsed = BoolishValueParser::new().parse_ref(argv.root_command(), None, value);
    matches!(parsed, Ok(false))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use clap::Command;

    use super::*;
    use crate::cli::args::env::Environment;
    use crate::cli::args::env::default_cluster::CLUSTER_ENV_VAR;
    use crate::cli::args::env::names::{FlagNames, flag_names};

    /// Where a value comes from, in order of precedence.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    enum Source {
        Flag,
        Variable,
        File,
    }

    const SOURCES: [Source; 3] = [Source::Flag, Source::Variable, Source::File];

    /// The value that one source has for an argument.
    type Input<'a> = (Source, &'a Arg, &'static str);

    /// Returns every command, each preceded by its parents.
    fn command_paths(root: &Command) -> Vec<Vec<&Command>> {
        let mut paths = vec![vec![root]];
        for subcommand in root.get_subcommands() {
            for path in command_paths(subcommand) {
                paths.push([vec![root], path].concat());
            }
        }
        paths
    }

    /// Returns the command line that only invokes the last of `commands`.
    fn invoke<'a>(commands: &[&'a Command]) -> Argv<'a> {
        let names = commands[1..].iter().map(|command| command.get_name());
        Argv::from_strs(commands[0], names)
    }

    /// Returns the arguments that clap gets for these inputs, if a default cluster is set. A flag
    /// that has no variable is set only from the command line.
    fn resolve<'a>(commands: &[&'a Command], inputs: &[Input<'a>]) -> Vec<String> {
        let all_names = flag_names(commands);
        let mut argv = invoke(commands);
        let mut env_vars = vec![(CLUSTER_ENV_VAR.into(), "config.toml".into())];
        let mut keys = Vec::new();
        let mut toml = String::new();
        for &(source, arg, value) in inputs {
            match (source, all_names.iter().find(|names| names.arg == arg)) {
                (Source::Flag, _) => argv.add(arg, value, None),
                (
                    Source::Variable,
                    Some(FlagNames {
                        env_vars: names, ..
                    }),
                ) => {
                    env_vars.push((names[0].clone().into(), value.into()));
                }
                (Source::File, Some(FlagNames { config_keys, .. })) => {
                    toml += &format!("{} = {value}\n", config_keys[0]);
                    keys.push(config_keys[0].clone());
                }
                (_, None) => {}
            }
        }

        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, toml).unwrap();
        let mut environment = Environment::new(env_vars);
        assert!(environment.read_config_file(file.path(), &keys).is_ok());
        environment.apply(&mut argv);
        argv.to_strings()
    }

    /// Asserts that `false` from each source cancels `true` from all lower ones, and that the other
    /// flags of the command get the same values as without the switch.
    fn assert_false_only_cancels_itself<'a>(commands: &[&'a Command], switch: &'a Arg) {
        let is_on = resolve(commands, &[(Source::Flag, switch, "true")]);
        assert!(is_on.contains(&format!("--{}=true", switch.get_long().unwrap())));

        let mut backgrounds: Vec<Vec<Input<'a>>> = vec![Vec::new()];
        for source in SOURCES {
            let argv = invoke(commands);
            let others = argv.declared_args().filter(|arg| *arg != switch);
            backgrounds.push(others.map(|arg| (source, arg, "1")).collect());
        }
        for background in backgrounds {
            let expected = resolve(commands, &background);
            for source in SOURCES {
                let mut inputs = background.clone();
                inputs.push((source, switch, "false"));
                for lower in SOURCES.into_iter().filter(|lower| *lower > source) {
                    inputs.push((lower, switch, "true"));
                }
                let actual = resolve(commands, &inputs);
                assert_eq!(actual, expected, "{} from {source:?}", switch.get_id());
            }
        }
    }

    #[test]
    fn every_false_switch_only_cancels_its_own_lower_settings() {
        let root = crate::cli::command();
        let mut switch_count = 0;
        for commands in command_paths(&root) {
            let argv = invoke(&commands);
            for switch in argv
                .declared_args()
                .filter(|arg| arg.is_require_equals_set())
            {
                assert_false_only_cancels_itself(&commands, switch);
                switch_count += 1;
            }
        }
        assert!(switch_count > 80, "found only {switch_count} switches");
    }

    fn without_false_switches(args: &[&str]) -> Vec<String> {
        let root = crate::cli::command();
        let mut argv = Argv::from_strs(&root, args.iter().copied());
        remove_false_switches(&mut argv);
        argv.to_strings()
    }

    #[test]
    fn every_spelling_of_false_is_removed() {
        for value in [
            "false",
            "False",
            "0",
            "no",
            "n",
            "OFF",
            "\"false\"",
            " false ",
        ] {
            let switch = format!("--in-place={value}");
            assert_eq!(without_false_switches(&["compact", &switch]), ["compact"]);
        }
    }

    #[test]
    fn other_flags_and_invalid_switches_are_left_for_clap() {
        for args in [
            &["generate", "--network=false"][..],
            &["generate", "--force=perhaps"],
            &["generate", "--force", "--force=false"],
        ] {
            assert_eq!(without_false_switches(args), args);
        }
    }
}
