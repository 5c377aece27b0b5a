//! Tests of `verify` on state directories: its findings, its startup forecast and its advice.

mod actions;
mod addresses;
mod copied_state;
mod directory_layout;
mod disk_loss;
mod fault_tolerance;
mod finding_ids;
mod finding_limits;
mod findings;
mod fixture;
mod html_report;
mod membership;
mod preflight;
mod printed_recovery;
mod remediation;
mod repair_choice;
mod rollback;
mod running_servers;
mod salvage_first;
mod separate_clusters;
mod server_order;
mod snapshot_checks;
mod start_order;
mod systemd_service;
mod text_output;
mod unused_state;
