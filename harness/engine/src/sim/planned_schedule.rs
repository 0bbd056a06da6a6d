//! An explicit schedule of message deliveries and timers for part of the chaos phase.
//!
//! ```text
//! at 24ms: request 1 from c0 to n1        the first request on this link arrives
//! at 28ms: timer election of n3
//! ```
//!
//! When the schedule starts, all earlier faults end, and in-flight messages are treated as sent at that time. Until it
//! ends, unlisted messages are dropped and unlisted timers are deferred. The run then continues normally, except that
//! clients do not time out, so a client that the schedule leaves stuck shows up as a hang.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use squall_model::node::{Micros, NodeId};
use squall_model::protocols::Mode;
use squall_model::protocols::message_kinds;

/// An explicit schedule of message deliveries and timer expirations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedSchedule {
    /// The schedule's start, in milliseconds since the chaos phase began. If 0, the chaos phase waits until all servers
    /// agree, and all clients try the first server first.
    #[serde(default)]
    pub from_ms: u64,
    /// The end of the schedule, in milliseconds from the start of the chaos phase.
    pub until_ms: u64,
    /// The message deliveries and timer expirations in the schedule.
    pub events: Vec<PlannedEvent>,
}

/// One event in a schedule, serialized as a line of text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct PlannedEvent {
    /// The time of the event, in milliseconds from the start of the chaos phase.
    pub at_ms: u64,
    /// The message delivery or timer expiration.
    pub action: PlannedAction,
}

/// A message that arrives, or a timer that fires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlannedAction {
    /// A message arrives. If it is listed twice, it arrives twice.
    Message {
        /// The kind of the message, such as `accept`.
        kind: String,
        /// The message's one-based position among those with the same kind, sender and receiver.
        nth: u64,
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
    },
    /// A timer fires, if it is armed.
    Timer {
        /// The name of the timer, such as `election`.
        name: String,
        /// The server or client that owns the timer.
        node: NodeId,
    },
}

impl Display for PlannedEvent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "at {}ms: ", self.at_ms)?;
        match &self.action {
            PlannedAction::Message { kind, nth, from, to } => write!(f, "{kind} {nth} from {from} to {to}"),
            PlannedAction::Timer { name, node } => write!(f, "timer {name} of {node}"),
        }
    }
}

impl From<PlannedEvent> for String {
    fn from(event: PlannedEvent) -> Self {
        event.to_string()
    }
}

/// Parses an address such as `n3` or `c0`.
fn parse_node(text: &str) -> Option<NodeId> {
    let number = |digits: &str| digits.parse::<u32>().ok().filter(|number| *number < NodeId::FIRST_CLIENT);
    match text.strip_prefix('c') {
        Some(client) => Some(NodeId(NodeId::FIRST_CLIENT + number(client)?)),
        None => Some(NodeId(number(text.strip_prefix('n')?)?)).filter(|node| node.0 > 0),
    }
}

fn parse_event(text: &str) -> Option<PlannedEvent> {
    let (time, action) = text.strip_prefix("at ")?.split_once("ms: ")?;
    let action = if let Some(timer) = action.strip_prefix("timer ") {
        let (name, node) = timer.rsplit_once(" of ")?;
        PlannedAction::Timer { name: name.to_owned(), node: parse_node(node)? }
    } else {
        let words: Vec<&str> = action.split(' ').collect();
        let [kind, nth, "from", from, "to", to] = words[..] else { return None };
        let (from, to) = (parse_node(from)?, parse_node(to)?);
        PlannedAction::Message { kind: kind.to_owned(), nth: nth.parse().ok()?, from, to }
    };
    Some(PlannedEvent { at_ms: time.parse().ok()?, action })
}

impl FromStr for PlannedEvent {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_event(text).ok_or_else(|| {
            format!("{text:?} is not an event; write `at 24ms: accept 1 from n1 to n2` or `at 28ms: timer election of n3`")
        })
    }
}

