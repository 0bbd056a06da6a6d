//! Breakpoints in a server's own code, for code coverage and for stalls at function entries.
//!
//! A [`code_map`] lists the sites of an executable: its function entries and, if it has [`lines`], its basic blocks.
//! [`breakpoints`] replaces the start of a site with a breakpoint, and restores it at the first hit. A hit takes no
//! simulated time and is not counted, so it does not change the run.
//!
//! The [`collector`] records the sites that any run has reached, and those get no further breakpoints.
//! [`function_stalls`] selects the entries at which a fault may stall a thread.

pub(crate) mod breakpoints;
mod code_map;
pub(crate) mod collector;
mod dwarf_lines;
mod function_stalls;
mod go_lines;
mod lines;
