//! The faults that a scenario can inject, as typed values that refer to nodes by name.
//!
//! A fault on one node becomes a fault of the nemesis. A network fault acts on the links directly, because plans can
//! express neither held links nor arbitrary groups of nodes and clients.

use std::time::Duration;

use squall_workloads::decide::PPM_ALWAYS;

use super::state::ScenarioState;
use crate::nemesis::validate::{BYTES_PER_SECOND, PIECES, SPAN_MS_MAX};
use crate::nemesis::{
    Bandwidth, ClientSide, ClockFaultSpec, DiskFaultSpec, DiskLoss, Endpoint, FaultSpec, LinkEffectSpec,
    PartitionFaultSpec, ProcessFaultSpec, StreamEffect, Target,
};
use crate::system::NodeName;
use crate::trial::config::whole_millis;

/// The target of a fault until its node name is resolved.
const UNRESOLVED: Target = Target::Actor;

/// One side of a network fault.
///
/// Create it from a node name, a reference to a client, [`AllClients`], or an array, vector or pair of these.
#[derive(Clone, Debug)]
pub struct HostGroup(pub(super) Vec<Host>);

/// The [`HostGroup`] of all clients, which includes the sockets that the scenario opens itself.
#[derive(Clone, Copy, Debug)]
pub struct AllClients;

#[derive(Clone, Debug)]
pub(super) enum Host {
    Node(String),
    Client(usize),
    AllClients,
}

impl From<&str> for HostGroup {
    fn from(node: &str) -> Self {
        Self(vec![Host::Node(node.into())])
    }
}

impl From<String> for HostGroup {
    fn from(node: String) -> Self {
        node.as_str().into()
    }
}

impl From<NodeName> for HostGroup {
    fn from(node: NodeName) -> Self {
        node.as_str().into()
    }
}

impl From<&NodeName> for HostGroup {
    fn from(node: &NodeName) -> Self {
        node.as_str().into()
    }
}

impl From<AllClients> for HostGroup {
    fn from(_: AllClients) -> Self {
        Self(vec![Host::AllClients])
    }
}

impl<T: Into<Self>> From<Vec<T>> for HostGroup {
    fn from(groups: Vec<T>) -> Self {
        Self(groups.into_iter().flat_map(|group| group.into().0).collect())
    }
}

impl<T: Into<Self>, const N: usize> From<[T; N]> for HostGroup {
    fn from(groups: [T; N]) -> Self {
        Vec::from(groups).into()
    }
}

impl<A: Into<Self>, B: Into<Self>> From<(A, B)> for HostGroup {
    fn from((first, second): (A, B)) -> Self {
        [first.into(), second.into()].into()
    }
}

impl HostGroup {
    /// Returns the group's endpoints and its description.
    fn resolve(&self, state: &ScenarioState, clients: usize) -> Result<(Vec<Endpoint>, String), String> {
        let (mut endpoints, mut names) = (Vec::new(), Vec::new());
        for host in &self.0 {
            match host {
                Host::Node(name) => {
                    endpoints.push(Endpoint::Server(state.server(name)?));
                    names.push(name.clone());
                }
                Host::Client(index) => {
                    endpoints.push(Endpoint::Client(*index));
                    names.push(format!("client {index}"));
                }
                Host::AllClients => {
                    endpoints.extend((0..clients).map(Endpoint::Client));
                    names.push("all clients".into());
                }
            }
        }
        Ok((endpoints, if names.len() == 1 { names.concat() } else { format!("({})", names.join(", ")) }))
    }
}

/// A fault for [`Scenario::inject`](super::Scenario::inject).
///
/// A network fault affects both directions between two groups, unless it is [`one_way`](Self::one_way).
#[derive(Clone, Debug)]
#[must_use = "a fault has no effect until it is injected"]
pub struct Fault {
    scope: FaultScope,
    is_one_way: bool,
}

#[derive(Clone, Debug)]
enum FaultScope {
    Node(String, FaultSpec),
    Network(HostGroup, HostGroup, NetworkFault),
}

#[derive(Clone, Copy, Debug)]
enum NetworkFault {
    Partition,
    Hold,
    Reset,
    Delay(Duration),
    Loss(f64),
    Duplication(f64),
    Stream(StreamEffect),
}

