//! `verify` on what runs: an answer of at most 15 lines for each cluster that has an op-conductor
//! on this machine.

mod ci_reports;
mod json;
mod steps;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::UdpSocket;
use std::thread;

pub(crate) use ci_reports::{print_for_github, write_reports};
pub(crate) use json::json;
use steps::{run, step};
use text::{page, said};

use crate::cli::failure::Verdict;
use crate::cli::render::actions::{ActionId, RenderedStep};
use crate::cli::render::text::shell_quote_path;
use crate::host::ConductorProcess;
use crate::host::threads::map_concurrently;
use crate::status::{Limits, Live, Local, ProbeError, RpcAddress};
use crate::text::one_line;

/// What is said of a cluster.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The server's directory here, or its process.
    name: String,
    pub(crate) text: String,
    pub(crate) verdict: Verdict,
    step: Option<RenderedStep>,
    /// None where nobody was asked.
    pub(crate) live: Option<Live>,
}

/// The answers for these op-conductors of a machine, the worst first. `own` is the network of this
/// process.
pub(crate) fn here(
    conductors: &[ConductorProcess],
    own: Option<u64>,
    limits: Limits,
) -> Vec<Answer> {
    let mut by_network: BTreeMap<Option<u64>, Vec<ConductorProcess>> = BTreeMap::new();
    for conductor in conductors {
        by_network
            .entry(conductor.netns_id)
            .or_default()
            .push(conductor.clone());
    }
    let groups: Vec<Vec<ConductorProcess>> = by_network.into_values().collect();
    let caller = thread::current().id();
    let mut answers = answer_each(
        &groups,
        |group| name(&group[0]),
        |group| {
            let first = &group[0];
            if first.netns_id == own {
                return check_clusters(group, None, limits);
            }
            // A thread stays in the namespace that it enters, and so do the threads that it starts.
            // The caller must not enter one.
            if thread::current().id() == caller {
                vec![unchecked(
                    name(first),
                    "no thread could be started to enter its network namespace",
                )]
            } else if first.enter_netns() {
                check_clusters(group, first.pid, limits)
            } else {
                group.iter().map(out_of_reach).collect()
            }
        },
    );
    answers.sort_by_key(|answer| match answer.verdict {
        Verdict::Failed => 0,
        Verdict::Inconclusive => 1,
        Verdict::Passed => 2,
    });
    answers
}

/// The answer of the cluster of the op-conductor at `url`.
pub(crate) fn elsewhere(url: &RpcAddress, limits: Limits) -> Result<Answer, ProbeError> {
    Live::of_url(url, limits).map(|live| of_live(url.to_string(), live, None))
}

/// All answers, each with its directory where there are several. Where files have the steps, what
/// runs has none.
pub(crate) fn text(answers: &[Answer], has_steps: bool) -> String {
    let one = |answer: &Answer| {
        let name = if answers.len() > 1 {
            format!("{}:\n", one_line(&answer.name))
        } else {
            String::new()
        };
        let state = answer.live.as_ref().map(|live| page(live, &[]));
        Some(
            name + &if has_steps {
                answer.text.clone()
            } else {
                state?
            },
        )
    };
    answers
        .iter()
        .filter_map(one)
        .collect::<Vec<_>>()
        .join("\n")
}

/// Returns one answer per cluster for op-conductors of one network namespace. `apart` is as for
/// [`of_live`].
fn check_clusters(
    conductors: &[ConductorProcess],
    apart: Option<u32>,
    limits: Limits,
) -> Vec<Answer> {
    let mut answers = Vec::new();
    let mut locals = Vec::new();
    let results = map_concurrently(conductors, |conductor| {
        Local::new(conductor.clone(), limits)
    });
    for (conductor, result) in conductors.iter().zip(results) {
        match result {
            Ok(local) => locals.push(local),
            Err(panicked) => answers.push(unchecked(name(conductor), panicked)),
        }
    }
    answers.extend(answer_each(
        &clusters(locals),
        |cluster| name(&cluster[0].process),
        |cluster| vec![judge(cluster.clone(), apart, limits)],
    ));
    answers
}

/// Runs `check` for all items concurrently. An item whose check panics gets an inconclusive answer,
/// so it counts in the verdict.
fn answer_each<T: Sync>(
    items: &[T],
    name_of: impl Fn(&T) -> String,
    check: impl Fn(&T) -> Vec<Answer> + Sync,
) -> Vec<Answer> {
    let mut answers = Vec::new();
    for (item, result) in items.iter().zip(map_concurrently(items, check)) {
        match result {
            Ok(found) => answers.extend(found),
            Err(panicked) => answers.push(unchecked(name_of(item), panicked)),
        }
    }
    answers
}

