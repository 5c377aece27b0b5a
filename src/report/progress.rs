//! Progress reporting for long operations.

/// Receives the progress of an operation, in bytes. Several threads may call it at once.
pub trait Progress: Sync {
    /// Adds to the total number of bytes that the operation will process.
    fn expect(&self, bytes: u64);
    /// Adds to the number of bytes that have been processed.
    fn advance(&self, bytes: u64);
    /// Announces the next phase of the operation, such as `compressing`. The bytes that are reported
    /// from now on belong to that phase. Some phases report none.
    fn begin_phase(&self, _name: &'static str) {}
}

/// Passing `&()` discards all progress reports.
impl Progress for () {
    fn expect(&self, _: u64) {}
    fn advance(&self, _: u64) {}
}
