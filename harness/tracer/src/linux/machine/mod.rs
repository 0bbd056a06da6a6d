//! Sandboxes, and launching programs inside them.
//!
//! A program must see the same environment in every run and leave nothing behind. The [`sandbox`] module gives it
//! private namespaces and an in-memory root: [`layout`] defines the root's contents, and [`host_files`] selects the
//! visible host files. The tracer emulates what namespaces cannot isolate; see [`resources`].
//!
//! [`launch`] creates the process, which enters the sandbox through prepared [`steps`], installs the seccomp filter and
//! executes the program. After every `execve`, the newly [`loaded`] program is given simulated clocks and random bytes,
//! and its [`random_instructions`] are patched to trap. Each [`boot`] lasts until the next power loss.
//!
//! A container can [`restart`] within a boot, and can mount volumes from the run's shared [`storage`]. Without root,
//! its bind mounts may need a [`host_copy`].

pub(crate) mod boot;
pub(crate) mod file_limit;
pub(crate) mod host_copy;
pub(crate) mod host_files;
pub(crate) mod host_reads;
pub(crate) mod launch;
pub(crate) mod layout;
pub(crate) mod loaded;
mod mount_table;
pub(crate) mod random_instructions;
pub(crate) mod resources;
mod restart;
pub(crate) mod sandbox;
pub(crate) mod saved;
pub(crate) mod steps;
pub(crate) mod storage;
