//! The scripts, alert rules and dashboard that the project supplies.

mod ci_integration;
mod dashboard;
mod docker_script;
mod monitoring;
