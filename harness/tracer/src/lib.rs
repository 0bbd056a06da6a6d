//! Runs an unmodified Linux program in simulated time: any executable, in any language.
//!
//! A [`Program`] gets its time and its random numbers from its tracer, and its threads run one at a time, in an order that
//! depends on nothing else. So it does the same in every run that gives it the same input at the same times.
//!
//! ```
//! use squall_tracer::{Command, Program};
//!
//! # if squall_tracer::self_check().is_err() { return Ok(()) }
//! let command = Command::new("date").arg("+%s").env("PATH", "/usr/bin:/bin");
//! let mut program = Program::launch(&command, 7, 0)?;
//! program.run(0);
//! assert_eq!(program.take_output(), b"1700000000\n");
//! # Ok::<(), squall_tracer::LaunchError>(())
//! ```
//!
//! # How it works
//!
//! The tracer is the program's debugger (ptrace). A filter of the kernel (seccomp) stops the program at the system calls that
//! wait, and at those that read the time or random numbers; all others run at full speed. The tracer executes what the call
//! asks for in simulated time. The functions that read clocks without a system call (the vDSO) are replaced when the program
//! starts.
//!
//! One table classifies all system calls; `docs/system-calls.md` is made from it. A call that would block is parked and tried again,
//! also one that the table lets pass.
//!
//! # Limits
//!
//! - Linux on x86-64. [`self_check`] says whether this machine allows it.
//! - A thread that waits in a loop loses its turn, at the same place in every run if the loop changes nothing.
//! - A program that computes for two seconds while its other threads could run is interrupted. Such a run may not
//!   repeat, and [`Program::was_interrupted`] says so.
//! - Simulated time passes only while the program waits, apart from a little for each look at a clock.
//!
//! This crate carries out the faults of one machine: those of its disk, and stalls of its threads. Its caller decides when they
//! happen, and carries the traffic between machines. The crate knows nothing of plans, workloads and histories.
//!
//! This is an internal crate of Squall. Depend on `squall`, which offers what users need of it.

mod command;
mod container;
mod limits;
mod machine_faults;
mod writers;

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod linux;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
use linux as platform;

#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
#[path = "other_platforms.rs"]
mod platform;

#[doc(hidden)]
pub use command::Traffic;
pub use command::{Command, EPOCH_S, End, LaunchError};
#[doc(hidden)]
pub use container::{Account, ContainerFiles, Mount};
#[doc(hidden)]
pub use limits::{
    Cutoff, DISK_BYTES, Preemption, THREADS_MAX, WaitingLoop, are_programs_interrupted, interrupt_programs,
};
#[doc(hidden)]
pub use machine_faults::{
    DiskConditions, FailingSyncs, FileDamage, Fullness, MachineActivity, Span, SpanKind, StallChoice, Stalls,
};
#[doc(hidden)]
pub use platform::{
    DATA_DIRECTORY, Equipment, HostFiles, NetworkCard, Routes, SealedMachine, Snapshot, settle_network,
};
pub use platform::{Program, SyncedFiles, gain_network_rights, isolate_network, take_processor_time, widen};
#[doc(hidden)]
pub use squall_durability::{Rules as DiskRules, Tearing};
#[doc(hidden)]
pub use squall_model::machine::{DiskAct, DiskError, Loss, RareCall, Spared, StallPlace, Wait, WaitReason};
#[doc(hidden)]
pub use writers::WriterFiles;

/// Checks that this machine can give nodes addresses of their own.
///
/// # Errors
///
/// The reason why it cannot.
#[doc(hidden)]
pub fn check_own_addresses() -> Result<(), LaunchError> {
    let check = std::thread::spawn(|| NetworkCard::new([10, 0, 0, 1].into()).map(drop));
    check.join().expect("the check does not panic")
}

/// Checks that this machine allows snapshots, by resuming a shell with a child.
///
/// # Errors
///
/// The reason why it does not.
#[doc(hidden)]
pub fn check_snapshots() -> Result<(), LaunchError> {
    let check = std::thread::spawn(|| {
        let command =
            Command::new("/bin/sh").arg("-c").arg("(read code; exit $code); exit").folder(DATA_DIRECTORY);
        let (card, routes) = (NetworkCard::new([10, 0, 0, 1].into())?, Routes::default());
        let machine = SealedMachine::in_current_network("check", &HostFiles::new(&[]), DISK_BYTES)?;
        let mut program = card.enter(|| Program::launch_on(&machine, &command, 0, 0))?;
        program.join_own_network(&routes, 1, &card);
        program.run(0);
        let equipment = Equipment { machines: vec![machine], cards: vec![card], routes: vec![routes] };
        let resumed =
            Snapshot::take(&equipment, &[&program], 64 << 20).and_then(|snapshot| snapshot.resume());
        let (_equipment, mut copies) =
            resumed.map_err(|error| LaunchError::Untraceable(error.to_string()))?;
        copies[0].write_input(b"7\n");
        copies[0].run(1_000_000_000);
        match copies[0].end() {
            Some(End::Exited(7)) => Ok(()),
            end => Err(LaunchError::Untraceable(format!("the copy of a shell ended with {end:?}"))),
        }
    });
    check.join().expect("the check does not panic")
}

/// Checks that this machine can run programs in simulated time and on sandboxes, by running one.
///
/// # Errors
///
/// The reason why it cannot.
pub fn self_check() -> Result<(), LaunchError> {
    let command =
        Command::new("/bin/sh").arg("-c").arg("echo >/tmp/file && test -d /proc/$$").folder(DATA_DIRECTORY);
    // A thread of its own, because the programs of a thread share its CPU.
    let check = std::thread::spawn(move || {
        let machine = SealedMachine::new("check", &HostFiles::new(&[]))?;
        let mut program = Program::launch_on(&machine, &command, 0, 0)?;
        program.run(0);
        match program.end() {
            Some(End::Exited(0)) => Ok(()),
            end => Err(LaunchError::Untraceable(format!("a shell ended with {end:?}"))),
        }
    });
    check.join().expect("the check does not panic")
}
