//! What runs, for programs.
#![allow(
    non_camel_case_types,
    reason = "each value of an `object!` has a type of its own, with the name of its key"
)]

use serde::Serialize;

use super::Answer;
use crate::cli::render::json::object;
use crate::status::Member;

/// An object for each cluster.
pub(crate) fn json(answers: &[Answer]) -> impl Serialize + use<> {
    let answer = |answer: &Answer| {
        let live = answer.live.as_ref();
        let head = live.and_then(|live| Some((live.head.as_ref()?, live.age)));
        let member = |it: &Member| {
            object! {
                id: it.id().to_owned(),
                address: it.listed.address.clone(),
                // Only a refused connection proves that it doesn't run.
                runs: if it.is_silent() { None } else { Some(!it.is_down) },
                paused: it.is("conductor_paused"),
                healthy: it.is("conductor_sequencerHealthy"),
            }
        };
        object! {
            name: answer.name.clone(),
            text: answer.text.clone(),
            exit_status: answer.verdict.exit_code(),
            goes_on: live.and_then(|live| live.goes_on),
            by_another_sequencer: live.map(|live| live.is_elsewhere),
            leader: live.and_then(|live| live.leader.clone()),
            block: head.map(|(head, age)| object! { number: head.number, hash: head.hash.clone(), age_seconds: age }),
            servers: live.map(|live| live.members.iter().map(member).collect::<Vec<_>>()),
            step: answer.step.clone(),
        }
    };
    answers.iter().map(answer).collect::<Vec<_>>()
}
