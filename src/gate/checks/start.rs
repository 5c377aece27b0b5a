//! The first start: `state`, `boot`, `first-leader`, `members` and `sequencing`.

use std::collections::BTreeSet;

use tokio::time::{Instant, sleep, sleep_until};

use super::{SETTLE, Seen, Stop, Trial, refused};
use crate::gate::event::Member;
use crate::gate::{Job, StateCopy};

/// Sees that `verify` finds no error, and that the releases of the job read the blocks.
pub(in crate::gate) fn state(staged: &StateCopy, job: &Job) -> Seen {
    if let [first, others @ ..] = staged.errors.as_slice() {
        let more = if others.is_empty() { String::new() } else { format!("; and {} more", others.len()) };
        return refused(format!("verify finds {first}{more}"));
    }
    let targets = job.targets();
    let releases = targets.iter().filter_map(|target| target.release());
    for (release, (head, _)) in releases.zip(staged.head.iter().cycle()) {
        if !release.can_read(head.version) {
            let it = if targets.len() == 1 { "it" } else { release.name };
            return refused(format!("{it} can't read its blocks ({})", head.version));
        }
    }
    Ok("verify finds no error".to_owned())
}

impl Trial<'_> {
    /// Waits for a first leader: a node that can't use its state ends before there is one.
    pub(super) async fn boot(&mut self) -> Seen {
        self.leader = self.until(|| async { Ok(self.nodes.leaders().await?.into_iter().next()) }).await?;
        self.led = Instant::now();
        Ok(format!("{} servers run", self.staged.nodes.len()))
    }

    pub(super) async fn first_leader(&mut self) -> Seen {
        let Some(leader) = &self.leader else {
            return refused(format!("nobody led within {} s", self.seconds()));
        };
        let after = self.nodes.started(&leader.node).await?.map(|it| leader.time.duration_since(it).as_secs_f64());
        let after = after.map_or("at an unknown time".to_owned(), |after| format!("{after:.1} s after its start"));
        let seen = format!("{} led first, {after}", leader.node);
        let candidates = &self.staged.candidates;
        if !candidates.contains(&leader.node) {
            return refused(format!("{seen}, but with this state only {} can win", candidates.join(", ")));
        }
        let [named] = candidates.as_slice() else {
            return Ok(format!("{seen}; with this state, {} could", candidates.join(", ")));
        };
        let campaigns = self.nodes.campaigns().await?.into_iter();
        let before = campaigns.filter(|campaign| campaign.time <= leader.time && campaign.node != *named);
        let others: BTreeSet<String> = before.map(|campaign| campaign.node).collect();
        if !others.is_empty() {
            let others: Vec<String> = others.into_iter().collect();
            return refused(format!("{seen}, but {} had asked for votes before", others.join(", ")));
        }
        Ok(format!("{seen}, as named, and nobody else had asked for votes"))
    }

    /// Asks until all servers see the members that the state has.
    pub(super) async fn members(&self) -> Seen {
        let expected: BTreeSet<Member> = self.staged.members.servers.iter().map(|server| Member::of(server)).collect();
        for id in &self.staged.nodes {
            // A node's RPC comes up a moment after raft, so an error isn't the end.
            let sees = || async { Ok(self.nodes.members(id).await.is_ok_and(|seen| seen == expected).then_some(())) };
            if self.until(sees).await?.is_none() {
                let seen = self.nodes.members(id).await.map_err(Stop::of_call)?;
                return refused(format!("{id} sees {}, expected {}", list(&seen), list(&expected)));
            }
        }
        let (count, voters) = (self.staged.nodes.len(), self.staged.members.voters().count());
        Ok(format!("all {count} servers see the same members, {voters} of them voters"))
    }

    pub(super) async fn sequencing(&self) -> Seen {
        let leader = self.leader.as_ref().map(|leader| leader.node.as_str()).unwrap_or_default();
        let Some((head, _)) = &self.staged.head else {
            sleep(SETTLE).await;
            return match self.nodes.sequencing().await?.first() {
                None => {
                    Ok("nobody sequences, because op-conductor was started with --paused; `handover` begins it".into())
                }
                Some(started) => refused(format!("{} sequences, though op-conductor is paused", started.node)),
            };
        };
        let first = self.until(|| async { Ok(self.nodes.sequencing().await?.into_iter().next()) }).await?;
        let Some(first) = first else {
            let (seconds, last) = (self.seconds(), self.nodes.last_words(leader).await?);
            return refused(format!("no sequencer was started within {seconds} s; {leader} said last: {last}"));
        };
        sleep_until(self.led + SETTLE).await;
        if let Some(other) = self.nodes.sequencing().await?.iter().find(|started| started.node != leader) {
            return refused(format!("the sequencer of {} was started, but {leader} leads", other.node));
        }
        let block = format!("block {} {}", head.number, head.hash);
        if first.hash != head.hash.to_string() {
            return refused(format!("started on {}, expected {block}", first.hash));
        }
        // Two clocks: that of the one who led, and that of its stub.
        let led = self.leader.as_ref().map_or(first.time, |leader| leader.time);
        let after = first.time.duration_since(led).as_secs_f64().max(0.0);
        Ok(format!("on {leader} and nobody else, on {block}, {after:.1} s after it led"))
    }
}

fn list(members: &BTreeSet<Member>) -> String {
    let word = |suffrage| if suffrage == 0 { "voter" } else { "nonvoter" };
    let described = members.iter().map(|it| format!("{} {} {}", word(it.suffrage), it.id, it.address));
    described.collect::<Vec<_>>().join(", ")
}
