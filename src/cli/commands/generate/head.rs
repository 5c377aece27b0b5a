//! Chooses the unsafe head of `generate`, and the clients that it is compared with.

use super::Options;
use crate::cli::failure::Failure;
use crate::clients::{ClientAddress, find_client_before_start, find_local_clients};
use crate::cluster::ClusterSpec;
use crate::generate::{self, Error, FetchedHead, HeadOptions};
use crate::head::UnsafeHead;
use crate::plan::Plan;

impl Options {
    /// Returns the clients of `--execution-rpc`, the `op_nodes` of `--members`, and the clients of
    /// this host.
    pub(super) fn list_clients(
        &self,
        spec: &ClusterSpec,
        op_nodes: &[ClientAddress],
    ) -> Result<Vec<ClientAddress>, Failure> {
        let mut clients = [&self.head.clients()?, op_nodes].concat();
        if let Some(id) = &self.only {
            clients.extend(find_client_before_start(id, &self.output_dir));
            return Ok(clients);
        }
        let mut local = find_local_clients(&[&self.output_dir]);
        // Another cluster can share the storage directory.
        local.retain(|client| {
            let mut ids = client.server.iter();
            ids.any(|id| spec.configuration().server(id).is_some())
        });
        Ok([clients, local].concat())
    }

    /// Loads the unsafe head, if a source was given, and compares it with `clients`.
    pub(super) fn choose_head(
        &self,
        spec: &ClusterSpec,
        clients: &[ClientAddress],
    ) -> Result<Option<FetchedHead>, Failure> {
        if !self.head.is_given() {
            return Ok(None);
        }
        let mut options = HeadOptions::new(clients);
        options.allow = &self.allow;
        options.is_block_saved = self.init_container.if_absent;
        let Some(saved) = self.head.load_file()? else {
            return self.head.fetch_for_new_cluster(spec, options).map(Some);
        };

        // A command that is repeated changes nothing, however far the chain has advanced since.
        if !clients.is_empty() {
            options.is_written = self
                .has_planned_state(spec, &saved)
                .map_err(|error| self.generate_failure(error))?;
        }
        Ok(Some(generate::check_unsafe_head(spec, saved, &options)?))
    }

    fn has_planned_state(&self, spec: &ClusterSpec, head: &UnsafeHead) -> Result<bool, Error> {
        let Some(root) = self.open_existing_root()? else {
            return Ok(false);
        };
        let plan = Plan::new(spec).with_payload(&head.bytes);
        generate::has_planned_state(&plan, &root, &self.write_options())
    }
}
