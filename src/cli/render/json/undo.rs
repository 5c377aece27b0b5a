//! The JSON output of `undo` without a point. With a point, the output is that of `restore`.

use std::path::Path;

use serde::Serialize;

use super::path_string;
use crate::payload::Hash;
use crate::restore::{PointContent, UndoPoint};

/// The undo points of a directory.
#[derive(Serialize)]
pub(crate) struct UndoListOutput<'a> {
    directory: String,
    points: Vec<PointOutput<'a>>,
}

impl<'a> UndoListOutput<'a> {
    pub(crate) fn new(directory: &Path, points: &'a [(UndoPoint, PointContent)]) -> Self {
        UndoListOutput {
            directory: path_string(directory),
            points: points.iter().map(PointOutput::new).collect(),
        }
    }
}

#[derive(Serialize)]
struct PointOutput<'a> {
    point: &'a str,
    path: String,
    time: Option<String>,
    command: Option<&'a str>,
    servers: &'a [String],
    unsafe_head: Option<PointHead>,
    problems: &'a [String],
}

#[derive(Serialize)]
struct PointHead {
    number: u64,
    hash: Hash,
}

impl<'a> PointOutput<'a> {
    fn new((point, content): &'a (UndoPoint, PointContent)) -> Self {
        PointOutput {
            point: &point.name,
            path: path_string(&point.path),
            time: point.time.map(|time| time.to_string()),
            command: content.command.as_deref(),
            servers: &content.server_ids,
            unsafe_head: content.unsafe_head.map(|head| PointHead {
                number: head.number,
                hash: head.hash,
            }),
            problems: &content.problems,
        }
    }
}
