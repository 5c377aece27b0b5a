//! Tests of the rendering of cluster status.
