//! The sandboxes of a run. Each is created when its first program starts, and keeps its files until the run ends.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

use squall_tracer::{Command, HostFiles, LaunchError, Sandbox};

use crate::snapshots::logged::LoggedMachine;
use crate::snapshots::replay_log::Slot;

/// A run's sandboxes, keyed by machine name.
#[derive(Debug, Default)]
pub(crate) struct Sandboxes {
    files: OnceLock<HostFiles>,
    machines: Mutex<BTreeMap<String, LoggedMachine>>,
}

impl Sandboxes {
    /// Returns the named sandbox, creating it if needed. `commands` lists the commands whose host files must be visible
    /// in it.
    pub(crate) fn get(
        &self,
        name: &str,
        commands: impl FnOnce() -> Vec<Command>,
        create: impl FnOnce(&str, &HostFiles) -> Result<Sandbox, LaunchError>,
    ) -> Result<LoggedMachine, LaunchError> {
        let mut machines = self.machines.lock().expect("no panic while they are in use");
        if !machines.contains_key(name) {
            machines.insert(
                name.to_owned(),
                Slot::create(name, || create(name, self.files.get_or_init(|| HostFiles::new(&commands()))))?,
            );
        }
        Ok(Arc::clone(&machines[name]))
    }
}
