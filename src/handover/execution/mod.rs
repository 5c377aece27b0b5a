//! The calls that change who sequences, and the way back from each of them.

use std::fmt::Display;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::initial_state::{Survey, Task};
use super::nodes::{ALREADY_RUNNING, Block, Conductor, NOT_ENABLED, OpNode, POLL};
use super::{Cause, Done, Error, Limits, Nodes, Step, Watcher};
use crate::head::RpcError;
use crate::payload::Hash;

/// A block, and when a client had it.
#[derive(Debug, Clone, Copy)]
struct Seen {
    block: Block,
    at: Instant,
}

/// Reasons why a sequencer was not started.
enum NotStarted {
    /// It is known not to sequence.
    No(Cause),
    /// It was called, and doesn't say what came of it.
    Unclear(Cause),
}

pub(super) struct Switch<'a> {
    pub nodes: &'a Nodes,
    pub survey: &'a Survey,
    pub limits: Limits,
    pub watcher: &'a dyn Watcher,
    pub start: Instant,
}

/// Waits between two questions: briefly around the time when the answer is due.
fn wait(due: Instant) {
    let now = Instant::now();
    let is_due = now + POLL > due && now < due + POLL * 3;
    sleep(if is_due { POLL / 8 } else { POLL });
}

impl<'a> Switch<'a> {
    pub(super) fn run(&self, task: Task) -> Result<Done, Error> {
        let is_cluster = self.survey.to.has_conductor;
        let mut paused = Vec::new();
        if task != Task::Finish || !is_cluster {
            // The old sequencer's first: they would start it again.
            for is_left in [true, false] {
                if let Err(cause) = self.pause(is_left, &mut paused) {
                    self.resume(&paused);
                    return Err(self.kept(cause.into()));
                }
            }
        }
        let (last, first) = self.take_over(task).inspect_err(|error| {
            // Where somebody has to look first, op-conductor must not start a sequencer.
            if matches!(error, Error::Kept { .. } | Error::Returned { .. }) {
                self.resume(&paused);
            }
        })?;
        // One that was restarted meanwhile has forgotten it.
        self.pause(true, &mut paused)
            .map_err(|cause| self.unfinished(cause.into()))?;
        if is_cluster {
            self.resume_healthy()
                .map_err(|cause| self.unfinished(cause))?;
        }
        let (block, gap) = (first.block, first.at - last.at);
        Ok(Done {
            block,
            gap,
            is_cluster,
            is_moved: task != Task::Finish,
        })
    }

    fn block_time(&self) -> Duration {
        Duration::from_secs(self.survey.to.chain.block_seconds)
    }

    /// The last block of the old sequencer, and the first one of the new.
    fn take_over(&self, task: Task) -> Result<(Seen, Seen), Error> {
        let to = &self.nodes.to;
        let (last, newest) = match task {
            Task::Switch => {
                let newest = self.fresh_block().map_err(|cause| self.kept(cause))?;
                (self.stop(newest.block)?, newest)
            }
            Task::TakeUp => self.left_at().map(|seen| (seen.block.hash, seen))?,
            Task::Finish => {
                self.step(
                    to,
                    "already the active sequencer",
                    "no switch is needed".to_owned(),
                );
                let seen = Seen {
                    block: self.survey.to.head,
                    at: Instant::now(),
                };
                return Ok((seen, self.first_block(seen)?));
            }
        };
        let last = match self.begin(to, Some(last), true) {
            Ok(seen) if seen.block == newest.block => newest,
            Ok(seen) => seen,
            Err(NotStarted::No(cause)) => return Err(self.go_back(Some(last), cause)),
            Err(NotStarted::Unclear(cause)) => return Err(self.fence(newest.block, cause, None)),
        };
        Ok((last, self.first_block(last)?))
    }

    /// Waits until both have a block that has just come: then almost the whole time of a block is
    /// left.
    fn fresh_block(&self) -> Result<Seen, Cause> {
        let Nodes { from, to, .. } = self.nodes;
        let end = Instant::now() + self.limits.takeover + self.block_time();
        let first = from.head()?;
        loop {
            let block = to.head()?;
            let at = Instant::now();
            let newest = from.head()?;
            if block.number > first.number && block == newest {
                return Ok(Seen { block, at });
            }
            if self.watcher.is_interrupted() {
                return Err(Cause::Interrupted);
            }
            if at > end {
                return Err(match newest == first {
                    true => Cause::NoBlock {
                        url: from.to_string(),
                    },
                    false => Cause::Behind {
                        url: to.to_string(),
                        block: newest.hash,
                    },
                });
            }
            sleep(POLL);
        }
    }

