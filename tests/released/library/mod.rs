//! Programs that were written for the library of each release, as their users have them.
#![allow(clippy::field_reassign_with_default, reason = "0.2.0 allowed no other way")]

use std::error::Error;

#[path = "0.3.0/auto_traits.rs"]
mod auto_traits_0_3_0;
#[path = "0.1.0/backup.rs"]
mod backup_0_1_0;
#[path = "0.2.0/backup.rs"]
mod backup_0_2_0;
#[path = "0.8.0/block_layouts.rs"]
mod block_layouts_0_8_0;
#[path = "0.1.0/bolt.rs"]
mod bolt_0_1_0;
#[path = "0.2.0/bolt.rs"]
mod bolt_0_2_0;
#[path = "0.6.0/client_checks.rs"]
mod client_checks_0_6_0;
#[path = "0.5.0/deprecated_names.rs"]
mod deprecated_names_0_5_0;
#[path = "0.4.0/discriminants.rs"]
mod discriminants_0_4_0;
#[path = "0.5.0/discriminants.rs"]
mod discriminants_0_5_0;
#[path = "0.4.0/errors.rs"]
mod errors_0_4_0;
#[path = "0.1.0/files.rs"]
mod files_0_1_0;
#[path = "0.7.0/fixed_types.rs"]
mod fixed_types_0_7_0;
#[path = "0.9.0/forecast.rs"]
mod forecast_0_9_0;
#[path = "0.11.0/former_address.rs"]
mod former_address_0_11_0;
#[path = "0.1.0/generate.rs"]
mod generate_0_1_0;
#[path = "0.2.0/generate.rs"]
mod generate_0_2_0;
#[path = "0.3.0/handover.rs"]
mod handover_0_3_0;
#[path = "0.5.0/handover.rs"]
mod handover_0_5_0;
#[path = "0.4.0/handover_status.rs"]
mod handover_status_0_4_0;
#[path = "0.5.0/lifecycle.rs"]
mod lifecycle_0_5_0;
#[path = "0.3.0/live_error.rs"]
mod live_error_0_3_0;
#[path = "0.1.0/monitor.rs"]
mod monitor_0_1_0;
#[path = "0.2.0/monitor.rs"]
mod monitor_0_2_0;
#[path = "0.12.0/missing_directory.rs"]
mod missing_directory_0_12_0;
#[path = "0.10.0/named_parts.rs"]
mod named_parts_0_10_0;
#[path = "0.3.0/outlook.rs"]
mod outlook_0_3_0;
#[path = "0.2.0/page.rs"]
mod page_0_2_0;
#[path = "0.2.0/recover.rs"]
mod recover_0_2_0;
#[path = "0.7.0/refusals.rs"]
mod refusals_0_7_0;
#[path = "0.6.0/repair.rs"]
mod repair_0_6_0;
#[path = "0.3.0/shapes.rs"]
mod shapes_0_3_0;
#[path = "0.1.0/transfer.rs"]
mod transfer_0_1_0;
#[path = "0.4.0/undo.rs"]
mod undo_0_4_0;
#[path = "0.7.0/witnesses.rs"]
mod witnesses_0_7_0;

type Main = fn() -> Result<(), Box<dyn Error>>;

/// Each program by its path.
pub(crate) const PROGRAMS: [(&str, Main); 35] = [
    ("0.1.0/backup.rs", backup_0_1_0::main),
    ("0.1.0/bolt.rs", bolt_0_1_0::main),
    ("0.1.0/files.rs", files_0_1_0::main),
    ("0.1.0/generate.rs", generate_0_1_0::main),
    ("0.1.0/monitor.rs", monitor_0_1_0::main),
    ("0.1.0/transfer.rs", transfer_0_1_0::main),
    ("0.2.0/backup.rs", backup_0_2_0::main),
    ("0.2.0/bolt.rs", bolt_0_2_0::main),
    ("0.2.0/generate.rs", generate_0_2_0::main),
    ("0.2.0/monitor.rs", monitor_0_2_0::main),
    ("0.2.0/page.rs", page_0_2_0::main),
    ("0.2.0/recover.rs", recover_0_2_0::main),
    ("0.3.0/auto_traits.rs", auto_traits_0_3_0::main),
    ("0.3.0/handover.rs", handover_0_3_0::main),
    ("0.3.0/live_error.rs", live_error_0_3_0::main),
    ("0.3.0/outlook.rs", outlook_0_3_0::main),
    ("0.3.0/shapes.rs", shapes_0_3_0::main),
    ("0.4.0/discriminants.rs", discriminants_0_4_0::main),
    ("0.4.0/errors.rs", errors_0_4_0::main),
    ("0.4.0/handover_status.rs", handover_status_0_4_0::main),
    ("0.4.0/undo.rs", undo_0_4_0::main),
    ("0.5.0/deprecated_names.rs", deprecated_names_0_5_0::main),
    ("0.5.0/discriminants.rs", discriminants_0_5_0::main),
    ("0.5.0/handover.rs", handover_0_5_0::main),
    ("0.5.0/lifecycle.rs", lifecycle_0_5_0::main),
    ("0.6.0/client_checks.rs", client_checks_0_6_0::main),
    ("0.6.0/repair.rs", repair_0_6_0::main),
    ("0.7.0/fixed_types.rs", fixed_types_0_7_0::main),
    ("0.7.0/refusals.rs", refusals_0_7_0::main),
    ("0.7.0/witnesses.rs", witnesses_0_7_0::main),
    ("0.8.0/block_layouts.rs", block_layouts_0_8_0::main),
    ("0.9.0/forecast.rs", forecast_0_9_0::main),
    ("0.10.0/named_parts.rs", named_parts_0_10_0::main),
    ("0.11.0/former_address.rs", former_address_0_11_0::main),
    ("0.12.0/missing_directory.rs", missing_directory_0_12_0::main),
];
