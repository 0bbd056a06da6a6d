//! Wrappers that access the tracer's sandboxes, network interfaces and routes through the [replay
//! log](crate::snapshots::replay_log).

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use squall_tracer::{NetworkInterface, Routes, Sandbox};

use crate::running::assertion_file::AssertionFile;
use crate::snapshots::replay_log::{Slot, charge};

pub(crate) type LoggedMachine = Arc<Slot<Sandbox>>;
pub(crate) type LoggedRoutes = Arc<Slot<Routes>>;
pub(crate) type LoggedInterface = Arc<Slot<NetworkInterface>>;
pub(crate) type LoggedAssertions = Arc<Slot<PlacedAssertions>>;

impl Slot<Routes> {
    pub(crate) fn of_routes(routes: Routes) -> LoggedRoutes {
        let Ok(slot) = Self::create((), || Ok::<_, Infallible>(routes));
        slot
    }

    pub(crate) fn has_listened(&self, node: u32, port: Option<u16>) -> bool {
        self.ask((node, port), |routes| routes.has_listened(node, port))
    }
}

impl Slot<NetworkInterface> {
    pub(crate) fn of_interface(address: Ipv4Addr) -> Result<LoggedInterface, squall_tracer::LaunchError> {
        Self::create(address, || NetworkInterface::new(address))
    }

    /// Calls `act` inside the interface's network namespace, or directly if the slot is empty.
    pub(crate) fn enter<R>(&self, act: impl FnOnce() -> R) -> R {
        match &*self.object() {
            Some(nic) => nic.enter(act),
            None => act(),
        }
    }

    pub(crate) fn send(&self, packet: &[u8]) -> Result<(), String> {
        self.attempt(packet, |nic| nic.send(packet))
    }

    pub(crate) fn receive(&self) -> Result<Vec<Vec<u8>>, String> {
        self.attempt((), |nic| nic.receive().inspect(|packets| charge(packets.iter().map(Vec::len).sum())))
    }
}

/// A program's assertion file, its directory as seen by the program, and the slot ID of its machine, if any.
#[derive(Debug)]
pub(crate) struct PlacedAssertions {
    pub(crate) file: AssertionFile,
    pub(crate) directory: PathBuf,
    pub(crate) machine: Option<u64>,
}

impl Slot<PlacedAssertions> {
    pub(crate) fn of_assertions(
        machine: Option<&LoggedMachine>,
        directory: &Path,
    ) -> Result<LoggedAssertions, String> {
        Self::create((machine, directory), || {
            let file = AssertionFile::new(
                &machine.map_or_else(|| directory.into(), |machine| machine.real().path(directory)),
            )?;
            Ok(PlacedAssertions {
                file,
                directory: directory.into(),
                machine: machine.map(|machine| machine.id),
            })
        })
    }

    pub(crate) fn take_lines(&self) -> Vec<String> {
        self.ask((), |placed| placed.file.take_lines())
    }
}
