//! Faults that destroy a part of a server's state.

use std::collections::BTreeSet;
use std::fs;

use super::chain::{BLOCK_LEN, Block};
use super::disk::{Content, Disk, LOG_FILE, PAGE_LEN, STABLE_FILE};
use super::world::World;

#[derive(Debug, Clone, Copy)]
enum DiskFault {
    LostStableStore,
    ZeroedMetaPages,
    ZeroedLeafPage,
    FlippedBitInBlock,
    UnmountedSnapshots,
    /// The pages that name the newest member are zeroed. Earlier configurations may remain.
    ZeroedMembers,
}

const DISK_FAULTS: &[(DiskFault, usize)] = &[
    (DiskFault::LostStableStore, 3),
    (DiskFault::ZeroedMetaPages, 1),
    (DiskFault::ZeroedLeafPage, 2),
    (DiskFault::FlippedBitInBlock, 1),
    (DiskFault::UnmountedSnapshots, 2),
];

impl World {
    /// Corrupts `disk` in the storage directory `dir`, and returns the blocks that are still
    /// readable without a salvage.
    pub(super) fn corrupt(&mut self, dir: &str, disk: &Disk) -> BTreeSet<Block> {
        let fault = self.choose("disk fault", DISK_FAULTS);
        self.apply_fault(dir, disk, fault)
    }

    /// Like [`World::corrupt`], but destroys the entries that have the latest members.
    pub(super) fn corrupt_members(&mut self, dir: &str, disk: &Disk) -> BTreeSet<Block> {
        self.apply_fault(dir, disk, DiskFault::ZeroedMembers)
    }

    fn apply_fault(&mut self, dir: &str, disk: &Disk, fault: DiskFault) -> BTreeSet<Block> {
        let server_dir = self.host.path(dir).join(&disk.id);
        let mut log = fs::read(server_dir.join(LOG_FILE)).unwrap();
        let mut readable = disk.clone();
        self.trace.push(format!("{dir}/{} is corrupted", disk.id));
        match fault {
            DiskFault::LostStableStore => fs::remove_file(server_dir.join(STABLE_FILE)).unwrap(),
            DiskFault::ZeroedMetaPages => {
                log[..2 * PAGE_LEN].fill(0);
                readable.log.clear();
            }
            DiskFault::ZeroedLeafPage => {
                for offset in self.find_any_block(&log, disk) {
                    log[offset / PAGE_LEN * PAGE_LEN..][..PAGE_LEN].fill(0);
                }
            }
            DiskFault::FlippedBitInBlock => {
                const STATE_ROOT_OFFSET: usize = 100;
                for offset in self.find_any_block(&log, disk) {
                    log[offset + STATE_ROOT_OFFSET] ^= 1;
                }
            }
            DiskFault::UnmountedSnapshots => {
                self.unmount_snapshots(dir, disk);
                readable.snapshot = None;
            }
            DiskFault::ZeroedMembers => {
                let (_, members) = disk.members().unwrap();
                let address = members.servers.last().unwrap().address.as_bytes();
                for page in log.chunks_mut(PAGE_LEN) {
                    if page.windows(address.len()).any(|bytes| bytes == address) {
                        page.fill(0);
                    }
                }
            }
        }

        // Free pages can hold further copies of a block, so a block is lost if any copy is.
        let original = fs::read(server_dir.join(LOG_FILE)).unwrap();
        for (old_page, new_page) in original.chunks(PAGE_LEN).zip(log.chunks(PAGE_LEN)) {
            if old_page != new_page {
                readable.log.retain(|_, entry| match entry.content {
                    Content::Block(block) => {
                        self.find(old_page, block) == self.find(new_page, block)
                    }
                    _ => true,
                });
            }
        }
        fs::write(server_dir.join(LOG_FILE), log).unwrap();
        readable.blocks()
    }

    /// Turns a server's `snapshots` into a link to a volume that is not mounted.
    pub(super) fn unmount_snapshots(&mut self, dir: &str, disk: &Disk) {
        let snapshots = format!("{dir}/{}/snapshots", disk.id);
        fs::remove_dir_all(self.host.move_to_volume(&snapshots)).unwrap();
    }

    fn find_any_block(&mut self, log: &[u8], disk: &Disk) -> Vec<usize> {
        let blocks = Vec::from_iter(disk.blocks());
        if blocks.is_empty() {
            return Vec::new();
        }
        let block = self.any(&blocks);
        self.trace.push(format!("at block {}", block.number));
        self.find(log, block)
    }

    /// Returns the offsets of all copies of `block` in `bytes`.
    fn find(&self, bytes: &[u8], block: Block) -> Vec<usize> {
        let encoded = self.tree.encode(block);
        (0..=bytes.len() - BLOCK_LEN)
            .filter(|offset| bytes[*offset..].starts_with(&encoded))
            .collect()
    }
}
