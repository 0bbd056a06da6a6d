//! Wrappers that access the tracer's sandboxes, network interfaces and routes through the [replay
//! log](crate::snapshots::tape).

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use squall_tracer::{NetworkCard, Routes, SealedMachine};

use crate::running::assertion_file::AssertionFile;
use crate::snapshots::tape::{Slot, charge};

pub(crate) type TapedMachine = Arc<Slot<SealedMachine>>;
pub(crate) type TapedRoutes = Arc<Slot<Routes>>;
pub(crate) type TapedCard = Arc<Slot<NetworkCard>>;
pub(crate) type TapedAssertions = Arc<Slot<PlacedAssertions>>;

impl Slot<Routes> {
    pub(crate) fn of_routes(routes: Routes) -> TapedRoutes {
        let Ok(slot) = Self::create((), || Ok::<_, Infallible>(routes));
        slot
    }

    pub(crate) fn has_listened(&self, node: u32, port: Option<u16>) -> bool {
        self.ask((node, port), |routes| routes.has_listened(node, port))
    }
}

impl Slot<NetworkCard> {
    pub(crate) fn of_card(address: Ipv4Addr) -> Result<TapedCard, squall_tracer::LaunchError> {
        Self::create(address, || NetworkCard::new(address))
    }

    /// Calls `act` inside the interface's network namespace, or directly if the slot is empty.
    pub(crate) fn enter<R>(&self, act: impl FnOnce() -> R) -> R {
        match &*self.thing() {
            Some(card) => card.enter(act),
            None => act(),
        }
    }

    pub(crate) fn send(&self, packet: &[u8]) -> Result<(), String> {
        self.attempt(packet, |card| card.send(packet))
    }

    pub(crate) fn receive(&self) -> Result<Vec<Vec<u8>>, String> {
        self.attempt((), |card| card.receive().inspect(|packets| charge(packets.iter().map(Vec::len).sum())))
    }
}

/// A program's assertion file, its directory as seen by the program, and the slot ID of its machine, if any.
#[derive(Debug)]
pub(crate) struct PlacedAssertions {
    pub(crate) file: AssertionFile,
    pub(crate) folder: PathBuf,
    pub(crate) machine: Option<u64>,
}

impl Slot<PlacedAssertions> {
    pub(crate) fn of_assertions(
        machine: Option<&TapedMachine>,
        folder: &Path,
    ) -> Result<TapedAssertions, String> {
        Self::create((machine, folder), || {
            let file = AssertionFile::new(
                &machine.map_or_else(|| folder.into(), |machine| machine.real().path(folder)),
            )?;
            Ok(PlacedAssertions { file, folder: folder.into(), machine: machine.map(|machine| machine.id) })
        })
    }

    pub(crate) fn take_lines(&self) -> Vec<String> {
        self.ask((), |placed| placed.file.take_lines())
    }
}
