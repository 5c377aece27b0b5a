//! Finds the flags that op-conductor accepts although its `--help` does not list them.
//!
//! Upstream hides a flag for some time before removing it. (op-conductor/flags/deprecated.go)

use std::collections::BTreeSet;

use futures_util::future::{try_join, try_join_all};

use crate::gate::Error;
use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::cluster::trial_run::{TrialRun, run_help};
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::settings::{Settings, variable_for_flag};

/// The name of a flag that no release has.
const UNDEFINED_FLAG: &str = "op-conductor-init.undefined";
/// The number of containers that try a flag at the same time.
const MAX_CONCURRENT_PROBES: usize = 4;

/// Whether a program accepts a flag that its help does not list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Support {
    Hidden,
    Undefined,
}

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
        let unlisted = Vec::from_iter(candidates.difference(&listed).map(String::as_str));
        probe_flags(program, &unlisted, network).await?;
        candidates.extend(listed);
    }
    Ok(())
}

/// Records in `program` which of the unlisted `flags` it accepts.
async fn probe_flags(
    program: &mut ConductorImage,
    flags: &[&str],
    network: &Network,
) -> Result<(), Error> {
    if flags.is_empty() {
        return Ok(());
    }
    let (control, mut run) = try_join(
        probe_flag(&program.image, UNDEFINED_FLAG, network),
        run_with_flags(&program.image, flags, network),
    )
    .await?;
    // If a wrapper script prints the help whatever the other arguments are, only the help is known.
    if control != Support::Undefined {
        return Ok(());
    }

    // op-conductor exits at the first flag that it lacks, so the others are tried again without it.
    let mut flags = flags.to_vec();
    while run.has_failed()
        && let Some(index) = flags
            .iter()
            .position(|flag| names_undefined_flag(&run, flag))
    {
        record_flag(program, flags.remove(index), Support::Undefined);
        run = run_with_flags(&program.image, &flags, network).await?;
    }
    if !run.has_failed() {
        for flag in flags {
            record_flag(program, flag, Support::Hidden);
        }
        return Ok(());
    }

    // The failure has another cause, such as a flag that rejects its value.
    for batch in flags.chunks(MAX_CONCURRENT_PROBES) {
        let probes = batch
            .iter()
            .map(|flag| probe_flag(&program.image, flag, network));
        let results = try_join_all(probes).await?;
        for (flag, support) in batch.iter().zip(results) {
            record_flag(program, flag, support);
        }
    }
    Ok(())
}

fn record_flag(program: &mut ConductorImage, flag: &str, support: Support) {
    if support == Support::Undefined {
        // The description of another flag may still mention this one.
        program.flags.remove(flag);
        return;
    }
    program.flags.insert(flag.to_owned());
    program.hidden_flags.insert(flag.to_owned());
    // The help does not name the variable of a hidden flag, so the usual one is assumed.
    program
        .variables
        .insert(variable_for_flag(flag), flag.to_owned());
}

/// Returns whether a `run` has printed Go's error for the undefined `flag`. (Go flag.go parseOne)
fn names_undefined_flag(run: &TrialRun, flag: &str) -> bool {
    let error = format!("flag provided but not defined: -{flag}");
    run.lines.iter().any(|line| line.ends_with(&error))
}

/// Tries `flag` alone on the program in `image`.
async fn probe_flag(image: &Image, flag: &str, network: &Network) -> Result<Support, Error> {
    let run = run_with_flags(image, &[flag], network).await?;
    // A flag that rejects the value is defined too. (Go flag.go parseOne)
    let value_error = format!("invalid value \"0\" for flag -{flag}:");
    if run.has_failed() && !run.lines.iter().any(|line| line.contains(&value_error)) {
        return Ok(Support::Undefined);
    }
    Ok(Support::Hidden)
}

/// Requests the help with each of `flags` set to zero, which is a valid string, number, duration and
/// boolean.
///
/// op-conductor parses all flags before it prints the help, and exits on one that it does not
/// define. (urfave/cli v2 command.go Run)
async fn run_with_flags(
    image: &Image,
    flags: &[&str],
    network: &Network,
) -> Result<TrialRun, Error> {
    let arguments = flags.iter().map(|flag| format!("--{flag}=0")).collect();
    run_help(image, arguments, network).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_only_the_whole_flag() {
        // The line comes from v0.9.9.
        let line = "Incorrect Usage: flag provided but not defined: -override.interop";
        let run = TrialRun {
            lines: vec![line.to_owned()],
            uid: 0,
            exit_code: Some(1),
        };
        assert!(names_undefined_flag(&run, "override.interop"));
        for flag in ["override", "interop", "network"] {
            assert!(!names_undefined_flag(&run, flag), "{flag}");
        }
    }
}
