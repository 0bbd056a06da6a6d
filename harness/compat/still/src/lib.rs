//! The former name of [`squall_libc_shim`]. New code should depend on `squall-libc-shim` directly.

pub use squall_libc_shim::*;