    /// Stops the old sequencer; its last block.
    fn stop(&self, newest: Block) -> Result<Hash, Error> {
        let Nodes { from, to, .. } = self.nodes;
        let end = Instant::now() + self.limits.takeover;
        loop {
            let error = match from.stop() {
                Ok(last) => {
                    self.step(
                        from,
                        "admin_stopSequencer",
                        format!("stopped at block {last}"),
                    );
                    return Ok(last);
                }
                Err(error) => error,
            };
            self.step(from, "admin_stopSequencer", error.to_string());
            return Err(match self.settled(from, Some(&error), false) {
                Some(true) if error.is_later() && Instant::now() < end => continue,
                Some(true) => self.kept(error.into()),
                // It was stopped between the last question and this call, by somebody who may be
                // starting another one.
                Some(false) if error.refusal().is_some() => Error::StoppedElsewhere {
                    url: from.to_string(),
                },
                Some(false) => self.go_back(None, error.into()),
                None => unclear(from, to, newest.hash, error.into()),
            });
        }
    }

    /// The last block of a chain on which neither side sequences, once it is certain that nobody
    /// else does.
    fn left_at(&self) -> Result<Seen, Error> {
        let Nodes { from, to, .. } = self.nodes;
        sleep(self.block_time() * 2);
        let (one, other) = (from.aged_head()?, to.aged_head()?);
        let (block, age) = if other.0.number > one.0.number {
            other
        } else {
            one
        };
        if block.number > self.survey.from.head.number.max(self.survey.to.head.number) {
            return Err(Error::OtherSequencer);
        }
        self.step(
            to,
            "no active sequencer",
            format!("the chain is halted at block {}", block.number),
        );
        let now = Instant::now();
        Ok(Seen {
            block,
            at: now.checked_sub(age).unwrap_or(now),
        })
    }

    /// Starts a sequencer as soon as its client has this block, or on its newest one.
    fn begin(&self, node: &OpNode, last: Option<Hash>, is_new: bool) -> Result<Seen, NotStarted> {
        let begin = Instant::now();
        loop {
            let cause = match (node.head(), last) {
                (Ok(block), Some(last)) if block.hash != last => Cause::Behind {
                    url: node.to_string(),
                    block: last,
                },
                (Ok(block), _) => {
                    let seen = Seen {
                        block,
                        at: Instant::now(),
                    };
                    match self.start(node, block.hash) {
                        Ok(()) => return Ok(seen),
                        Err(NotStarted::No(cause)) => cause,
                        Err(unclear) => return Err(unclear),
                    }
                }
                (Err(error), _) => error.into(),
            };
            if is_new && self.watcher.is_interrupted() {
                return Err(NotStarted::No(Cause::Interrupted));
            }
            // A block may be on its way, or a gateway be busy. What else the new one says is
            // repeated only briefly, because the old one can go on.
            let is_brief = match &cause {
                Cause::Rpc(error) => is_new && !error.is_later(),
                cause => is_new && matches!(cause, Cause::NotEnabled { .. }),
            };
            if begin.elapsed()
                > if is_brief {
                    self.limits.takeover / 8
                } else {
                    self.limits.takeover
                }
            {
                return Err(NotStarted::No(cause));
            }
            wait(begin);
        }
    }

    fn start(&self, node: &OpNode, last: Hash) -> Result<(), NotStarted> {
        let Err(error) = node.start(last) else {
            self.step(node, "admin_startSequencer", "started".to_owned());
            return Ok(());
        };
        self.step(node, "admin_startSequencer", error.to_string());
        match error.refusal().unwrap_or_default() {
            reason if reason.contains(ALREADY_RUNNING) => return Ok(()),
            reason if reason.contains(NOT_ENABLED) => {
                return Err(NotStarted::No(Cause::NotEnabled {
                    url: node.to_string(),
                }));
            }
            _ if error.is_without_effect() => return Err(NotStarted::No(error.into())),
            _ => {}
        }
        match self.settled(node, Some(&error), true) {
            Some(true) => Ok(()),
            Some(false) => Err(NotStarted::No(error.into())),
            None => Err(NotStarted::Unclear(error.into())),
        }
    }

    /// How long an op-node may not answer. Where nothing listens, nothing will soon.
    fn patience(&self, error: &RpcError) -> Duration {
        self.limits.takeover / if error.is_refused() { 4 } else { 2 }
    }

    /// Whether a node sequences, perhaps after a call that failed and wanted this; none when it
    /// doesn't say. A call that was cut off can still take effect, so another answer counts
    /// only after a while.
    fn settled(&self, node: &OpNode, failed: Option<&RpcError>, wanted: bool) -> Option<bool> {
        let begin = Instant::now();
        let is_settled = failed.is_none_or(RpcError::is_without_effect);
        let delay = if is_settled {
            Duration::ZERO
        } else {
            self.limits.takeover / 4
        };
        loop {
            match node.is_active() {
                Ok(is_active) if is_active == wanted || begin.elapsed() >= delay => {
                    return Some(is_active);
                }
                Err(error) if begin.elapsed() > self.patience(&error) => return None,
                _ => sleep(POLL),
            }
        }
    }

