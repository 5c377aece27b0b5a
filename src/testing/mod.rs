//! Internals that the project's own tests, benchmarks and fuzz targets need. They are not part of the
//! stable library.

pub mod recover;
pub mod verify;
