//! `verify` on what runs: an answer of at most 15 lines for each cluster that has an op-conductor on this machine.

mod json;
mod steps;
#[cfg(test)]
mod tests;
mod words;

use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::thread;

use super::steps::{Step, run};
use crate::cli::failure::Verdict;
use crate::cli::text::path_word;
use crate::here::Conductor;
use crate::verify::live::{Limits, Live, Local, Place, Silence};
use words::{page, said};

pub(super) use json::json;

/// What is said of a cluster.
#[derive(Debug)]
pub(super) struct Answer {
    /// The server's directory here, or its process.
    name: String,
    pub(super) text: String,
    pub(super) verdict: Verdict,
    step: Option<Step>,
    /// None where nobody was asked.
    pub(super) live: Option<Live>,
}

/// The answers for these op-conductors of a machine, the worst first. `own` is the network of this process.
pub(super) fn here(conductors: &[Conductor], own: Option<u64>, limits: Limits) -> Vec<Answer> {
    let networks: BTreeSet<Option<u64>> = conductors.iter().map(|it| it.network).collect();
    let mut answers: Vec<Answer> = at_once(networks, |network| {
        let conductors: Vec<Conductor> = conductors.iter().filter(|it| it.network == network).cloned().collect();
        let apart = conductors.first().and_then(|it| it.pid).filter(|_| network != own);
        // The thread that asks is in its network, and so are the threads that it starts.
        match network == own || conductors.first().is_some_and(Conductor::enter) {
            true => {
                at_once(clusters(at_once(conductors, |it| [Local::new(it, limits)])), |it| [judge(it, apart, limits)])
            }
            false => conductors.iter().map(out_of_reach).collect(),
        }
    });
    answers.sort_by_key(|answer| match answer.verdict {
        Verdict::Bad => 0,
        Verdict::Inconclusive => 1,
        Verdict::Fine => 2,
    });
    answers
}

/// The answer of the cluster of the op-conductor at `url`.
pub(super) fn elsewhere(url: &Place, limits: Limits) -> Result<Answer, Silence> {
    Live::of_url(url, limits).map(|live| of_live(url.to_string(), live, None))
}

/// All answers, each with its directory where there are several. Where files have the steps, what runs has none.
pub(super) fn text(answers: &[Answer], has_steps: bool) -> String {
    let one = |answer: &Answer| {
        let name = if answers.len() > 1 { format!("{}:\n", answer.name) } else { String::new() };
        let state = answer.live.as_ref().map(|live| page(live, &[]));
        Some(name + &if has_steps { answer.text.clone() } else { state? })
    };
    answers.iter().filter_map(one).collect::<Vec<_>>().join("\n")
}

/// All that `work` gives for each item, each in a thread of its own.
fn at_once<T: Send, R: IntoIterator + Send>(
    items: impl IntoIterator<Item = T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R::Item> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().filter_map(|it| it.join().ok()).flatten().collect()
    })
}

/// One cluster has a member in common, by id and address, and the same chain.
fn clusters(mut locals: Vec<Local>) -> Vec<Vec<Local>> {
    // The first one gives the answer its name, which a restart must not change.
    locals.sort_by_key(|local| (local.servers.is_empty(), local.it.pid.is_none(), local.it.dir.clone()));
    let mut found: Vec<Vec<Local>> = Vec::new();
    for local in locals {
        let is_same = |cluster: &Vec<Local>| {
            let first = &cluster[0];
            let has_member = local.servers.iter().any(|it| first.servers.contains(it));
            let chains = [&first.it.chain, &local.it.chain];
            // Two that wait for the same databases are one server.
            (has_member || first.it.dir.is_some() && first.it.dir == local.it.dir)
                && (chains[0] == chains[1] || chains.iter().any(|chain| chain.is_none()))
        };
        match found.iter_mut().find(|cluster| is_same(cluster)) {
            Some(cluster) => cluster.push(local),
            None => found.push(vec![local]),
        }
    }
    found
}

/// Members are asked if an op-conductor here runs, which asks them too; or if this machine is one of theirs. Else the files may be a copy,
/// and the members production.
fn judge(cluster: Vec<Local>, apart: Option<u32>, limits: Limits) -> Answer {
    let name = name(&cluster[0].it);
    let runs = cluster.iter().any(|local| local.it.pid.is_some());
    // Without members there is nobody to ask.
    let is_alone = |local: &&Local| !runs && (!local.has_volume || local.servers.is_empty());
    if let Some(step) = cluster.iter().filter(is_alone).find_map(|local| steps::fault(local, None).err()) {
        return step_alone(name, *step, Verdict::Bad);
    }
    let is_own = |local: &Local| {
        let own = local.servers.iter().find(|it| it.id == local.it.id);
        own.and_then(|it| Live::address(&local.it, it, limits)).is_some_and(|ip| UdpSocket::bind((ip, 0)).is_ok())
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
    let step = run(format!("{doubt} Its files:"), format!("op-conductor-init verify {name}"));
    step_alone(name, step, Verdict::Inconclusive)
}

fn name(it: &Conductor) -> String {
    it.dir.as_deref().map_or_else(|| format!("op-conductor {}", it.pid.unwrap_or_default()), path_word)
}

fn out_of_reach(it: &Conductor) -> Answer {
    let text = format!("Whether the chain of {} goes on can't be seen from here: it is in another network.", name(it));
    step_alone(name(it), run(text + " Ask as root:", "sudo op-conductor-init verify"), Verdict::Inconclusive)
}

fn step_alone(name: String, step: Step, verdict: Verdict) -> Answer {
    Answer { name, text: said(&step), verdict, step: Some(step), live: None }
}

/// `apart` is a process in the cluster's network, if that isn't ours: here its addresses may be another chain's.
fn of_live(name: String, live: Live, apart: Option<u32>) -> Answer {
    let mut steps = steps::all(&live);
    if let Some((step, pid)) = steps.first_mut().filter(|step| step.command(0).contains("curl ")).zip(apart) {
        *step = run("It is in another network. Open a shell there, and look again:", format!("nsenter -n -t {pid}"));
    }
    let verdict = match live.goes_on {
        Some(true) if steps.is_empty() => Verdict::Fine,
        None if steps.is_empty() => Verdict::Inconclusive,
        _ => Verdict::Bad,
    };
    steps.extend((steps.is_empty() && verdict != Verdict::Fine).then(|| steps::hint(&live)));
    Answer { name, text: page(&live, &steps), verdict, step: steps.into_iter().next(), live: Some(live) }
}
