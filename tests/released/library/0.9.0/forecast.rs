//! Reads the forecast of `verify` and the phases of a backup, with the items that 0.9.0 introduced.

use std::error::Error;
use std::sync::Mutex;
use std::time::Duration;

use op_conductor_init::backup::{self, BackupFormat};
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::Root;
use op_conductor_init::generate::{WriteOptions, write};
use op_conductor_init::plan::Plan;
use op_conductor_init::report::Progress;
use op_conductor_init::state;
use op_conductor_init::verify::{verify, verify_all};

const HEAD: &[u8] = include_bytes!("../../../vectors/payload/v4.ssz");
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Phases(Mutex<Vec<&'static str>>);

impl Progress for Phases {
    fn expect(&self, _: u64) {}
    fn advance(&self, _: u64) {}
    fn begin_phase(&self, name: &'static str) {
        self.0.lock().unwrap().push(name);
    }
}

pub fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let state_dir = directory.path().join("state");
    let copy_dir = directory.path().join("copy");
    let spec = ClusterSpec::parse(&SpecText::new("a.example:50050,b.example:50050,c.example:50050", "a,b,c", "a"))?;
    for dir in [&state_dir, &copy_dir] {
        write(&Plan::new(&spec).with_payload(HEAD), Root::open(dir, None, LOCK_TIMEOUT)?, &WriteOptions::default())?;
    }

    let report = verify(&state_dir, None, &())?;
    let forecast = report.forecast();
    assert_eq!((forecast.voter_count(), forecast.quorum(), forecast.fault_tolerance()), (3_usize, 2_usize, 1_usize));
    assert_eq!(forecast.required_first_leader(), Some("a"));
    assert_eq!(forecast.server_starts().len(), 3);
    assert!(!forecast.is_single_server() && forecast.unreachable_members().is_empty());
    assert!(forecast.election().elects_checked_server() && !forecast.election().lacks_stable_leader());
    assert!(forecast.sequencing().produces_blocks());

    let twice = verify_all(&[state_dir.join("a"), copy_dir.join("a")], None, &());
    assert!(matches!(twice, Err(state::Error::DuplicateServer { id, .. }) if id == "a"));

    let phases = Phases::default();
    backup::backup(&state_dir, &directory.path().join("backups"), BackupFormat::Archive, LOCK_TIMEOUT, &phases)?;
    assert!(!phases.0.into_inner()?.is_empty());
    Ok(())
}