/// A fault whose names have been resolved.
pub(crate) enum FaultAction {
    Nemesis(FaultSpec),
    Links(LinkSet),
}

/// A network fault whose names have been resolved.
pub(crate) struct LinkSet {
    /// The sender and receiver of each affected link.
    pub(crate) links: Vec<(Endpoint, Endpoint)>,
    pub(crate) action: LinkAction,
    pub(crate) description: String,
}

/// The effect of a network fault on each of its links.
#[derive(PartialEq, Eq)]
pub(crate) enum LinkAction {
    Cut,
    Hold,
    Reset,
    Degrade(LinkEffectSpec),
    Shape(StreamEffect),
}

impl Fault {
    /// Drops all messages between two groups, including those in flight. TCP retransmits them until it times out.
    pub fn partition(left: impl Into<HostGroup>, right: impl Into<HostGroup>) -> Self {
        Self::between(left.into(), right.into(), NetworkFault::Partition)
    }

    /// Partitions a node from all other nodes. Clients still reach it.
    pub fn isolate(node: impl AsRef<str>) -> Self {
        Self::on(
            node.as_ref(),
            PartitionFaultSpec::Isolate { target: UNRESOLVED, clients: ClientSide::ReachAll }.into(),
        )
    }

    /// Holds all messages between two groups, including those in flight, and delivers them when the fault ends.
    pub fn hold(left: impl Into<HostGroup>, right: impl Into<HostGroup>) -> Self {
        Self::between(left.into(), right.into(), NetworkFault::Hold)
    }

    /// Resets the open TCP connections between two groups, once. Data in flight is lost, and new connections work.
    /// With [`one_way`](Self::one_way), only the connections that the first group has opened are reset.
    pub fn reset(left: impl Into<HostGroup>, right: impl Into<HostGroup>) -> Self {
        Self::between(left.into(), right.into(), NetworkFault::Reset)
    }

    /// Adds at most 60 s of latency to each new message between two groups.
    pub fn delay(left: impl Into<HostGroup>, right: impl Into<HostGroup>, by: Duration) -> Self {
        Self::between(left.into(), right.into(), NetworkFault::Delay(by))
    }

    /// Drops each message between two groups with a probability from 0 to 1.
    pub fn loss(left: impl Into<HostGroup>, right: impl Into<HostGroup>, probability: f64) -> Self {
        Self::between(left.into(), right.into(), NetworkFault::Loss(probability))
    }

    /// Delivers each message between two groups twice with a probability from 0 to 1. TCP hides duplicates.
    pub fn duplication(left: impl Into<HostGroup>, right: impl Into<HostGroup>, probability: f64) -> Self {
        Self::between(left.into(), right.into(), NetworkFault::Duplication(probability))
    }

    /// Delivers the TCP data of each message between two groups in 2 to 100 pieces, one per millisecond.
    pub fn slice(left: impl Into<HostGroup>, right: impl Into<HostGroup>, pieces: u32) -> Self {
        Self::between(left.into(), right.into(), NetworkFault::Stream(StreamEffect::Slice { pieces }))
    }

    /// Limits each TCP connection between two groups to at most 1 GB per second in each direction.
    pub fn bandwidth(left: impl Into<HostGroup>, right: impl Into<HostGroup>, bytes_per_second: u64) -> Self {
        let limit = StreamEffect::Bandwidth { bytes_per_second };
        Self::between(left.into(), right.into(), NetworkFault::Stream(limit))
    }

    /// Restricts a network fault to the messages from its first group to its second.
    pub fn one_way(self) -> Self {
        Self { is_one_way: true, ..self }
    }

    /// Kills a node's process, which restarts when the fault ends. Its connections close, and its files are intact.
    pub fn crash(node: impl AsRef<str>) -> Self {
        Self::on(
            node.as_ref(),
            ProcessFaultSpec::Crash { target: UNRESOLVED, loss: DiskLoss::Nothing }.into(),
        )
    }

    /// Cuts a node's power until the fault ends. The seed decides which unsynced writes are lost.
    pub fn power_loss(node: impl AsRef<str>) -> Self {
        Self::on(
            node.as_ref(),
            ProcessFaultSpec::Crash { target: UNRESOLVED, loss: DiskLoss::Unsynced }.into(),
        )
    }

