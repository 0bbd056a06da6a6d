//! Saves and restores a program's processes. Restoring has two phases.
//!
//! First, [`family`] recreates each process with its PID, parent, executable and threads, without running any of its
//! code. Then each process gets back its [`memory`], descriptors, [`settings`] and per-[`thread`] state.

mod family;
mod memory;
mod protection_keys;
mod settings;
mod thread;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::{fs, io};

use libc::pid_t;

use self::family::{ProcessIds, RestoredThreads, Zombie};
use self::memory::AddressSpace;
use self::settings::Settings;
use self::thread::{StopState, ThreadImage};
use super::descriptors::Opened;
use super::descriptors::table::Table;
use super::kernel::{checked, number, read_text};
use super::remote::Remote;
use super::sources::{FileId, Files, UnlinkedFiles, is_removed};
use super::store::Store;
use super::{obstacle, refuse};
use crate::linux::Sandbox;

/// `KCMP_VM`, `KCMP_FILES` and `KCMP_FS`. After a restore, threads share all of these, and processes share none.
const RESOURCES: [libc::c_int; 3] = [1, 2, 3];

/// A program's saved processes, ordered by their PID in the sandbox.
pub(super) struct ProcessTree(Vec<Process>);

struct Process {
    process_ids: ProcessIds,
    zombies: Vec<Zombie>,
    executable: PathBuf,
    table: Table,
    memory: AddressSpace,
    settings: Settings,
    /// The saved threads, starting with the thread group leader.
    threads: Vec<ThreadImage>,
}

/// The resources needed to restore the state of newly created processes.
pub(super) struct RestoreContext<'a> {
    pub(super) machine: &'a Sandbox,
    pub(super) files: &'a Files<'a>,
    pub(super) opened: &'a Opened,
    pub(super) store: &'a Store,
}

impl ProcessTree {
    /// Saves the processes that own the given descriptor tables. `locked` has the files whose locks no descriptor
    /// holds.
    pub(super) fn save(
        tables: Vec<Table>,
        machine: &Sandbox,
        locked: &BTreeSet<FileId>,
        unlinked: &mut UnlinkedFiles,
        store: &mut Store,
    ) -> io::Result<Self> {
        let mut processes: Vec<Process> = Vec::new();
        for table in tables {
            let (id, owner) = (table.process, obstacle::of_process(machine, Some(table.process)));
            for other in &processes {
                if shared_resources(id, other.table.process)? > 0 {
                    return refuse(
                        "memory, descriptors or a working directory in common with another process",
                    )
                    .map_err(owner);
                }
            }
            processes.push(Process::save(table, machine, locked, unlinked, store).map_err(owner)?);
        }
        processes.sort_by_key(|process| process.process_ids.number);
        Ok(Self(processes))
    }

    pub(super) fn fill(
        &self,
        restored_threads: &RestoredThreads,
        context: &RestoreContext<'_>,
    ) -> io::Result<()> {
        for Process { process_ids, table, memory, settings, threads, .. } in &self.0 {
            let remote = &mut Remote::new(restored_threads.id_of(table.process));
            settings.restore(remote, process_ids.number)?;
            let fd_channel = table.open_fd_channel(remote)?;
            memory.restore(remote, &fd_channel, context)?;
            table.restore(remote, fd_channel, context.opened)?;
            settings.restore_flags(remote)?;
            threads.iter().try_for_each(|thread| {
                thread.restore(restored_threads.id_of(thread.id), process_ids.number)
            })?;
        }
        Ok(())
    }
}

impl Process {
    fn save(
        mut table: Table,
        machine: &Sandbox,
        locked: &BTreeSet<FileId>,
        unlinked: &mut UnlinkedFiles,
        store: &mut Store,
    ) -> io::Result<Self> {
        let id = table.process;
        for view in ["root", "ns/mnt", "ns/user", "ns/pid_for_children", "ns/ipc"] {
            if fs::read_link(format!("/proc/{id}/{view}"))? != fs::read_link(machine.boot().about(view))? {
                return refuse("its own root directory or namespace");
            }
        }
        for (link, what) in [("cwd", "working directory"), ("exe", "executable")] {
            if is_removed(&fs::read_link(format!("/proc/{id}/{link}"))?) {
                return refuse(format!("a deleted {what}"));
            }
        }
        let threads = threads_of(id)?;
        for thread in &threads {
            if shared_resources(id, *thread)? < RESOURCES.len() {
                return refuse("a thread with its own descriptors or working directory");
            }
        }
        let (settings, memory) = StopState::read(id)?.lend(id, |remote| {
            table.complete(remote)?;
            Ok((Settings::read(remote)?, AddressSpace::save(remote, locked, unlinked, store)?))
        })?;
        Ok(Self {
            process_ids: ProcessIds::read(id)?,
            zombies: Zombie::children_of(id, &threads)?,
            executable: fs::read_link(format!("/proc/{id}/exe"))?,
            threads: threads.into_iter().map(ThreadImage::save).collect::<io::Result<_>>()?,
            table,
            memory,
            settings,
        })
    }
}

/// Counts the [`RESOURCES`] that two threads share.
fn shared_resources(one: pid_t, other: pid_t) -> io::Result<usize> {
    let order = |resource: libc::c_int| {
        // SAFETY: the call takes no pointers.
        checked("kcmp", unsafe { libc::syscall(libc::SYS_kcmp, one, other, resource, 0, 0) })
    };
    RESOURCES.into_iter().map(|resource| Ok(usize::from(order(resource)? == 0))).sum()
}

fn threads_of(process: pid_t) -> io::Result<Vec<pid_t>> {
    let entries = fs::read_dir(format!("/proc/{process}/task"))?;
    entries.map(|entry| Ok(number(entry?.file_name().to_str(), 10)? as pid_t)).collect()
}

/// Returns the given fields of `/proc/PID/stat`, numbered as in proc(5).
fn statistics<const N: usize>(process: pid_t, numbers: [usize; N]) -> io::Result<[u64; N]> {
    let line = read_text(format!("/proc/{process}/stat"))?;
    // The second field is the command name, which may contain spaces.
    let (_, from_third) = line.rsplit_once(") ").unwrap_or_default();
    let mut values = [0; N];
    for (value, nth) in values.iter_mut().zip(numbers) {
        *value = number(from_third.split_whitespace().nth(nth - 3), 10)?;
    }
    Ok(values)
}
