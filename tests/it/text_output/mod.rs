//! Snapshots of the text that the checking and repairing commands print, so that a change of
//! wording is visible in review.

mod backup_restore;
mod explain;
mod incident_length;
mod recover;
mod repeated_findings;
mod salvage;
mod verify_advice;
mod verify_findings;
