//! Names every deprecated path and method that the documentation of 0.5.0 shows, so that removing one fails to compile.
#![allow(unused_imports, reason = "naming each item is the check")]

use std::error::Error;
use std::path::Path;

use op_conductor_init::backup::{Backup, Form, Listed, Movement, Pruned};
use op_conductor_init::bolt::{Attempts, Reader, Survey};
use op_conductor_init::durable::{self, IoError, Moved, Root, Staging, Volume};
use op_conductor_init::generate::HasRun;
use op_conductor_init::handover::{Calls, Done, Limits, Now, look};
use op_conductor_init::head::ExchangeError;
use op_conductor_init::payload::{Release, RightHash, Tried};
use op_conductor_init::raft::codec::is_written_form;
use op_conductor_init::recover::{Applied, Base, Change, Client, Facts, PlanFile, Planned, compare};
use op_conductor_init::report::{Findings, Newer, Place};
use op_conductor_init::restore::Prepared;
use op_conductor_init::state::entries::{Entries, Filter, Indexes, WantedBlock};
use op_conductor_init::state::{Depth, Node, OtherStore, Part, Servers, StateDir, StateLock, describe_damage};
use op_conductor_init::transfer::{payload_directory, payload_folder};
use op_conductor_init::verify::{
    Client as VerifiedClient, Course, Needed, Newest, OneLost, OnlyOn, Outlook, Site, Start, Unreached, Unseen,
};

pub fn main() -> Result<(), Box<dyn Error>> {
    // The variants of a renamed enum can still be imported through its former name.
    use op_conductor_init::backup::Form::Directory;
    use op_conductor_init::payload::RightHash::ForAll;
    use op_conductor_init::recover::Change::Written;
    use op_conductor_init::state::Depth::Content;

    let _ = Backup::form;
    let _ = Attempts::earlier;
    let _ = Reader::<&[u8]>::survey;
    let _ = || IoError::when("reading", Path::new("file"));
    let _ = Root::has;
    let _ = Root::settle::<durable::Error>;
    let _ = |staging: &Staging| staging.staged("name");
    let _ = |staging: &Staging| staging.held("name");
    let _ = Volume::of;
    let _ = Now::of;
    let _ = Tried::words;
    let _ = Release::that_read;
    let _ = PlanFile::is_one;
    let _ = Facts::rank;
    let _ = Findings::extend;
    let _ = Node::look;
    let _ = Node::unreadable;
    let _ = Node::is_untouched;
    let _ = Node::has_run;
    let _ = || Part::of("path");
    let _ = Part::is_file;
    let _ = Part::is_directory;
    let _ = Servers::is_one;
    let _ = StateDir::other_store;
    let _ = StateDir::real;
    let _ = StateLock::hold;
    let _ = Entries::few;
    let _ = Entries::one;
    let _ = Indexes::within;
    let _ = WantedBlock::is;
    let _ = WantedBlock::decided;
    let _ = Filter::wants;
    let _ = Site::here;

    #[cfg(feature = "gate")]
    {
        use op_conductor_init::gate::testing::{Call, Cluster, ConductorImage, Conductors, Event, Place, Site, Started, State, What};
        use op_conductor_init::gate::{
            CallError, Happened, Image, Job, Moment, NoImage, StateCopyError, Status, TargetReport, docker_answers,
        };

        let _ = Image::of;
        let _ = ConductorImage::of;
        let _: fn(&Job) -> &_ = Job::from;
        let _ = Status::word;
        let _ = TargetReport::went_forward;
        let _ = TargetReport::why;
        let _ = Site::end;
        let _ = Cluster::site;
        let _ = Cluster::take_away;
        let _ = Cluster::end;
        let _ = Conductors::start_on;
        let _ = Conductors::sequencing;
        let _ = Conductors::end;
        let _ = Place::l1;
        let _ = Place::client;
        let _ = Place::node;
    }
    Ok(())
}
