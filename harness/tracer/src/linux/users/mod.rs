//! Emulates multiple users in a container. The kernel sees only one user, so the tracer tracks each thread's
//! [`credentials`] and the [`owners`] of files, and emulates the related syscalls.
//!
//! This is enough for entrypoint scripts, which start as root, `chown` their data and then switch users. File
//! permissions are not enforced.

mod credentials;
mod owners;
mod privileges;

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use libc::pid_t;

use crate::{Account, ContainerFiles, ContainerOptions};

use super::calls::requests::NamedFile;
use super::calls::user_calls::UserRequest;
use super::files::paths;
use super::machine::sandbox::Sandbox;
use super::network::nic::NetworkInterface;
use super::threads::runner::Runner;
use super::threads::thread::{Handled, Handling, Thread};
use super::tracing::memory::{Address, BadAddress};

use credentials::Credentials;
use owners::Owners;

/// The maximum number of supplementary groups (Linux's `NGROUPS_MAX`).
const NGROUPS_MAX: u32 = 1 << 16;

/// The thread credentials and file owners for all programs in a container.
#[derive(Clone, Debug)]
pub(crate) struct Users {
    /// Credentials, keyed by thread ID inside the sandbox. An entry stays until its ID is reused.
    threads: BTreeMap<pid_t, Credentials>,
    pub(crate) owners: Owners,
}

impl Users {
    pub(crate) fn new(files: &ContainerFiles, options: &ContainerOptions) -> Self {
        Self { threads: BTreeMap::new(), owners: Owners::new(files, options) }
    }

    /// Sets the storage that holds the container's shared volumes.
    pub(crate) fn with_storage(mut self, storage: Option<Sandbox>) -> Self {
        self.owners.storage = storage;
        self
    }

    /// Sets the credentials of a program's initial thread.
    pub(crate) fn log_in(&mut self, thread: &Thread, account: &Account) {
        self.threads.insert(thread.own_id, Credentials::of(account));
    }

    /// Copies the credentials of `from` to the thread whose ID in the sandbox is `to`.
    pub(crate) fn pass_on(&mut self, from: &Thread, to: pid_t) {
        self.threads.insert(to, self.of(from).clone());
    }

    fn of(&self, thread: &Thread) -> &Credentials {
        &self.threads[&thread.own_id]
    }

    /// Returns a file's UID and GID. Untracked files, such as pipes, appear to belong to the calling thread.
    fn owner(&self, thread: &Thread, path: Option<&Path>) -> (u32, u32) {
        path.and_then(|path| self.owners.get(path)).unwrap_or(self.of(thread).effective())
    }

    /// Records the owner of a new entry of `directory`. A setgid directory passes on its group.
    pub(crate) fn note_creation(&mut self, thread: &Thread, directory: &File, path: &Path) {
        let (user, mut group) = self.of(thread).effective();
        if directory.metadata().is_ok_and(|directory| directory.mode() & libc::S_ISGID != 0) {
            group = self.owner(thread, path.parent()).1;
        }
        self.owners.set(path, (user, group));
    }

    /// Patches a file's simulated UID and GID into a `stat` result.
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
        nic: Option<&NetworkInterface>,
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
            UserRequest::SetGroups { count, .. } if count > NGROUPS_MAX => thread.fail(libc::EINVAL),
            UserRequest::SetGroups { count, place } => {
                let group = |index| thread.memory().read_u32(place.plus(4 * u64::from(index)));
                own.groups = (0..count).map(group).collect::<Result<_, _>>()?;
                thread.skip(0)
            }
            UserRequest::ChangeOwner { file, user, group } => self.change_owner(thread, file, user, group),
            UserRequest::ChangeRoot if own.is_root() => privileges::change_root(thread, runner)?,
            UserRequest::ChangeRoot => thread.fail(libc::EPERM),
            UserRequest::OpenIcmp { kind } => {
                nic.map_or(Handled::Continues, |nic| privileges::open_icmp(thread, kind, nic))
            }
            UserRequest::SetLimit(limit) => privileges::set_limit(thread, limit)?,
            UserRequest::GetPeer { place, length } => {
                // The result is a `ucred`: PID, UID and GID.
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
