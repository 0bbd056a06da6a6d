//! The files of a program: what a power loss leaves of them, and their times.
//!
//! A program works on real files, and the kernel executes its calls. The [`follower`] only watches, and notes on the machine's
//! [`disk`] which bytes and names have changed: see [`writes`] and [`names`]. A sync copies the changed pages into an [`image`] of
//! what is durable. The crate `squall-durability` has the rules for that, and reaches the files through [`disk_files`].
//!
//! At a power loss, those rules decide which of the other changes reach the image. The files are then written anew from it, and
//! their differences are reported as [`losses`]. Faults are aimed at the [`rare_calls`].
//!
//! The disk has every file that a program can write, apart from those in `/run` and `/dev/shm`: see [`places`].
//!
//! The tracer finds the files that a call names by their [`paths`], and corrects their [`times`]. A program without a sealed
//! machine has no disk; [`synced_files`] is a simpler model for it, which Squall itself does not use.

mod attributes;
pub(crate) mod disk;
mod disk_files;
pub(crate) mod follower;
mod image;
mod losses;
mod names;
pub(crate) mod paths;
pub(crate) mod places;
pub(crate) mod rare_calls;
pub(crate) mod synced_files;
pub(crate) mod times;
pub(crate) mod writes;

pub(crate) use attributes::Attributes;
pub(crate) use disk_files::data_pages;

use super::calls::requests::FileRequest;
use super::threads::runner::Runner;
use super::threads::thread::{Handling, Thread};

use follower::DiskFollower;

/// Handles a call that changes or describes files.
pub(crate) fn handle(
    thread: &mut Thread,
    request: FileRequest,
    follower: &DiskFollower,
    runner: &mut Runner<'_>,
) -> Handling {
    match request {
        FileRequest::Open(open) => names::open(thread, open, follower, runner),
        FileRequest::ChangeName(change) => names::change(thread, change, follower, runner),
        FileRequest::Resize(resize) => names::resize(thread, resize, follower, runner),
        FileRequest::Describe(file) => times::describe(thread, file, follower, runner),
        FileRequest::DescribeExtended(file) => times::describe_extended(thread, file, follower, runner),
        FileRequest::SetTimes(set) => times::set(thread, set, follower, runner),
        FileRequest::Map { descriptor, is_writable } => {
            writes::map(thread, descriptor, is_writable, follower)
        }
        FileRequest::MakeWritable(range) => writes::make_writable(thread, range, follower),
        FileRequest::Submit { requests, count } => writes::submit(thread, requests, count, follower, runner),
        FileRequest::Sync(sync) => follower.sync(thread, sync),
    }
}
