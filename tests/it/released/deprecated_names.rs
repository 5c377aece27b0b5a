//! Uses the former names of renamed library items, so that removing one fails to compile.
//!
//! The programs in tests/released/library use the remaining former names.
#![allow(deprecated, unused_imports, reason = "naming each item is the check")]

use op_conductor_init::backup::{Backup, Listed, Movement, Pruned};
use op_conductor_init::bolt::{Attempts, Reader, Survey};
use op_conductor_init::durable::{IoError, Moved, Staging};
use op_conductor_init::generate::HasRun;
use op_conductor_init::handover::Calls;
use op_conductor_init::head::ExchangeError;
use op_conductor_init::payload::{Release, Tried};
use op_conductor_init::raft::codec::is_written_form;
use op_conductor_init::recover::{Facts, PlanFile, Planned};
use op_conductor_init::report::{Findings, Newer, Place};
use op_conductor_init::restore::Prepared;
use op_conductor_init::state::entries::{Entries, Indexes, WantedBlock};
use op_conductor_init::state::{
    Node, OtherStore, Part, Servers, StateDir, StateLock, describe_damage,
};
use op_conductor_init::transfer::{payload_directory, payload_folder};
use op_conductor_init::verify::{
    Course, Needed, OneLost, OnlyOn, Outlook, Site, Start, Unreached, Unseen,
};

// The variants of a renamed enum can still be imported through its former name.
const _: () = {
    use op_conductor_init::backup::Form::Directory;
    use op_conductor_init::payload::RightHash::ForAll;
    use op_conductor_init::state::Depth::Content;
};

const _: () = {
    let _ = Backup::form;
    let _ = Attempts::earlier;
    let _ = Reader::<&[u8]>::survey;
    let _ = || IoError::when("reading", std::path::Path::new("file"));
    let _ = |staging: &Staging| staging.staged("name");
    let _ = |staging: &Staging| staging.held("name");
    let _ = Tried::words;
    let _ = Release::that_read;
    let _ = PlanFile::is_one;
    let _ = Facts::rank;
    let _ = Findings::extend;
    let _ = Node::unreadable;
    let _ = Node::is_untouched;
    let _ = Part::is_directory;
    let _ = Servers::is_one;
    let _ = StateDir::other_store;
    let _ = StateDir::real;
    let _ = StateLock::hold;
    let _ = Entries::few;
    let _ = Indexes::within;
    let _ = WantedBlock::decided;
};

#[cfg(feature = "gate")]
const _: () = {
    use op_conductor_init::gate::testing::{
        Call, Cluster, Conductors, Event, Place, Site, Started, What,
    };
    use op_conductor_init::gate::{Happened, Moment, Status, TargetReport, docker_answers};

    let _ = Status::word;
    let _ = TargetReport::went_forward;
    let _ = Cluster::site;
    let _ = Cluster::take_away;
    let _ = Conductors::start_on;
    let _ = Place::l1;
    let _ = Place::client;
};
