//! The setting that names the config.toml of one cluster for `status`, `member` and `replay`.
//!
//! It is not a general name of `--members`, for two reasons. In `generate` and `recover plan`, that
//! flag sets the membership. And a general variable would override a command's own config key.

use super::{Environment, given_args, overrides, split_setting};
use crate::cli::args::argv::Argv;

pub(super) const CLUSTER_ENV_VAR: &str = "OP_CONDUCTOR_INIT_CLUSTER";
const NETWORK_ENV_VAR: &str = "OP_CONDUCTOR_INIT_CLUSTER_NETWORK";
/// The variable that is easily taken for [`CLUSTER_ENV_VAR`].
const MEMBERS_ENV_VAR: &str = "OP_CONDUCTOR_INIT_MEMBERS";
/// The config keys that correspond to the two variables.
pub(super) const CLUSTER_KEYS: [&str; 2] = ["cluster", "cluster-network"];

impl Environment {
    /// Adds `--members` and `--network` of the default cluster, unless `argv` names something else
    /// to work on. All other settings must have been applied. Returns a note that names the file.
    pub(super) fn apply_default_cluster(&self, argv: &mut Argv<'_>) -> Option<String> {
        let file = self.get(CLUSTER_ENV_VAR)?;
        if !lacks_cluster(argv) {
            return None;
        }
        self.add_if_missing(argv, "--members", CLUSTER_ENV_VAR);
        self.add_if_missing(argv, "--network", NETWORK_ENV_VAR);
        argv.uses_default_cluster = true;

        // Metrics name their cluster in a label, and cron would mail a note after every run.
        if argv.values_of("--format").contains(&"prometheus".into()) {
            return None;
        }
        Some(format!(
            "note: using the cluster in {}, from {}",
            file.value.display(),
            file.origin
        ))
    }

    /// Returns a note if `argv` still names no cluster, and the setting for the members of
    /// `generate` may have been meant to name it.
    pub(super) fn ignored_members_note(&self, argv: &Argv<'_>) -> Option<String> {
        let setting = self.get(MEMBERS_ENV_VAR)?;
        if !lacks_cluster(argv) {
            return None;
        }
        Some(format!(
            "note: {} is ignored, because it applies only to `generate`. To name the cluster, set \
             {CLUSTER_ENV_VAR}",
            setting.origin
        ))
    }

    /// Gives `flag` the value of the setting `env_var`, unless it has one.
    fn add_if_missing(&self, argv: &mut Argv<'_>, flag: &str, env_var: &str) {
        if let Some(arg) = argv.flag(flag)
            && let Some(setting) = self.get(env_var)
            && !argv.has(arg)
        {
            for value in split_setting(arg, setting) {
                argv.add(arg, value, Some(setting.origin.clone()));
            }
        }
    }
}

/// Returns whether the command works on a running cluster, and has no argument that names one.
fn lacks_cluster(argv: &Argv<'_>) -> bool {
    let needs_cluster = matches!(argv.subcommand_name(), Some("status" | "member" | "replay"));
    let Some(members) = argv.flag("--members") else {
        return false;
    };
    let mut given_args = given_args(argv).into_iter();
    needs_cluster && !given_args.any(|given| overrides(argv.invoked_command(), given, members))
}
