//! Saves and restores the tracer's own state for a sandbox.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};

use libc::{c_int, pid_t};

use super::boot::Boot;
use super::sandbox::{Machine, Sandbox, lock};
use super::steps::Step;
use super::storage::Storage;
use crate::Stalls;
use crate::linux::files::disk::Disk;
use crate::linux::files::times::FileTimes;
use crate::linux::users::Users;

pub(crate) struct SavedMachine {
    layout: Vec<Step>,
    network: c_int,
    identity: u64,
    provided: BTreeMap<PathBuf, String>,
    earlier_boots: u64,
    began_ns: OnceLock<u64>,
    signals: u64,
    main_process: Option<pid_t>,
    pub(crate) times: FileTimes,
    pub(crate) disk: Disk,
    stalls: Option<Stalls>,
    users: Option<Users>,
    has_storage: bool,
}

impl SavedMachine {
    pub(crate) fn of(machine: &Sandbox) -> Self {
        // Destructure exhaustively, so that a new field cannot be forgotten.
        let Machine { layout, network, identity, provided, boot, times, disk, stalls, users, storage } =
            &*machine.0;
        let boot = lock(boot);
        Self {
            layout: layout.clone(),
            network: *network,
            identity: *identity,
            provided: lock(provided).clone(),
            earlier_boots: boot.number(),
            began_ns: boot.began_ns.clone(),
            signals: boot.signals(),
            main_process: boot.main_process(),
            times: lock(times).clone(),
            disk: lock(disk).clone(),
            stalls: *lock(stalls),
            users: users.as_ref().map(|users| lock(users).clone().with_storage(None)),
            has_storage: storage.is_some(),
        }
    }

    /// Recreates the saved boot. Its file system contains only the initial layout. `earlier` lists the machines
    /// that were created before this one, which include its shared storage.
    pub(crate) fn boot(&self, earlier: &[Sandbox]) -> io::Result<Sandbox> {
        let mut layout = self.layout.clone();
        let storage = earlier.iter().find(|machine| self.has_storage && machine.is_storage()).cloned();
        let users = self.users.clone().map(|users| Mutex::new(users.with_storage(storage.clone())));
        let storage = storage.map(|machine| Storage::connect(machine, &mut layout)).transpose()?;
        let mut boot = Boot::start(&layout, self.network, self.identity, self.earlier_boots)
            .map_err(io::Error::other)?;
        (boot.began_ns, boot.signals) = (self.began_ns.clone(), self.signals.into());
        boot.main_process = self.main_process.unwrap_or(0).into();
        Ok(Sandbox(Arc::new(Machine {
            layout,
            network: self.network,
            identity: self.identity,
            provided: self.provided.clone().into(),
            disk: self.disk.moved_to(boot.file_systems())?.into(),
            boot: Arc::new(boot).into(),
            times: Arc::new(self.times.clone().into()),
            stalls: self.stalls.into(),
            users,
            storage,
        })))
    }
}
