//! The machine on which a program runs, and its start there.
//!
//! A program must see the same world in every run, and must leave nothing behind. A [`sealed`] machine gives it namespaces of its
//! own, with a root directory in memory: [`layout`] says what is in it, and [`host_files`] what it shows of the host. What
//! namespaces cannot hide is answered by the tracer: see [`resources`].
//!
//! [`launch`] creates the process, which enters the machine by prepared [`steps`], installs the filter and executes the program.
//! Before its first instruction, and after each later `execve`, the program that was [`loaded`] gets its clocks and random bytes,
//! and loses its [`random_instructions`]. A machine runs from one [`boot`] to its next power loss.

pub(crate) mod boot;
pub(crate) mod host_files;
pub(crate) mod host_reads;
pub(crate) mod launch;
pub(crate) mod layout;
pub(crate) mod loaded;
pub(crate) mod random_instructions;
pub(crate) mod resources;
pub(crate) mod saved;
pub(crate) mod sealed;
pub(crate) mod steps;
