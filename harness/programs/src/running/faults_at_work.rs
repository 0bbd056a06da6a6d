//! The servers on which a fault may still be at work. Squall cannot read their errors in other protocols than HTTP/1.
//!
//! A fault outlasts its end, as while a database replays its log. It is over once a later test has used the server and
//! passed. A server that connects to others can meet a stale connection at any later time, so no pass clears it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use squall_engine::nemesis::{Endpoint, FaultId, FaultSpec, LinkFaultSpec};

/// The latest fault that has ended on a server.
#[derive(Clone, Copy, Debug)]
struct Aftermath {
    began: Duration,
    /// The end of the first test that began later, used the server and passed.
    ended: Option<Duration>,
}

/// The faults of one run so far. Servers are identified by their node numbers.
#[derive(Debug, Default)]
pub(crate) struct FaultsAtWork {
    machines: u32,
    /// The number of nodes, counted from the first, whose links and clocks the clients share.
    client_hosts: u32,
    has_begun: bool,
    active: BTreeMap<FaultId, Vec<u32>>,
    aftermaths: BTreeMap<u32, Aftermath>,
    /// The servers that have connected to another one.
    dependents: BTreeSet<u32>,
}

impl FaultsAtWork {
    pub(crate) fn new(machines: u32, client_hosts: u32) -> Self {
        Self { machines, client_hosts, ..Self::default() }
    }

    /// Returns true once the first fault has begun.
    pub(crate) fn has_begun(&self) -> bool {
        self.has_begun
    }

    pub(crate) fn begin(&mut self, id: FaultId, fault: &FaultSpec, targets: &[Endpoint]) {
        let node = |target: &Endpoint| match target {
            Endpoint::Server(index) => u32::try_from(index + 1).ok(),
            Endpoint::Client(_) => None,
        };
        let named: Vec<u32> = targets.iter().filter_map(node).collect();
        let hits_clients =
            matches!(fault, FaultSpec::Link(_) | FaultSpec::Partition(_) | FaultSpec::Clock(_))
                && named.iter().any(|node| *node <= self.client_hosts);
        let servers = match fault {
            // A test sees the reset of its own connection, and data that arrives in pieces excuses no error.
            FaultSpec::Link(
                LinkFaultSpec::Reset { .. } | LinkFaultSpec::ResetOne { .. } | LinkFaultSpec::Slice { .. },
            ) => Vec::new(),
            _ if named.is_empty() || hits_clients => (1..=self.machines).collect(),
            _ => named,
        };
        self.has_begun = true;
        self.active.insert(id, servers);
    }

    pub(crate) fn end(&mut self, id: FaultId, now: Duration) {
        for server in self.active.remove(&id).unwrap_or_default() {
            self.note_aftermath(server, now);
        }
    }

    /// Records that a server is affected until now, for example because it restarts or its shutdown goes on.
    pub(crate) fn note_aftermath(&mut self, server: u32, now: Duration) {
        if self.has_begun {
            self.aftermaths.insert(server, Aftermath { began: now, ended: None });
        }
    }

    pub(crate) fn note_dependent(&mut self, server: u32) {
        self.dependents.insert(server);
    }

    /// Records that a test has used a server from `began` until `now`, and has passed.
    pub(crate) fn note_pass(&mut self, server: u32, began: Duration, now: Duration) {
        if let Some(aftermath) = self.aftermaths.get_mut(&server)
            && aftermath.began < began
        {
            aftermath.ended.get_or_insert(now);
        }
    }

    /// Returns true if a fault may have been at work on a server at any time from `since` on.
    pub(crate) fn may_have_hit(&self, server: u32, since: Duration) -> bool {
        let is_recent = |aftermath: &Aftermath| aftermath.ended.is_none_or(|ended| ended > since);
        self.has_begun && self.dependents.contains(&server)
            || self.active.values().any(|servers| servers.contains(&server))
            || self.aftermaths.get(&server).is_some_and(is_recent)
    }
}

#[cfg(test)]
mod tests {
    use squall_engine::nemesis::{ClientSide, PartitionFaultSpec, ProcessFaultSpec, Target};

    use super::*;

    const API: u32 = 1;
    const DATABASE: u32 = 2;
    const CACHE: u32 = 3;

    fn hit(faults: &FaultsAtWork, since_s: u64) -> Vec<u32> {
        (API..=CACHE).filter(|server| faults.may_have_hit(*server, Duration::from_secs(since_s))).collect()
    }

    #[test]
    fn a_fault_is_at_work_on_its_server_until_a_later_test_has_passed_there() {
        let (mut faults, at) = (FaultsAtWork::new(3, 1), Duration::from_secs);
        faults.note_dependent(API);
        assert!(hit(&faults, 0).is_empty());
        faults.begin(
            1,
            &ProcessFaultSpec::Pause { target: Target::Server(1) }.into(),
            &[Endpoint::Server(1)],
        );
        assert_eq!(hit(&faults, 1), [API, DATABASE]);
        faults.end(1, at(2));
        faults.note_pass(DATABASE, at(1), at(3));
        assert_eq!(hit(&faults, 4), [API, DATABASE]);
        faults.note_pass(DATABASE, at(4), at(6));
        assert_eq!((hit(&faults, 5), hit(&faults, 7)), (vec![API, DATABASE], vec![API]));
    }

    #[test]
    fn a_partition_of_the_clients_host_hits_all_their_connections() {
        let mut faults = FaultsAtWork::new(3, 1);
        let isolate = PartitionFaultSpec::Isolate { target: Target::Server(0), clients: ClientSide::Follow };
        faults.begin(1, &isolate.into(), &[Endpoint::Server(0)]);
        assert_eq!(hit(&faults, 0), [API, DATABASE, CACHE]);
    }
}
