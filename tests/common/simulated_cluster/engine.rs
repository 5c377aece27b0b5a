//! The way of a single block into the execution client, and the reset of op-node.
//!
//! The function names in parentheses are those of op-node/rollup/engine/engine_controller.go.

use serde_json::Value;

use super::chain::Block;
use super::world::{Liveness, World};
use crate::common::http_server::RpcResult;

impl World {
    /// Lets a server with `--syncmode=execution-layer` sync a client that lacks `lost_count` blocks.
    /// op-node's head follows gossip, and the client's stays until [`World::finish_client_sync`].
    pub(crate) fn begin_client_sync(&mut self, server: usize, lost_count: u64) {
        let node = &mut self.servers[server].node;
        let head = node.execution_head();
        node.client_head = self.blocks.ancestor(head, head.number - lost_count);
        node.has_el_sync = true;
        node.is_client_syncing = true;
        node.is_active = false;
    }

    /// Gives a syncing client all blocks up to the head of its op-node.
    pub(crate) fn finish_client_sync(&mut self, server: usize) {
        let node = &mut self.servers[server].node;
        node.client_head = None;
        node.is_client_syncing = false;
    }

    /// Returns the block in an envelope of `admin_postUnsafePayload`, if its hash is right.
    pub(crate) fn posted_block(&self, envelope: &Value) -> Option<Block> {
        let payload = &envelope["executionPayload"];
        let block = self.block_with_hash(payload["blockHash"].as_str()?)?;
        let parent = self.blocks.ancestor(block, block.number.checked_sub(1)?)?;
        let is_intact = payload["blockNumber"] == format!("{:#x}", block.number)
            && payload["parentHash"] == self.block_hash(parent);
        is_intact.then_some(block)
    }

    /// Checks the hash of a block. The result says nothing about the import. (op-node/node/api.go
    /// PostUnsafePayload)
    pub(super) fn post_unsafe_payload(&mut self, server: usize, envelope: &Value) -> RpcResult {
        let block = self
            .posted_block(envelope)
            .ok_or("payload has bad block hash")?;
        self.receive_block(server, block);
        Ok(Value::Null)
    }

    /// Takes a block from gossip or from the admin API. (op-node/rollup/driver/sync_deriver.go
    /// OnUnsafeL2Payload)
    pub(super) fn receive_block(&mut self, server: usize, block: Block) {
        let node = &mut self.servers[server].node;
        if node.awaits_first_block {
            // op-node asks its client for the finalized block. (insertUnsafePayload)
            node.awaits_first_block = node.is_client_down;
            if node.swallows_first_block {
                return;
            }
        }
        if block.number <= node.head.number {
            return;
        }
        if !node.has_el_sync {
            let position = node
                .queue
                .partition_point(|queued| queued.number <= block.number);
            node.queue.insert(position, block);
            return;
        }

        // This mode has no queue. op-node adopts a block whose parent the client lacks, and leaves
        // the gap to the client's own sync. Without peers, op-geth does not even report that sync.
        if node.is_client_down || self.blocks.last_valid(block) != block {
            return;
        }
        let client_head = node.execution_head();
        let parent = self.blocks.ancestor(block, block.number - 1).unwrap();
        node.head = block;
        node.client_head = (!self.blocks.contains(client_head, parent)).then_some(client_head);
    }

    /// Carries out a reset that is due, and imports the queued blocks that continue the head.
    /// (onForkchoiceUpdate, and payloads_queue.go DropInapplicableUnsafePayloads)
    pub(super) fn run_engine(&mut self, server: usize) {
        let node = &mut self.servers[server].node;
        let is_reset_due = node.reset_at_ms.is_some_and(|at_ms| at_ms <= self.now_ms);
        if is_reset_due
            && node.liveness == Liveness::Running
            && !node.is_client_down
            && !node.is_l1_down
            && !node.is_in_el_sync()
        {
            node.reset_at_ms = None;
            node.head = node.client_head.take().unwrap_or(node.head);
        }

        while let Some(&block) = self.servers[server].node.queue.front()
            && self.can_import(server)
        {
            let node = &mut self.servers[server].node;
            let is_late = block.number * self.block_time_ms + node.lag_ms > self.now_ms;
            if block.number > node.head.number + 1
                || is_late
                || self.now_ms < node.next_import_at_ms
            {
                return;
            }
            node.queue.pop_front();
            if block.number > node.head.number
                && self.blocks.contains(block, node.head)
                && self.blocks.last_valid(block) == block
            {
                node.head = block;
                node.next_import_at_ms = self.now_ms + node.import_ms;
            }
        }
    }
}
