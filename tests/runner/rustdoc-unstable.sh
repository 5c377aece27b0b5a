#!/bin/sh
# Runs rustdoc with its unstable options enabled. If Cargo itself saw this variable, it would rebuild many dependencies.
RUSTC_BOOTSTRAP=1 exec rustdoc "$@"
