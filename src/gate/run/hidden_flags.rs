//! Finds the flags that op-conductor accepts although its `--help` does not list them.
//!
//! Upstream hides a flag for some time before removing it. (op-conductor/flags/deprecated.go)

use std::collections::BTreeSet;

use futures_util::future::try_join_all;

use crate::gate::Error;
use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::cluster::trial_run::run_help;
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::settings::{Settings, variable_for_flag};

/// The name of a flag that no release has.
const UNDEFINED_FLAG: &str = "op-conductor-init.undefined";
/// The number of containers that try a flag at the same time.
const MAX_CONCURRENT_PROBES: usize = 4;

/// Corrects the supported flags of each program by trying the flags that its help lacks.
///
/// `settings` has those of each program. The candidates are the flags of the gate, of the user, and of the old release of an upgrade.
pub(super) async fn probe_unlisted_flags(
    programs: &mut [ConductorImage],
    settings: &[&Settings],
    network: &Network,
) -> Result<(), Error> {
    let mut candidates = BTreeSet::new();
    for (program, settings) in programs.iter_mut().zip(settings) {
        if program.is_raft_only() {
            continue;
        }
        candidates.extend(settings.flag_names(&program.variables));
        let listed = program.listed_flags();
        let unlisted: Vec<&String> = candidates.difference(&listed).collect();
        probe_flags(program, &unlisted, network).await?;
        candidates.extend(listed);
    }
    Ok(())
}

/// Records in `program` which of the unlisted `flags` it accepts.
async fn probe_flags(
    program: &mut ConductorImage,
    flags: &[&String],
    network: &Network,
) -> Result<(), Error> {
    // If a wrapper script prints the help whatever the other arguments are, only the help is known.
    if flags.is_empty() || accepts_flag(&program.image, UNDEFINED_FLAG, network).await? {
        return Ok(());
    }
    for batch in flags.chunks(MAX_CONCURRENT_PROBES) {
        let probes = batch
            .iter()
            .map(|flag| accepts_flag(&program.image, flag, network));
        let results = try_join_all(probes).await?;
        for (&flag, is_accepted) in batch.iter().zip(results) {
            if is_accepted {
                program.flags.insert(flag.clone());
                program.hidden_flags.insert(flag.clone());
                // The help does not name the variable of a hidden flag, so the usual one is assumed.
                program
                    .variables
                    .insert(variable_for_flag(flag), flag.clone());
            } else {
                // The description of another flag may still mention this one.
                program.flags.remove(flag);
            }
        }
    }
    Ok(())
}

/// Returns whether the program in `image` defines `flag`.
///
/// op-conductor parses all flags before it prints the help, and exits on one that it does not
/// define. (urfave/cli v2 command.go Run)
async fn accepts_flag(image: &Image, flag: &str, network: &Network) -> Result<bool, Error> {
    // Zero is a valid string, number, duration and boolean. A flag of another type rejects the
    // value, which also shows that it is defined. (Go flag.go parseOne)
    let run = run_help(image, vec![format!("--{flag}=0")], network).await?;
    let value_error = format!("invalid value \"0\" for flag -{flag}:");
    Ok(!run.has_failed() || run.lines.iter().any(|line| line.contains(&value_error)))
}