/// Returns the inconclusive answer for an op-conductor that could not be checked.
fn unchecked(name: String, reason: impl Display) -> Answer {
    let text = format!("UNKNOWN: could not check {name}: {reason}");
    step_alone(
        name,
        step(ActionId::ReportCheckFailure, text),
        Verdict::Inconclusive,
    )
}

/// One cluster has a member in common, by id and address, and the same chain.
fn clusters(mut locals: Vec<Local>) -> Vec<Vec<Local>> {
    // The first one gives the answer its name, which a restart must not change.
    locals.sort_by_key(|local| {
        (
            local.servers.is_empty(),
            local.process.pid.is_none(),
            local.process.dir.clone(),
        )
    });
    let mut found: Vec<Vec<Local>> = Vec::new();
    for local in locals {
        let is_same = |cluster: &Vec<Local>| {
            let first = &cluster[0];
            let has_member = local
                .servers
                .iter()
                .any(|server| first.servers.contains(server));
            let chains = [&first.process.chain, &local.process.chain];
            // Two that wait for the same databases are one server.
            (has_member || first.process.dir.is_some() && first.process.dir == local.process.dir)
                && (chains[0] == chains[1] || chains.iter().any(|chain| chain.is_none()))
        };
        match found.iter_mut().find(|cluster| is_same(cluster)) {
            Some(cluster) => cluster.push(local),
            None => found.push(vec![local]),
        }
    }
    found
}

/// Members are asked if an op-conductor here runs, which asks them too; or if this machine is one
/// of theirs. Else the files may be a copy, and the members production.
fn judge(cluster: Vec<Local>, apart: Option<u32>, limits: Limits) -> Answer {
    let name = name(&cluster[0].process);
    let runs = cluster.iter().any(|local| local.process.pid.is_some());
    // Without members there is nobody to ask.
    let is_alone = |local: &&Local| !runs && (!local.has_volume || local.servers.is_empty());
    if let Some(step) = cluster
        .iter()
        .filter(is_alone)
        .find_map(|local| steps::fault(local, None).err())
    {
        return step_alone(name, *step, Verdict::Failed);
    }
    let is_own = |local: &Local| {
        let own = local
            .servers
            .iter()
            .find(|server| server.id == local.process.id);
        own.and_then(|server| Live::address(&local.process, server, limits))
            .is_some_and(|ip| UdpSocket::bind((ip, 0)).is_ok())
    };
    let doubt = if runs || cluster.iter().any(is_own) {
        let live = Live::of_machine(cluster, limits);
        if runs || !live.is_foreign {
            return of_live(name, live, apart);
        }
        "Its members make blocks of another chain: is it an old state?"
    } else {
        "No op-conductor runs here, and that this machine is a member can't be seen: is it a copy?"
    };
    let step = run(
        ActionId::VerifyStateFiles,
        format!("{doubt} Its files:"),
        format!("op-conductor-init verify {name}"),
    );
    step_alone(name, step, Verdict::Inconclusive)
}

fn name(process: &ConductorProcess) -> String {
    process.dir.as_deref().map_or_else(
        || format!("op-conductor {}", process.pid.unwrap_or_default()),
        shell_quote_path,
    )
}

fn out_of_reach(process: &ConductorProcess) -> Answer {
    let text = format!(
        "Whether the chain of {} goes on can't be seen from here: it is in another network.",
        name(process)
    );
    step_alone(
        name(process),
        run(
            ActionId::VerifyAsRoot,
            text + " Ask as root:",
            "sudo op-conductor-init verify",
        ),
        Verdict::Inconclusive,
    )
}

fn step_alone(name: String, step: RenderedStep, verdict: Verdict) -> Answer {
    Answer {
        name,
        text: said(&step),
        verdict,
        step: Some(step),
        live: None,
    }
}

/// `apart` is a process in the cluster's network, if that isn't ours: here its addresses may be
/// another chain's.
fn of_live(name: String, live: Live, apart: Option<u32>) -> Answer {
    let mut steps = steps::all(&live);
    if let Some(pid) = apart
        && let Some(step) = steps.first_mut()
        && step.sends_rpc
    {
        *step = run(
            ActionId::EnterNetworkNamespace,
            "It is in another network. Open a shell there, and look again:",
            format!("nsenter -n -t {pid}"),
        );
    }
    let verdict = match live.goes_on {
        Some(true) if steps.is_empty() => Verdict::Passed,
        None if steps.is_empty() => Verdict::Inconclusive,
        _ => Verdict::Failed,
    };
    steps.extend((steps.is_empty() && verdict != Verdict::Passed).then(|| steps::hint(&live)));
    Answer {
        name,
        text: page(&live, &steps),
        verdict,
        step: steps.into_iter().next(),
        live: Some(live),
    }
}
