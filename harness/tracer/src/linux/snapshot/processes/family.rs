//! Recreates the process tree: empty processes and threads with their original IDs, parents, process groups and
//! sessions.
//!
//! All of them are cloned from a helper that is launched like a normal program, so they inherit its namespaces, seccomp
//! filter and time page.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use libc::{c_int, pid_t};

use super::{Process, ProcessTree, statistics};
use crate::linux::machine::launch;
use crate::linux::snapshot::kernel::{field, number, read_text};
use crate::linux::snapshot::numbers::{PidAllocator, SPARE};
use crate::linux::snapshot::refuse;
use crate::linux::snapshot::remote::Remote;
use crate::linux::time::page::TimePage;
use crate::linux::tracing::ptrace::{self, Stop};
use crate::linux::tracing::status::Status;

/// The PID of the sandbox's init process, which adopts orphans.
const INIT: pid_t = 1;
/// `clone` flags for creating a child, a sibling and a thread.
const CHILD: c_int = libc::SIGCHLD;
const SIBLING: c_int = libc::SIGCHLD | libc::CLONE_PARENT;
const THREAD: c_int = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM;

/// A process's PID, parent PID, process group and session, as seen inside its sandbox.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ProcessIds {
    pub(super) number: pid_t,
    parent: pid_t,
    group: pid_t,
    session: pid_t,
}

impl ProcessIds {
    pub(super) fn read(process: pid_t) -> io::Result<Self> {
        let status = read_text(format!("/proc/{process}/status"))?;
        let id = |name| field(&status, name, 10).map(|id| id as pid_t);
        let parent = Status::read(id("PPid:")?).own_id().ok_or(io::ErrorKind::NotFound)?;
        Ok(Self { number: id("NSpid:")?, parent, group: id("NSpgid:")?, session: id("NSsid:")? })
    }
}

/// A child that has exited but has not been reaped yet.
pub(super) struct Zombie {
    number: pid_t,
    code: c_int,
    leads_session: bool,
}

impl Zombie {
    pub(super) fn children_of(process: pid_t, threads: &[pid_t]) -> io::Result<Vec<Self>> {
        const EXIT_STATUS: usize = 52;
        let mut zombies = Vec::new();
        for thread in threads {
            for child in read_text(format!("/proc/{process}/task/{thread}/children"))?.split_whitespace() {
                let child = number(Some(child), 10)? as pid_t;
                if Status::read(child).state() == Some('Z') {
                    let [status] = statistics(child, [EXIT_STATUS])?.map(|status| status as c_int);
                    if !libc::WIFEXITED(status) {
                        return refuse("an unreaped child that was killed by a signal");
                    }
                    let ProcessIds { number, session, .. } = ProcessIds::read(child)?;
                    zombies.push(Self {
                        number,
                        leads_session: session == number,
                        code: libc::WEXITSTATUS(status),
                    });
                }
            }
        }
        Ok(zombies)
    }
}

/// The threads created by a restore. They are killed on drop unless ownership has passed to a program.
#[derive(Default)]
pub(in crate::linux::snapshot) struct RestoredThreads {
    /// The live threads, in creation order.
    alive: Vec<pid_t>,
    by_old_id: BTreeMap<pid_t, pid_t>,
}

impl RestoredThreads {
    /// Maps a saved thread ID to the restored thread's ID. A thread that had already exited maps to an unused ID.
    pub(in crate::linux::snapshot) fn id_of(&self, old: pid_t) -> pid_t {
        self.by_old_id.get(&old).copied().unwrap_or(pid_t::MAX)
    }

    pub(in crate::linux::snapshot) fn hand_over(mut self) {
        self.alive.clear();
    }

    fn end(&mut self, process: pid_t) {
        self.alive.retain(|id| *id != process);
        launch::end(process);
    }
}

impl Drop for RestoredThreads {
    fn drop(&mut self) {
        self.alive.iter().for_each(|id| ptrace::send_signal(*id, libc::SIGKILL));
        // The kernel reports a thread group leader's exit last.
        self.alive.iter().rev().copied().for_each(launch::wait_for_end);
    }
}

/// A restored process from which others can be cloned, and its executable.
#[derive(Clone, Copy)]
struct Creator<'a> {
    id: pid_t,
    executable: &'a Path,
}

struct ProcessTreeBuilder<'a> {
    family: &'a [Process],
    time: &'a TimePage,
    numbers: &'a PidAllocator,
    restored_threads: RestoredThreads,
    /// The highest helper PID in use. Launching the first helper consumes two.
    spare: pid_t,
}

