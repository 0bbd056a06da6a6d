//! The sandboxes of a run. Each is created when its first program starts, and keeps its files until the run ends.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

use squall_tracer::{Command, HostFiles, LaunchError, SealedMachine};

use crate::snapshots::tape::Slot;
use crate::snapshots::taped::TapedMachine;

/// The machines of a run, by their names.
#[derive(Debug, Default)]
pub(crate) struct SealedMachines {
    files: OnceLock<HostFiles>,
    machines: Mutex<BTreeMap<String, TapedMachine>>,
}

impl SealedMachines {
    /// Returns the machine with this name. `commands` returns all commands of the run, whose files the machines must show.
    pub(crate) fn get(
        &self,
        name: &str,
        commands: impl FnOnce() -> Vec<Command>,
        create: impl FnOnce(&str, &HostFiles) -> Result<SealedMachine, LaunchError>,
    ) -> Result<TapedMachine, LaunchError> {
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
