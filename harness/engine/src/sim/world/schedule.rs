//! The simulation's event queue: the pending actions of each host, ordered by time.
//!
//! Each server has its own host, and all clients share the last one. Actions due at the same time run in the order they
//! were scheduled. The heaps stay small; a timing wheel measured 2 % slower.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use squall_model::node::Micros;

use crate::nemesis::Endpoint;

use super::frame::Datagram;

const NEVER: Micros = Micros(u64::MAX);

/// An action that the simulation takes at a scheduled time.
#[derive(Clone, Debug)]
pub(crate) enum WorldAction<M> {
    /// Hands a datagram to the simulator, which carries it to a host.
    Send { host: u32, datagram: Datagram<M> },
    /// Fires the timer identified by `number`, or reschedules it if it has been re-armed.
    FireTimer { node: CompactEndpoint, number: u64 },
    /// Completes an fsync that this incarnation of the node started.
    FinishSync { node: CompactEndpoint, incarnation: u64 },
    /// Makes a node process its queued inputs.
    Wake(CompactEndpoint),
    /// A server with a machine runs, because a fault has started there.
    WakeMachine(CompactEndpoint),
    /// Restarts a node that stopped because its disk was full.
    Restart(CompactEndpoint),
    /// Fires the timer with the given index in the plan's explicit schedule.
    FirePlannedTimer(u32),
}

/// An [`Endpoint`] encoded in four bytes. This keeps actions small, since the heaps move them often.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CompactEndpoint(u32);

impl CompactEndpoint {
    /// The encoding of the first client. Lower values are servers.
    const FIRST_CLIENT: u32 = 1 << 16;
}

impl From<Endpoint> for CompactEndpoint {
    fn from(endpoint: Endpoint) -> Self {
        let number = |index: usize| u32::try_from(index).expect("few nodes");
        match endpoint {
            Endpoint::Server(index) => Self(number(index)),
            Endpoint::Client(index) => Self(Self::FIRST_CLIENT + number(index)),
        }
    }
}

impl From<CompactEndpoint> for Endpoint {
    fn from(CompactEndpoint(number): CompactEndpoint) -> Self {
        match number.checked_sub(CompactEndpoint::FIRST_CLIENT) {
            Some(client) => Self::Client(client as usize),
            None => Self::Server(number as usize),
        }
    }
}

/// An action's sort key in the event queue. Actions are ordered by due time, then by insertion order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SchedulePosition {
    pub(crate) due: Micros,
    sequence: u64,
}

/// A scheduled action with its time.
#[derive(Debug)]
struct ScheduledAction<M> {
    position: SchedulePosition,
    action: WorldAction<M>,
}

impl<M> Ord for ScheduledAction<M> {
    /// Compares in reverse order, so that the max-heap yields the earliest action first.
    fn cmp(&self, other: &Self) -> Ordering {
        other.position.cmp(&self.position)
    }
}

impl<M> PartialOrd for ScheduledAction<M> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<M> PartialEq for ScheduledAction<M> {
    fn eq(&self, other: &Self) -> bool {
        self.position == other.position
    }
}

impl<M> Eq for ScheduledAction<M> {}

/// The scheduled actions of every host. `M` is the type of the messages between the nodes.
#[derive(Debug)]
pub(crate) struct Schedule<M> {
    hosts: Vec<BinaryHeap<ScheduledAction<M>>>,
    /// The due time of each host's next action, cached because every simulation step reads it.
    next_due: Vec<Micros>,
    current_host: usize,
    last_sequence: u64,
}

impl<M> Schedule<M> {
    pub(crate) fn new(hosts: usize) -> Self {
        assert!(hosts > 0, "a world has hosts");
        Self {
            hosts: (0..hosts).map(|_| BinaryHeap::new()).collect(),
            next_due: vec![NEVER; hosts],
            current_host: 0,
            last_sequence: 0,
        }
    }

    /// Selects the host on which subsequent calls schedule actions.
    pub(crate) fn select_host(&mut self, host: usize) {
        assert!(host < self.hosts.len(), "host {host} does not exist");
        self.current_host = host;
    }

    /// Schedules an action on the selected host.
    pub(crate) fn push(&mut self, due: Micros, action: WorldAction<M>) {
        let position = self.reserve(due);
        self.push_at(position, action);
    }

    /// Reserves the next queue position at time `due`, for an action that may be scheduled later.
    pub(crate) fn reserve(&mut self, due: Micros) -> SchedulePosition {
        self.last_sequence += 1;
        SchedulePosition { due, sequence: self.last_sequence }
    }

    /// Schedules an action on the currently selected host, at a previously reserved queue position.
    pub(crate) fn push_at(&mut self, position: SchedulePosition, action: WorldAction<M>) {
        assert!(position.sequence <= self.last_sequence, "a position is reserved before it is used");
        let next_due = &mut self.next_due[self.current_host];
        *next_due = position.due.min(*next_due);
        self.hosts[self.current_host].push(ScheduledAction { position, action });
    }

    /// Makes `host` the selected host, and pops its next action if one is due at `now`.
    pub(crate) fn pop(&mut self, host: usize, now: Micros) -> Option<WorldAction<M>> {
        if !self.is_due(host, now) {
            return None;
        }
        self.select_host(host);
        let actions = &mut self.hosts[host];
        let scheduled = actions.pop().expect("a host with a time has an action");
        assert!(
            scheduled.position.due == self.next_due[host],
            "actions are taken in the order of their times"
        );
        self.next_due[host] = actions.peek().map_or(NEVER, |scheduled| scheduled.position.due);
        Some(scheduled.action)
    }

    /// Selects a host, then drains and returns its pending outgoing datagrams in order.
    pub(crate) fn take_datagrams(&mut self, host: usize) -> Vec<Datagram<M>> {
        self.select_host(host);
        self.next_due[host] = NEVER;
        let mut datagrams = Vec::new();
        for scheduled in std::mem::take(&mut self.hosts[host]).into_sorted_vec().into_iter().rev() {
            match scheduled.action {
                WorldAction::Send { datagram, .. } => datagrams.push(datagram),
                action => self.push_at(scheduled.position, action),
            }
        }
        datagrams
    }

    /// Returns true if `host` has an action that is due at `now`.
    pub(crate) fn is_due(&self, host: usize, now: Micros) -> bool {
        self.next_due[host] <= now
    }
}
