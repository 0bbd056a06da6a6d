//! Sockets and files for software that is written for tokio, on hosts that exist only in a simulated run.
//!
//! [`net`] has the types of `tokio::net` and [`fs`] those of `tokio::fs`, under the same names. In a trial, each
//! node of the system is a host with its own address, its own runtime and its own clock, and a
//! fault can lose, delay or cut what it sends, and take the power from its disk.
//!
//! ```text
//! tokio::task, time, sync: one real runtime per host, with a paused clock     hosts
//!      │ net::TcpStream, net::UdpSocket, fs::File                              net, fs
//! ports, connections, datagrams, disks: the operating system of all hosts      kernel, disk
//!      │ one message per write
//! the links between the hosts: the simulation decides                          links::Links
//! ```
//!
//! # What software sees under each fault
//!
//! | fault | on TCP | on UDP |
//! |---|---|---|
//! | `loss` | the write and everything behind it come 200 ms, 400 ms or more later, in the end `TimedOut` | the datagram is gone |
//! | `duplication`, `reordering` | nothing, at most a delay | as the names say |
//! | `corruption` | nothing | one bit is wrong |
//! | `delay`, partitions | silence, in the end `TimedOut`; the other direction may go on | late or lost datagrams |
//! | `crash` that keeps the disk | the process ends: `ConnectionReset`, then `ConnectionRefused` | lost datagrams |
//! | `crash` with a power loss | nothing until the host is back, then `ConnectionReset` | lost datagrams |
//! | `pause` | connected, but silent: the system still accepts connections and data | datagrams wait |
//! | `slow` | the software runs in one of so many milliseconds | the same |
//!
//! A wrong clock changes `SystemTime`, and at a wrong rate also `tokio::time`. After a pause, all timers that became due fire at
//! once, and requests that have waited may come before them.
//!
//! Files suffer as well. A power loss takes changes that were not synced, by the rules of ext4: contents need
//! [`fs::File::sync_all`], and a rename needs a later sync. A lost write may be torn. A sync can be slow or fail; after a failure the
//! data is lost even if the next sync succeeds, so the software should end, and read its files anew. Writes fail on a full disk.
//! Software that ends after such an error is started again.
//!
//! Three faults take data that was synced. After a `lying-sync`, a power loss undoes changes whose sync had succeeded. After a
//! `bit-flip`, one bit of a file is wrong. After a `wipe`, the disk is empty. Software may then end, and stays down. These faults
//! occur only if a trial names them, or declares with `Trial::survives` that a minority of its servers may suffer them.
//!
//! A thread has one simulation at a time. This crate knows no faults: it asks [`links::Links`] about every message.

#[doc(hidden)]
pub mod disk;
pub mod fs;
#[doc(hidden)]
pub mod hosts;
#[doc(hidden)]
pub mod kernel;
#[doc(hidden)]
pub mod links;
pub mod net;
mod process;
pub(crate) mod wakeups;

pub use disk::{DiskFaults, Loss};
pub use kernel::Draw;