    /// Waits for the first block of the new sequencer, and until the old one has it: a block that
    /// nobody gets is worth nothing.
    fn first_block(&self, last: Seen) -> Result<Seen, Error> {
        let Nodes { from, to, .. } = self.nodes;
        to.wake();
        let first = self.block(to, last.block.number + 1, last.at + self.block_time());
        let first = first.map_err(|cause| self.take_back(last.block, cause))?;
        self.step(to, "first block", format!("block {}", first.block.number));
        match self.block(from, first.block.number, first.at) {
            Ok(_) => Ok(first),
            Err(Cause::NoBlock { .. }) => Err(self.take_back(
                last.block,
                Cause::Unpublished {
                    url: to.to_string(),
                },
            )),
            Err(cause) => Err(self.unfinished(cause)),
        }
    }

    /// Waits until a node has a block with this number or a higher one.
    fn block(&self, node: &OpNode, number: u64, due: Instant) -> Result<Seen, Cause> {
        let begin = Instant::now();
        loop {
            if self.watcher.is_interrupted() {
                return Err(Cause::Interrupted);
            }
            let (cause, limit) = match node.head() {
                Ok(block) if block.number >= number => {
                    return Ok(Seen {
                        block,
                        at: Instant::now(),
                    });
                }
                Ok(_) => (
                    Cause::NoBlock {
                        url: node.to_string(),
                    },
                    self.limits.takeover,
                ),
                Err(error) => {
                    let patience = self.patience(&error);
                    (error.into(), patience)
                }
            };
            if begin.elapsed() > limit + self.block_time() {
                return Err(cause);
            }
            wait(due);
        }
    }

    /// Stops the new sequencer, and starts the old one.
    fn take_back(&self, last: Block, cause: Cause) -> Error {
        let to = &self.nodes.to;
        if self.survey.is_awake() && self.survey.to.is_active {
            return Error::Silent {
                url: to.to_string(),
                cause: cause.into(),
            };
        }
        let end = Instant::now() + self.limits.takeover;
        loop {
            // It waits for the block that is being made.
            let error = match to.stop() {
                Ok(last) => {
                    self.step(
                        to,
                        "admin_stopSequencer",
                        format!("stopped at block {last}"),
                    );
                    return self.go_back(Some(last), cause);
                }
                Err(error) => error,
            };
            self.step(to, "admin_stopSequencer", error.to_string());
            match self.settled(to, Some(&error), false) {
                Some(false) => return self.go_back(to.head().ok().map(|block| block.hash), cause),
                Some(true) if Instant::now() < end => sleep(POLL),
                is_active => return self.fence(last, cause, is_active),
            }
        }
    }