    /// Cuts a node's power like [`power_loss`](Self::power_loss), and keeps only a part of an unsynced write.
    pub fn torn_write(node: impl AsRef<str>) -> Self {
        Self::on(node.as_ref(), ProcessFaultSpec::Crash { target: UNRESOLVED, loss: DiskLoss::Torn }.into())
    }

    /// Suspends a node, as `SIGSTOP` does.
    pub fn pause(node: impl AsRef<str>) -> Self {
        Self::on(node.as_ref(), ProcessFaultSpec::Pause { target: UNRESOLVED }.into())
    }

    /// Sets a node's wall clock ahead, by at most 24 hours.
    pub fn clock_ahead(node: impl AsRef<str>, by: Duration) -> Self {
        Self::on(
            node.as_ref(),
            ClockFaultSpec::ClockJump { target: UNRESOLVED, by_ms: signed_millis(by) }.into(),
        )
    }

    /// Sets a node's wall clock back, by at most 24 hours.
    pub fn clock_behind(node: impl AsRef<str>, by: Duration) -> Self {
        Self::on(
            node.as_ref(),
            ClockFaultSpec::ClockJump { target: UNRESOLVED, by_ms: -signed_millis(by) }.into(),
        )
    }

    /// Makes a node's clocks run fast, or slowly if `ppm` is negative, by at most 500,000 parts per million.
    pub fn clock_drift(node: impl AsRef<str>, ppm: i32) -> Self {
        Self::on(node.as_ref(), ClockFaultSpec::ClockDrift { target: UNRESOLVED, ppm }.into())
    }

    /// Adds at most 60 s of latency to each fsync of a node.
    pub fn slow_sync(node: impl AsRef<str>, by: Duration) -> Self {
        Self::on(
            node.as_ref(),
            DiskFaultSpec::SlowSync { target: UNRESOLVED, sync_ms: whole_millis(by) }.into(),
        )
    }

    /// Makes a node's fsyncs fail with `EIO`.
    pub fn failed_sync(node: impl AsRef<str>) -> Self {
        Self::on(node.as_ref(), DiskFaultSpec::FailedSync { target: UNRESOLVED }.into())
    }

    /// Makes a node's writes fail with `ENOSPC`.
    pub fn disk_full(node: impl AsRef<str>) -> Self {
        Self::on(node.as_ref(), DiskFaultSpec::DiskFull { target: UNRESOLVED }.into())
    }

    /// Makes a node's reads of files fail with `EIO`, once `after` more reads have succeeded. Restart the node to make
    /// its recovery meet the error.
    pub fn read_error(node: impl AsRef<str>, after: u32) -> Self {
        Self::on(node.as_ref(), DiskFaultSpec::ReadError { target: UNRESOLVED, after }.into())
    }

    /// Crashes a node until the fault ends, and flips one bit of its synced data.
    pub fn bit_flip(node: impl AsRef<str>) -> Self {
        Self::on(node.as_ref(), DiskFaultSpec::BitFlip { target: UNRESOLVED }.into())
    }

    /// Crashes a node until the fault ends, and erases its disk.
    pub fn wipe(node: impl AsRef<str>) -> Self {
        Self::on(node.as_ref(), DiskFaultSpec::Wipe { target: UNRESOLVED }.into())
    }

    /// Returns the indexes of the single clients that the fault names.
    pub(super) fn clients(&self) -> Vec<usize> {
        let FaultScope::Network(left, right, _) = &self.scope else { return Vec::new() };
        left.0
            .iter()
            .chain(&right.0)
            .filter_map(|host| if let Host::Client(index) = host { Some(*index) } else { None })
            .collect()
    }

    fn on(node: &str, fault: FaultSpec) -> Self {
        Self { scope: FaultScope::Node(node.into(), fault), is_one_way: false }
    }

    fn between(left: HostGroup, right: HostGroup, fault: NetworkFault) -> Self {
        Self { scope: FaultScope::Network(left, right, fault), is_one_way: false }
    }

