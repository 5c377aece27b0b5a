//! Implements bolt's storage and names the parts of a recovery plan, which 0.10.0 made possible.

use std::error::Error;
use std::io;
use std::time::Duration;

use op_conductor_init::bolt::{Db, ReadAt, Reader, Storage};
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::Root;
use op_conductor_init::generate::{WriteOptions, write};
use op_conductor_init::plan::Plan;
use op_conductor_init::recover::{
    CollectedServer, HeadChoice, MemberChanges, Members, Override, PlanOptions, PlannedBase, StoredBlock, collect, plan,
    read_inputs,
};

const HEAD: &[u8] = include_bytes!("../../../vectors/payload/v3.ssz");

#[derive(Default)]
struct CountingStorage {
    bytes: Vec<u8>,
    sync_count: usize,
}

impl ReadAt for CountingStorage {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.bytes.read_at(buf, offset)
    }

    fn byte_len(&self) -> io::Result<u64> {
        self.bytes.byte_len()
    }
}

impl Storage for CountingStorage {
    fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.bytes.write_all_at(bytes, offset)
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        Storage::set_len(&mut self.bytes, len)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.sync_count += 1;
        Ok(())
    }
}

pub fn main() -> Result<(), Box<dyn Error>> {
    let mut db = Db::create(CountingStorage::default(), 4096)?;
    let mut tx = db.begin()?;
    tx.create_bucket_if_not_exists(b"conf")?;
    tx.commit()?;
    let storage = db.into_storage();
    assert!(storage.sync_count > 0 && storage.second_writer().is_none());
    assert!(Reader::open(&storage)?.bucket(b"conf")?.is_some());
    assert!(Db::create(storage, 4096).is_err());

    let directory = tempfile::tempdir()?;
    let state_dir = directory.path().join("state");
    let spec = ClusterSpec::parse(&SpecText::new("a.example:50050,b.example:50050,c.example:50050", "a,b,c", "a"))?;
    let root = Root::open(&state_dir, None, Duration::from_secs(1))?;
    write(&Plan::new(&spec).with_payload(HEAD), root, &WriteOptions::default())?;

    let CollectedServer { facts, head_ssz, last_head_ssz, .. } = collect(&state_dir.join("a"))?.servers.remove(0);
    let block: StoredBlock = facts.head.ok_or("no head")?;
    assert!(block.number == 100 && head_ssz.or(last_head_ssz).is_some());

    let members = Members::Changed(MemberChanges::default());
    let head = HeadChoice::Base(None);
    let allow = ["RECOVER-001".to_owned(), "RECOVER-002".to_owned()];
    let mut options = PlanOptions::new(&members, &head);
    options.allow = &allow;
    let outcome = plan(read_inputs(&[state_dir.join("a")])?.list, &options)?;
    let file = outcome.accepted_file()?;
    let base: &PlannedBase = &file.base;
    let overrides: &[Override] = &file.overrides;
    assert_eq!(base.id, "a");
    assert!(overrides.iter().any(|entry| allow.contains(&entry.id) && !entry.message.is_empty()));
    Ok(())
}
