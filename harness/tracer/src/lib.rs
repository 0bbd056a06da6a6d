//! Runs an unmodified Linux program in simulated time: any executable, in any language.
//!
//! The tracer supplies a [`Program`]'s time and random numbers, and runs its threads one at a time in a deterministic
//! order. The program therefore behaves identically whenever it receives the same input at the same times.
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
//! The tracer attaches to the program with ptrace. A seccomp filter traps system calls that block or that read the time
//! or random numbers; all others run at native speed. The tracer emulates trapped syscalls in simulated time. The vDSO
//! functions, which read clocks without a syscall, are patched at startup.
//!
//! A single table classifies all system calls, and `docs/system-calls.md` is generated from it. A syscall that would
//! block is parked and retried, even if the table passes it through to the kernel.
//!
//! # Limits
//!
//! - Requires Linux on x86-64 or, experimentally, aarch64. [`self_check`] tests whether the host is supported.
//! - A thread in a spin loop is preempted. The preemption point is deterministic if the loop has no side effects.
//! - A thread that computes for two seconds while other threads are runnable is preempted. Such a run may not be
//!   reproducible, which [`Program::was_interrupted`] reports.
//! - Simulated time advances only while the program waits, apart from a small cost for each clock read.
//!
//! This crate injects single-machine faults: disk faults and thread stalls. The caller schedules them and forwards
//! traffic between machines. The crate is independent of plans, workloads and histories.
//!
//! This crate is internal to Squall; depend on `squall` instead.

mod absent_call;
mod command;
mod container;
mod hidden;
mod interruptions;
mod limits;
mod machine_faults;
mod writers;

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod linux;
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
use linux as platform;

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
#[path = "other_platforms.rs"]
mod platform;

pub use absent_call::AbsentCall;
pub use command::Traffic;
pub use command::{Command, EPOCH_S, End, LaunchError};
pub use container::{
    Account, BindAccess, ContainerFiles, ContainerOptions, HostCopy, MemoryOptions, Mount, SharedVolume,
};
pub use hidden::hide_from_programs;
pub use interruptions::retry_on_signal;
pub use limits::{
    Cutoff, DISK_BYTES, LoopPlace, Preemption, SpinLoop, THREADS_MAX, are_programs_interrupted,
    interrupt_programs, traced_cpu_time,
};
pub use machine_faults::{FileCorruption, MachineActivity, Span, SpanKind, StallChoice, Stalls};
pub use platform::{
    CoverageCollector, DATA_DIRECTORY, HostFiles, MachineConfig, NetworkInterface, Routes, Sandbox, Snapshot,
    copy_bind_source, maps_all_users, settle_network,
};
pub use platform::{Program, gain_network_rights, isolate_network, take_cpu_time, widen};
pub use squall_durability::{DiskConditions, FailingSyncs, Fullness, Rules as DiskRules, Tearing};
pub use squall_model::machine::{
    Awaited, CrashPoint, DiskError, FileOperation, LoggedCall, Loss, Spared, StallPlace, Wait, WaitReason,
    WaitingThreads,
};
pub use squall_model::traceable::FileValues;
pub use writers::WriterFiles;

/// Checks that the host supports giving each node its own IP address.
///
/// # Errors
///
/// Returns the reason if the host does not support this.
pub fn check_own_addresses() -> Result<(), LaunchError> {
    let check = std::thread::spawn(|| NetworkInterface::new([10, 0, 0, 1].into()).map(drop));
    check.join().expect("the check does not panic")
}

/// Checks that the host supports snapshots, by saving and restoring a shell that has a child process.
///
/// # Errors
///
/// Returns the reason if the host does not support snapshots.
pub fn check_snapshots() -> Result<(), LaunchError> {
    let check = std::thread::spawn(|| {
        let command =
            Command::new("/bin/sh").arg("-c").arg("(read code; exit $code); exit").directory(DATA_DIRECTORY);
        let (nic, routes) = (NetworkInterface::new([10, 0, 0, 1].into())?, Routes::default());
        let machine = Sandbox::in_current_network("check", &HostFiles::new(&[]), DISK_BYTES)?;
        let mut program = nic.enter(|| Program::launch_on(&machine, &command, 0, 0))?;
        program.join_own_network(&routes, 1, &nic);
        program.run(0);
        let machine_config = MachineConfig { machines: vec![machine], nics: vec![nic], routes: vec![routes] };
        let resumed =
            Snapshot::take(&machine_config, &[&program], 64 << 20).and_then(|snapshot| snapshot.resume());
        let (_machine_config, mut copies) =
            resumed.map_err(|error| LaunchError::Untraceable(error.to_string()))?;
        copies[0].write_input(b"7\n");
        copies[0].run(1_000_000_000);
        match copies[0].end() {
            Some(End::Exited(7)) => Ok(()),
            end => Err(LaunchError::Untraceable(format!("the restored test shell terminated with {end:?}"))),
        }
    });
    check.join().expect("the check does not panic")
}

/// Checks that the host can run sandboxed programs in simulated time, by running a test program.
///
/// # Errors
///
/// Returns the reason if the host does not support this.
pub fn self_check() -> Result<(), LaunchError> {
    let command = Command::new("/bin/sh")
        .arg("-c")
        .arg("echo >/tmp/file && test -d /proc/$$")
        .directory(DATA_DIRECTORY);
    // Use a separate thread, because a tracer thread is pinned to the same CPU as its programs.
    let check = std::thread::spawn(move || {
        let machine = Sandbox::new("check", &HostFiles::new(&[]))?;
        let mut program = Program::launch_on(&machine, &command, 0, 0)?;
        program.run(0);
        match program.end() {
            Some(End::Exited(0)) => Ok(()),
            end => Err(LaunchError::Untraceable(format!("the test shell terminated with {end:?}"))),
        }
    });
    check.join().expect("the check does not panic")
}