    /// Starts the old sequencer if the new one, which can't be stopped by a call, can't make a
    /// block that counts.
    fn fence(&self, last: Block, cause: Cause, is_active: Option<bool>) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        if self.loses_lead() {
            return self.go_back(
                None,
                Cause::Fenced {
                    cause: cause.into(),
                },
            );
        }
        if self.is_gone() {
            return self.go_back(None, cause);
        }
        match is_active {
            Some(_) => Error::Stuck {
                url: to.to_string(),
                cause: cause.into(),
            },
            None => unclear(to, from, from.head().unwrap_or(last).hash, cause),
        }
    }

    /// Moves the lead away from the op-conductor of the new sequencer: op-node publishes no block
    /// that its op-conductor doesn't accept. (op-node/rollup/sequencing/sequencer.go
    /// `onBuildSealed`)
    fn loses_lead(&self) -> bool {
        let Some(leader) = self.conductors(false).next() else {
            return false;
        };
        let moved = leader.transfer();
        let result = moved.as_ref().map_or_else(ToString::to_string, |()| {
            "leadership transferred".to_owned()
        });
        self.step(leader, "conductor_transferLeader", result);
        // It answers when it has stepped down: the other one may not have won yet. (hashicorp/raft
        // raft.go leaderLoop)
        let end = Instant::now() + self.limits.takeover;
        while !self
            .conductors(false)
            .skip(1)
            .any(|other| other.leads().unwrap_or(false))
        {
            if moved.is_err() || Instant::now() >= end {
                return false;
            }
            sleep(POLL);
        }
        leader.leads().is_ok_and(|leads| !leads)
    }

    /// Whether the new op-node has ended. It closes its RPC before it stops sequencing, so it is
    /// asked again two blocks later.
    fn is_gone(&self) -> bool {
        let Nodes { from, to, .. } = self.nodes;
        let is_refused =
            || self.survey.to.is_direct && to.is_active().is_err_and(|error| error.is_refused());
        let look = || from.head().ok().filter(|_| is_refused());
        look().is_some_and(|before| {
            sleep(self.block_time() * 2);
            look() == Some(before)
        })
    }

    /// Starts the old sequencer again, on this block or on its newest. The new one is known not to
    /// sequence.
    fn go_back(&self, last: Option<Hash>, cause: Cause) -> Error {
        let from = &self.nodes.from;
        // A block that it doesn't get is on the new one's client alone.
        let last = last.filter(|_| !matches!(cause, Cause::Unpublished { .. }));
        let begun = match self.begin(from, last, false) {
            Err(NotStarted::No(Cause::Behind { .. })) => self.begin(from, None, false),
            begun => begun,
        };
        let block = || {
            last.or_else(|| Some(from.head().ok()?.hash))
                .unwrap_or(self.survey.from.head.hash)
        };
        match begun {
            Ok(_) => {
                from.wake();
                Error::Returned {
                    url: from.to_string(),
                    cause: cause.into(),
                }
            }
            Err(NotStarted::No(last)) => Error::Halted {
                url: from.to_string(),
                block: block(),
                last: last.into(),
                cause: cause.into(),
            },
            Err(NotStarted::Unclear(cause)) => unclear(from, &self.nodes.to, block(), cause),
        }
    }

    /// Op-conductors of the old sequencer's cluster, or those of the new one's.
    fn conductors(&self, is_left: bool) -> impl Iterator<Item = &'a Conductor> {
        let Switch { nodes, survey, .. } = *self;
        let known = nodes.conductors.iter().zip(&survey.conductors);
        known
            .filter(move |(_, member)| survey.is_left(member) == is_left)
            .map(|(conductor, _)| conductor)
    }

    /// Pauses op-conductors, so that they start and stop nothing meanwhile; adds those that were
    /// not paused.
    fn pause(&self, is_left: bool, paused: &mut Vec<&'a Conductor>) -> Result<(), RpcError> {
        for conductor in self.conductors(is_left) {
            if !conductor.is_paused()? {
                // Before the call: it may be heard, and the answer be lost.
                paused.push(conductor);
                conductor.pause()?;
                self.step(conductor, "conductor_pause", "paused".to_owned());
            }
        }
        Ok(())
    }

    /// Resumes those that were paused here, if they are the old sequencer's: others would start a
    /// second one. One that doesn't answer is mentioned.
    fn resume(&self, paused: &[&Conductor]) {
        for conductor in self
            .conductors(true)
            .filter(|it| paused.iter().any(|paused| paused.is_same_server(it)))
        {
            let result = conductor
                .resume()
                .map_or_else(|error| error.to_string(), |()| "resumed".to_owned());
            self.step(conductor, "conductor_resume", result);
        }
    }

    /// Lets op-conductors decide who sequences. One that finds its sequencer unhealthy would stop
    /// it.
    fn resume_healthy(&self) -> Result<(), Cause> {
        let end = Instant::now() + self.limits.health;
        for conductor in self.conductors(false) {
            loop {
                let cause = match conductor.is_healthy() {
                    Ok(true) => break,
                    Ok(false) => Cause::Unhealthy {
                        url: conductor.to_string(),
                    },
                    Err(error) => error.into(),
                };
                if self.watcher.is_interrupted() {
                    return Err(Cause::Interrupted);
                }
                if Instant::now() > end {
                    return Err(cause);
                }
                sleep(POLL);
            }
        }
        for conductor in self.conductors(false) {
            if conductor.is_paused()? {
                conductor.resume()?;
                self.step(conductor, "conductor_resume", "resumed".to_owned());
            }
        }
        Ok(())
    }

    /// The old sequencer was not stopped here.
    fn kept(&self, cause: Cause) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        match self.settled(from, None, true) {
            Some(true) => Error::Kept {
                url: from.to_string(),
                cause: cause.into(),
            },
            Some(false) => Error::StoppedElsewhere {
                url: from.to_string(),
            },
            None => unclear(from, to, self.survey.from.head.hash, cause),
        }
    }

    fn unfinished(&self, cause: Cause) -> Error {
        Error::Paused {
            url: self.nodes.to.to_string(),
            cause: cause.into(),
        }
    }

    fn step(&self, url: &dyn Display, what: &'static str, result: String) {
        self.watcher.step(&Step {
            elapsed: self.start.elapsed(),
            url: url.to_string(),
            what,
            result,
        });
    }
}

fn unclear(node: &OpNode, other: &OpNode, block: Hash, cause: Cause) -> Error {
    Error::Unclear {
        url: node.to_string(),
        other: other.to_string(),
        block,
        cause: cause.into(),
    }
}