    /// Resolves the fault's names for a run with `clients` client hosts, or returns what is wrong with the fault.
    pub(crate) fn resolve(self, state: &ScenarioState, clients: usize) -> Result<FaultAction, String> {
        let (left, right, fault) = match self.scope {
            FaultScope::Network(left, right, fault) => (left, right, fault),
            FaultScope::Node(..) if self.is_one_way => {
                return Err("only a fault between two groups has a direction; remove .one_way()".into());
            }
            FaultScope::Node(node, mut fault) => {
                let server = u32::try_from(state.server(&node)?).expect("few servers");
                for target in fault.targets_mut() {
                    *target = Target::Server(server);
                }
                return Ok(FaultAction::Nemesis(fault));
            }
        };
        let ((senders, left), (receivers, right)) =
            (left.resolve(state, clients)?, right.resolve(state, clients)?);
        let mut links: Vec<_> = crate::nemesis::links(&senders, &receivers).collect();
        if links.is_empty() {
            return Err(format!(
                "there is no link between {left} and {right}; name another node on one side"
            ));
        }
        let (name, action) = fault.resolve()?;
        let description = if self.is_one_way {
            format!("{name} from {left} to {right}")
        } else {
            links.extend(crate::nemesis::links(&receivers, &senders));
            format!("{name} between {left} and {right}")
        };
        Ok(FaultAction::Links(LinkSet { links, action, description }))
    }
}

impl NetworkFault {
    /// Returns the fault's name with its parameter, and its action.
    fn resolve(self) -> Result<(String, LinkAction), String> {
        let (mut effect, percent) = (LinkEffectSpec::default(), |ppm: u32| f64::from(ppm) / 10_000.0);
        let name = match self {
            Self::Partition => return Ok(("partition".into(), LinkAction::Cut)),
            Self::Hold => return Ok(("hold messages".into(), LinkAction::Hold)),
            Self::Reset => return Ok(("reset connections".into(), LinkAction::Reset)),
            Self::Stream(effect) => return Ok((stream_fault_name(effect)?, LinkAction::Shape(effect))),
            Self::Delay(by) if whole_millis(by) > SPAN_MS_MAX => {
                return Err(format!(
                    "a delay is at most {SPAN_MS_MAX} ms, not {by:?}; hold the messages instead"
                ));
            }
            Self::Delay(by) => {
                (effect.delay_min_ms, effect.delay_max_ms) = (whole_millis(by), whole_millis(by));
                format!("delay {by:?}")
            }
            Self::Loss(probability) => {
                effect.loss_ppm = parts_per_million(probability)?;
                format!("loss {}%", percent(effect.loss_ppm))
            }
            Self::Duplication(probability) => {
                effect.duplicate_ppm = parts_per_million(probability)?;
                format!("duplication {}%", percent(effect.duplicate_ppm))
            }
        };
        Ok((name, LinkAction::Degrade(effect)))
    }
}

fn stream_fault_name(effect: StreamEffect) -> Result<String, String> {
    match effect {
        StreamEffect::Slice { pieces } if PIECES.contains(&pieces) => {
            Ok(format!("slice into {pieces} pieces"))
        }
        StreamEffect::Slice { pieces } => {
            Err(format!("a message is cut into {} to {} pieces, not {pieces}", PIECES.start(), PIECES.end()))
        }
        StreamEffect::Bandwidth { bytes_per_second } if BYTES_PER_SECOND.contains(&bytes_per_second) => {
            Ok(format!("bandwidth {}", Bandwidth(bytes_per_second)))
        }
        StreamEffect::Bandwidth { bytes_per_second } => {
            let (lowest, highest) = BYTES_PER_SECOND.into_inner();
            Err(format!("a bandwidth is from {lowest} to {highest} bytes per second, not {bytes_per_second}"))
        }
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
fn parts_per_million(probability: f64) -> Result<u32, String> {
    if !(0.0..=1.0).contains(&probability) {
        return Err(format!("a probability is between 0 and 1, not {probability}"));
    }
    Ok((probability * f64::from(PPM_ALWAYS)).round() as u32)
}

fn signed_millis(duration: Duration) -> i64 {
    i64::try_from(whole_millis(duration)).unwrap_or(i64::MAX)
}
