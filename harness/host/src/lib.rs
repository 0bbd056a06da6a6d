//! Simulated hosts, with sockets and files, for software written for tokio.
//!
//! [`net`] and [`fs`] are drop-in replacements for `tokio::net` and `tokio::fs`. In a trial, each node is a host with
//! its own address, runtime and clock. Faults can drop or delay its messages, partition it, or cut power to its disk.
//!
//! ```text
//! tokio::task, time, sync: one real runtime per host, with a paused clock     hosts
//!      │ net::TcpStream, net::UdpSocket, fs::File                              net, fs
//! ports, connections, datagrams, disks: the operating system of all hosts      kernel, disk
//!      │ one message per write
//! network links between hosts, run by the simulator                            links::Links
//! ```
//!
//! # What software sees under each fault
//!
//! | fault | on TCP | on UDP |
//! |---|---|---|
//! | `loss` | this and later writes are delayed by 200 ms, 400 ms or more; eventually `TimedOut` | the datagram is dropped |
//! | `duplication`, `reordering` | at most a delay | datagrams are duplicated or reordered |
//! | `corruption` | no effect | one bit is flipped |
//! | `delay`, partitions | no data, eventually `TimedOut`; the other direction may still work | late or lost datagrams |
//! | `crash` that keeps the disk | the process dies: `ConnectionReset`, then `ConnectionRefused` | lost datagrams |
//! | `crash` with a power loss | no response until the host restarts, then `ConnectionReset` | lost datagrams |
//! | `pause` | no response, but the kernel still accepts connections and data | datagrams are queued |
//! | `slow` | the software runs for only one millisecond in every N | the same |
//!
//! Clock skew affects `SystemTime`, and clock drift also affects `tokio::time`. After a pause, all expired timers fire
//! at once, and queued requests may be handled before them.
//!
//! Faults also affect files. A power loss discards unsynced changes according to ext4's rules: contents need
//! [`fs::File::sync_all`], and a rename needs a later fsync. A lost write may be torn. An fsync can be slow or fail.
//! After a failure, the data is lost even if the next fsync succeeds, so the software should exit and reload its files.
//! Writes fail on a full disk. Software that exits after such an error is restarted.
//!
//! Three faults destroy synced data. After a `lying-sync`, a power loss discards changes whose fsync succeeded. A
//! `bit-flip` corrupts one bit in a file, and a `wipe` erases the disk. The software may then exit, in which case it
//! stays down. These faults are injected only if a trial requests them, or declares with `Trial::survives` that it
//! tolerates them on a minority of servers.
//!
//! A thread runs one simulation at a time. This crate does not choose faults: [`links::Links`] decides how each message
//! is delivered.

pub mod disk;
pub mod fs;
pub mod hosts;
pub mod kernel;
pub mod links;
pub mod net;
mod process;
pub(crate) mod wakeups;

pub use disk::Loss;
pub use kernel::Draw;
