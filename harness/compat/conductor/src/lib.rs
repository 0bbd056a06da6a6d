//! The former name of [`squall_tracer`]. New code should depend on `squall-tracer` directly.

pub use squall_tracer::*;