impl ProcessTree {
    /// Creates all processes and threads. `launch` starts a program, and stops it before its first instruction.
    pub(in crate::linux::snapshot) fn create(
        &self,
        launch: impl FnOnce(&Path) -> io::Result<pid_t>,
        time: &TimePage,
        numbers: &PidAllocator,
    ) -> io::Result<RestoredThreads> {
        let mut builder = ProcessTreeBuilder {
            family: &self.0,
            time,
            numbers,
            restored_threads: RestoredThreads::default(),
            spare: SPARE + 2,
        };
        let executable = &self.0[0].executable;
        numbers.set_last(SPARE)?;
        let helper = Creator { id: launch(executable)?, executable };
        builder.restored_threads.alive.push(helper.id);
        time.install(helper.id)?;

        let mut helpers = vec![helper.id];
        for leader in self
            .0
            .iter()
            .filter(|one| one.process_ids.parent == INIT && one.process_ids.session == one.process_ids.number)
        {
            builder.create(leader, helper, SIBLING)?;
        }
        // A daemon's session leader has exited, so a helper must take its place.
        let mut sessions: BTreeSet<pid_t> =
            self.0.iter().map(|process| process.process_ids.session).collect();
        for Process { process_ids, zombies, .. } in &self.0 {
            sessions.retain(|leader| {
                *leader != process_ids.number && zombies.iter().all(|zombie| zombie.number != *leader)
            });
        }
        for session in sessions {
            let id = builder.spawn(helper.id, SIBLING, session)?;
            helpers.push(id);
            builder.begin_session(Creator { id, ..helper }, session)?;
        }
        builder.join_groups()?;
        helpers.into_iter().for_each(|id| builder.restored_threads.end(id));
        Ok(builder.restored_threads)
    }
}

impl<'a> ProcessTreeBuilder<'a> {
    /// Creates a process with its threads and all its descendants.
    fn create(&mut self, process: &'a Process, creator: Creator<'a>, flags: c_int) -> io::Result<()> {
        let Process { process_ids, executable, .. } = process;
        let own = Creator { id: self.spawn(creator.id, flags, process_ids.number)?, executable };
        self.restored_threads.by_old_id.insert(process.table.process, own.id);
        if executable != creator.executable {
            self.load(own)?;
        }
        let children = self.family.iter().filter(|child| child.process_ids.parent == process_ids.number);
        let (later, earlier): (Vec<_>, Vec<_>) = children.partition(|child| {
            [process_ids.session, child.process_ids.number].contains(&child.process_ids.session)
        });
        earlier.into_iter().try_for_each(|child| self.create(child, own, CHILD))?;
        if process_ids.session == process_ids.number {
            self.begin_session(own, process_ids.session)?;
        } else if process_ids.group == process_ids.number {
            Remote::new(own.id).call(libc::SYS_setpgid, &[0, 0])?;
        }
        later.into_iter().try_for_each(|child| self.create(child, own, CHILD))?;
        for Zombie { number, code, leads_session } in &process.zombies {
            let id = self.spawn(own.id, CHILD, *number)?;
            if *leads_session {
                self.begin_session(Creator { id, ..own }, *number)?;
            }
            Remote::new(id).leave(libc::SYS_exit_group, &[*code as u64])?;
            self.restored_threads.alive.retain(|other| *other != id);
        }
        for thread in &process.threads[1..] {
            let id = self.spawn(own.id, THREAD, thread.number)?;
            self.restored_threads.by_old_id.insert(thread.id, id);
        }
        Ok(())
    }

    /// Makes a restored process a session leader, and creates the session's orphans.
    fn begin_session(&mut self, leader: Creator<'a>, session: pid_t) -> io::Result<()> {
        Remote::new(leader.id).call(libc::SYS_setsid, &[])?;
        let is_orphan = |one: &&Process| {
            (one.process_ids.parent, one.process_ids.session) == (INIT, session)
                && one.process_ids.number != session
        };
        for orphan in self.family.iter().filter(is_orphan) {
            self.spare += 1;
            let parent = self.spawn(leader.id, CHILD, self.spare)?;
            self.create(orphan, Creator { id: parent, ..leader }, CHILD)?;
            self.restored_threads.end(parent);
            Remote::new(leader.id).call(libc::SYS_wait4, &[self.spare as u64, 0, libc::WNOHANG as u64])?;
            self.spare -= 1;
        }
        Ok(())
    }

    fn spawn(&mut self, creator: pid_t, flags: c_int, number: pid_t) -> io::Result<pid_t> {
        self.numbers.set_last(number - 1)?;
        let mut remote = Remote::new(creator);
        let given = remote.call(libc::SYS_clone, &[flags as u64]);
        self.restored_threads.alive.extend(remote.born);
        match (given? as pid_t == number, remote.born) {
            (true, Some(id)) => Ok(id),
            _ => refuse("a process whose PID cannot be restored"),
        }
    }

    fn load(&self, Creator { id, executable }: Creator<'_>) -> io::Result<()> {
        let mut remote = Remote::new(id);
        let path = remote.place_path(executable);
        let arguments = remote.place_words(&[path, 0]);
        match remote.leave(libc::SYS_execve, &[path, arguments, 0])? {
            Stop::Executed => self.time.install(id),
            _ => refuse(format!("executed {}, which cannot be started again", executable.display())),
        }
    }

    fn join_groups(&self) -> io::Result<()> {
        for Process { process_ids, table, .. } in self.family {
            let id = self.restored_threads.id_of(table.process);
            if process_ids.group != process_ids.number {
                Remote::new(id).call(libc::SYS_setpgid, &[0, process_ids.group as u64])?;
            }
            if ProcessIds::read(id)? != *process_ids {
                return refuse("a process whose session cannot be restored");
            }
        }
        Ok(())
    }
}
