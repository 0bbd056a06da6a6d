//! The users of a container. The kernel knows only one, so the tracer keeps the [`credentials`] of each thread and the [`owners`]
//! of files, and answers the calls that ask for them.
//!
//! Entry scripts need that much: they begin as root, give their data to a user, and become that user. No permission of a file is
//! enforced.

mod credentials;
mod owners;

use std::collections::BTreeMap;
use std::path::Path;

use libc::pid_t;

use crate::{Account, ContainerFiles};

use super::calls::requests::NamedFile;
use super::calls::user_calls::UserRequest;
use super::files::paths;
use super::threads::runner::Runner;
use super::threads::thread::{Handled, Handling, Thread};
use super::tracing::memory::{Address, BadAddress};

use credentials::Credentials;
use owners::Owners;

/// The most groups of a thread: `NGROUPS_MAX` of Linux.
const GROUPS_MAX: u32 = 1 << 16;

/// The users of all programs of a container.
#[derive(Clone, Debug)]
pub(crate) struct Users {
    /// The credentials by the numbers that threads have on the machine. They stay until a new thread gets the number.
    threads: BTreeMap<pid_t, Credentials>,
    pub(crate) owners: Owners,
}

impl Users {
    pub(crate) fn new(files: &ContainerFiles) -> Self {
        Self { threads: BTreeMap::new(), owners: Owners::new(files) }
    }

    /// Notes the first thread of a program.
    pub(crate) fn log_in(&mut self, thread: &Thread, account: &Account) {
        self.threads.insert(thread.own_id, Credentials::of(account));
    }

    /// Gives the credentials of a thread to the one with this number on the machine.
    pub(crate) fn pass_on(&mut self, from: &Thread, to: pid_t) {
        self.threads.insert(to, self.of(from).clone());
    }

    fn of(&self, thread: &Thread) -> &Credentials {
        &self.threads[&thread.own_id]
    }

    /// Returns the user and the group of a file. One that the tracer does not know, such as a pipe, belongs to the thread that asks.
    fn owner(&self, thread: &Thread, path: Option<&Path>) -> (u32, u32) {
        path.and_then(|path| self.owners.get(path)).unwrap_or(self.of(thread).effective())
    }

    pub(crate) fn note_creation(&mut self, thread: &Thread, path: &Path) {
        self.owners.set(path, self.of(thread).effective());
    }

    /// Writes the user and the group of a file to a place in its description.
    pub(crate) fn show_owner(
        &self,
        thread: &Thread,
        file: NamedFile,
        place: Address,
    ) -> Result<(), BadAddress> {
        let (user, group) = self.owner(thread, paths::real_path(thread.id, file).as_deref());
        write_ids(thread, place, &[user, group])
    }

    pub(crate) fn handle(
        &mut self,
        thread: &mut Thread,
        request: UserRequest,
        runner: &mut Runner<'_>,
    ) -> Handling {
        let own = self.threads.get_mut(&thread.own_id).expect("every thread has credentials");
        Ok(match request {
            UserRequest::GetReal(kind) => thread.skip(own.ids(kind).real.into()),
            UserRequest::GetEffective(kind) => thread.skip(own.ids(kind).effective.into()),
            UserRequest::GetAll(kind, places) => {
                for (place, id) in places.into_iter().zip(own.ids(kind).all()) {
                    write_ids(thread, place, &[id])?;
                }
                thread.skip(0)
            }
            UserRequest::Set(kind, change) => {
                thread.fail(if own.change(kind, change) { 0 } else { libc::EPERM })
            }
            UserRequest::GetGroups { room: 0, .. } => thread.skip(own.groups.len() as i64),
            UserRequest::GetGroups { room, .. } if (room as usize) < own.groups.len() => {
                thread.fail(libc::EINVAL)
            }
            UserRequest::GetGroups { place, .. } => {
                write_ids(thread, place, &own.groups)?;
                thread.skip(own.groups.len() as i64)
            }
            UserRequest::SetGroups { count, .. } if count > GROUPS_MAX => thread.fail(libc::EINVAL),
            UserRequest::SetGroups { count, place } => {
                let group = |index| thread.memory().read_u32(place.plus(4 * u64::from(index)));
                own.groups = (0..count).map(group).collect::<Result<_, _>>()?;
                thread.skip(0)
            }
            UserRequest::ChangeOwner { file, user, group } => self.change_owner(thread, file, user, group),
            UserRequest::GetPeer { place, length } => {
                // The answer has the process, the user and the group.
                if runner.execute(thread)? == 0
                    && thread.memory().read_u32(length)? as usize == size_of::<libc::ucred>()
                    && let Some(peer) = self.threads.get(&(thread.memory().read_u32(place)? as pid_t))
                {
                    write_ids(thread, place.plus(4), &<[u32; 2]>::from(peer.effective()))?;
                }
                Handled::Continues
            }
        })
    }

    fn change_owner(
        &mut self,
        thread: &Thread,
        file: NamedFile,
        user: Option<u32>,
        group: Option<u32>,
    ) -> Handled {
        let Some(path) = paths::real_path(thread.id, file) else {
            // The tracer cannot follow a link such as /dev/stdout.
            let is_of_kernel = |path: &Path| path.starts_with("/proc") || path.starts_with("/dev");
            let exists = paths::absolute(thread.id, file.path).as_deref().is_some_and(is_of_kernel);
            return thread.fail(if exists { 0 } else { libc::ENOENT });
        };
        let (old_user, old_group) = self.owner(thread, Some(&path));
        let user = user.unwrap_or(old_user);
        if user != old_user && !self.of(thread).is_root() {
            return thread.fail(libc::EPERM);
        }
        self.owners.set(&path, (user, group.unwrap_or(old_group)));
        thread.skip(0)
    }
}

fn write_ids(thread: &Thread, place: Address, ids: &[u32]) -> Result<(), BadAddress> {
    let bytes: Vec<u8> = ids.iter().copied().flat_map(u32::to_ne_bytes).collect();
    thread.memory().write(place, &bytes)
}