impl TryFrom<String> for PlannedEvent {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

/// The maximum number of events in a schedule.
const EVENTS_MAX: usize = 10_000;

impl PlannedSchedule {
    /// Checks the schedule against the mode, the number of servers and clients, and the length of the chaos phase.
    pub(crate) fn check(
        &self,
        mode: Mode,
        servers: u32,
        clients: u32,
        duration_ms: u64,
    ) -> Result<(), String> {
        let count = self.events.len();
        if count > EVENTS_MAX || self.until_ms > duration_ms {
            return Err(format!(
                "in the plan file, the prescribed order of events (`schedule`) has {count} events until {} ms; at most {EVENTS_MAX} events and {duration_ms} ms are possible",
                self.until_ms
            ));
        }
        if self.from_ms > self.until_ms {
            return Err(format!(
                "in the plan file, the prescribed order of events (`schedule`) ends before it begins; set its from_ms to at most {}",
                self.until_ms
            ));
        }
        // A sharded cluster's administrator counts as an additional client.
        let clients = clients + u32::from(crate::systems::SystemDescription::of_protocol(mode).has_groups);
        let exists = |node: &NodeId| match node.0.checked_sub(NodeId::FIRST_CLIENT) {
            None => (1..=servers).contains(&node.0),
            Some(client) => client < clients,
        };
        let kinds = message_kinds(mode);
        for event in &self.events {
            let problem = match &event.action {
                _ if event.at_ms < self.from_ms => "is before the beginning of the schedule",
                _ if event.at_ms > self.until_ms => "is after the end of the schedule",
                PlannedAction::Message { from, to, .. } if !exists(from) || !exists(to) => {
                    "refers to a server or client that does not exist"
                }
                PlannedAction::Timer { node, .. } if !exists(node) => {
                    "refers to a server or client that does not exist"
                }
                PlannedAction::Message { kind, .. } if !kinds.contains(&&**kind) => {
                    "refers to an unknown message kind"
                }
                _ => continue,
            };
            return Err(format!("the schedule: `{event}` {problem}"));
        }
        Ok(())
    }
}

/// A planned schedule that is in progress.
#[derive(Clone, Debug)]
pub(crate) struct ActiveSchedule {
    pub(crate) began: Micros,
    schedule: PlannedSchedule,
    /// The number of messages so far, by kind, sender and receiver.
    sent: BTreeMap<(&'static str, NodeId, NodeId), u64>,
}

impl ActiveSchedule {
    pub(crate) fn new(began: Micros, schedule: PlannedSchedule) -> Self {
        Self { began, schedule, sent: BTreeMap::new() }
    }

    fn time(&self, ms: u64) -> Micros {
        Micros(self.began.0 + Micros::from_millis(ms.saturating_sub(self.schedule.from_ms)).0)
    }

    /// Returns the schedule's end time, or `None` if it has already ended at `now`.
    pub(crate) fn end(&self, now: Micros) -> Option<Micros> {
        Some(self.time(self.schedule.until_ms)).filter(|end| *end > now)
    }

    /// Returns the scheduled timer expirations as (time, node, timer name).
    pub(crate) fn timers(&self) -> Vec<(Micros, NodeId, String)> {
        let timer = |event: &PlannedEvent| match &event.action {
            PlannedAction::Timer { name, node } => Some((self.time(event.at_ms), *node, name.clone())),
            PlannedAction::Message { .. } => None,
        };
        self.schedule.events.iter().filter_map(timer).collect()
    }

    /// Returns the delay of each delivery of a message sent now, in milliseconds. The list is empty if the message is
    /// dropped. Returns `None` if the schedule is over.
    pub(crate) fn arrivals(
        &mut self,
        now: Micros,
        kind: &'static str,
        link: (NodeId, NodeId),
    ) -> Option<Vec<u64>> {
        self.end(now)?;
        let count = self.sent.entry((kind, link.0, link.1)).or_default();
        *count += 1;
        let count = *count;
        let arrival = |event: &PlannedEvent| match &event.action {
            PlannedAction::Message { kind: listed, nth, from, to }
                if *listed == kind && *nth == count && (*from, *to) == link =>
            {
                Some((self.time(event.at_ms).0.saturating_sub(now.0) / 1_000).max(1))
            }
            _ => None,
        };
        Some(self.schedule.events.iter().filter_map(arrival).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(events: &[&str]) -> PlannedSchedule {
        let events = events.iter().map(|text| text.parse().expect("an event")).collect();
        PlannedSchedule { from_ms: 0, until_ms: 100, events }
    }

    #[test]
    fn events_are_read_as_they_are_written() {
        for text in ["at 24ms: request 1 from c0 to n1", "at 0ms: timer paxos election of n3"] {
            assert_eq!(text.parse::<PlannedEvent>().map(|event| event.to_string()), Ok(text.to_owned()));
        }
        for text in
            ["", "at 1ms: accept 1 from n1", "at 1s: timer election of n1", "at 1ms: accept 1 from n0 to n1"]
        {
            assert!(text.parse::<PlannedEvent>().is_err(), "{text}");
        }
    }

    #[test]
    fn impossible_events_are_refused() {
        let check = |text| schedule(&[text]).check(Mode::Paxos, 3, 1, 1_000);
        assert_eq!(check("at 24ms: request 1 from c0 to n3"), Ok(()));
        for text in [
            "at 24ms: request 1 from c1 to n3",
            "at 24ms: timer election of n4",
            "at 101ms: timer election of n3",
            "at 24ms: letter 1 from c0 to n3",
        ] {
            assert!(check(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_message_arrives_at_its_times_or_never() {
        let events = ["at 9ms: accept 2 from n1 to n2", "at 30ms: accept 2 from n1 to n2"];
        let mut active = ActiveSchedule::new(Micros(1_000_000), schedule(&events));
        let link = (NodeId(1), NodeId(2));
        let mut send = |now_ms| active.arrivals(Micros::from_millis(now_ms), "accept", link);
        assert_eq!((send(1_001), send(1_005)), (Some(vec![]), Some(vec![4, 25])));
        assert_eq!(send(1_100), None, "the schedule is over");
    }
}
