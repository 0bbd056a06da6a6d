//! Workloads for server guarantees beyond reads and writes: versions, watches, leases, message delivery and
//! convergence.
//!
//! They all share the [`Request`] and [`Answer`] types, so the code that runs them is compiled only once. Each
//! workload's rules are in a separate file.

mod capabilities;
mod convergence;
mod deliveries;
mod leases;
mod requests;
mod revisions;
mod rules;
#[cfg(test)]
mod tests;
mod versions;
mod watches;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use squall_checker::{Check, Linearizable};

use crate::choice::WorkloadChoice;
use crate::decide::Decide;
use crate::script::{Keys, element, generate_scripts, weighted};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};
use revisions::StoreWideRevisions;

pub use capabilities::Capabilities;
pub use leases::LEASE_SECONDS;
pub use requests::{Answer, GuaranteeOp, Occasion, Request};
pub use versions::VersionedStore;

/// The number of keys that clients use at a time.
const KEYS: u32 = 2;
/// Values and holder ids from this number up are reserved for operations that are not recorded in the history.
const UNRECORDED: i64 = 1_000_000_000;

/// A server guarantee that has its own workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Guarantee {
    Versions,
    Watch,
    Lease,
    Queue,
    Convergence,
}

/// A script step in a server guarantee workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GuaranteeStep {
    #[serde(rename = "f")]
    intent: Intent,
    slot: u32,
}

/// The kind of action that a step performs. The actual request also depends on what the client has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Intent {
    Put,
    Get,
    Remove,
    Watch,
    PollWatch,
    /// Renews the client's lease, or acquires one if it has none.
    Hold,
    /// Releases the client's lease, or acquires one if it has none.
    Release,
    Enqueue,
    /// Dequeues a message and acknowledges it.
    Dequeue,
    /// Dequeues a message without acknowledging it.
    Abandon,
    Defer,
    AckDeferred,
    Write,
    Read,
}

/// What a client knows about each key.
#[derive(Debug, Default)]
pub struct Seen {
    /// For each key, the revision after which the client's next watch resumes.
    revisions: BTreeMap<Arc<str>, i64>,
    /// For each key, the holder id under which the client holds the lease.
    holders: BTreeMap<Arc<str>, i64>,
}

impl Guarantee {
    pub const ALL: [Self; 5] = [Self::Versions, Self::Watch, Self::Lease, Self::Queue, Self::Convergence];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Versions => "versions",
            Self::Watch => "watch",
            Self::Lease => "lease",
            Self::Queue => "queue",
            Self::Convergence => "convergence",
        }
    }

    /// Returns a one-line description of the workload's operations and the property it checks.
    pub fn summary(self) -> &'static str {
        match self {
            Self::Versions => "put, get and remove keys; linearizable with their versions",
            Self::Watch => "put and watch keys; events are ordered, complete and resumable",
            Self::Lease => "acquire, renew and release locks; one holder, and tokens increase",
            Self::Queue => "enqueue, receive and acknowledge messages; none is lost",
            Self::Convergence => "write and read keys; all servers eventually agree",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|guarantee| guarantee.as_str() == name)
    }

    /// Returns the workload's step kinds with their sampling weights.
    fn mix(self) -> &'static [(u64, Intent)] {
        match self {
            Self::Versions => &[(45, Intent::Put), (45, Intent::Get), (10, Intent::Remove)],
            Self::Watch => {
                &[(70, Intent::Put), (30, Intent::Watch), (40, Intent::PollWatch), (15, Intent::Remove)]
            }
            Self::Lease => &[(92, Intent::Hold), (8, Intent::Release)],
            Self::Queue => &[
                (52, Intent::Enqueue),
                (43, Intent::Dequeue),
                (5, Intent::Abandon),
                (10, Intent::Defer),
                (20, Intent::AckDeferred),
            ],
            Self::Convergence => &[(80, Intent::Write), (20, Intent::Read)],
        }
    }

    /// Returns the key for `slot`. Workloads that overwrite keys rotate them periodically, so that old keys keep their
    /// last values for later reads.
    fn key(self, slot: u32, now_ms: u64) -> Arc<str> {
        let is_overwritten = matches!(self, Self::Versions | Self::Convergence);
        Keys::new(KEYS).name(slot, if is_overwritten { now_ms } else { 0 })
    }

    /// Returns this workload's write request, using `unique` as its value or holder id.
    fn write(self, unique: i64) -> Request {
        match self {
            Self::Versions | Self::Watch => Request::Put { value: unique },
            Self::Lease => Request::Acquire { holder: unique },
            Self::Queue => Request::Enqueue { message: unique },
            Self::Convergence => Request::Write { value: unique },
        }
    }

    /// Returns this workload's request for observing a key's state.
    fn read(self) -> Request {
        match self {
            Self::Versions => Request::Get,
            Self::Watch => Request::Watch { after: 0 },
            Self::Lease => Request::Renew { holder: UNRECORDED - 1 },
            Self::Queue => Request::Dequeue { acknowledges: true },
            Self::Convergence => Request::Read,
        }
    }
}

/// The workload that tests a guarantee, adapted to the capabilities of a cluster.
#[derive(Clone, Copy, Debug)]
pub struct GuaranteeWorkload {
    pub guarantee: Guarantee,
    pub capabilities: Capabilities,
}

impl GuaranteeWorkload {
    /// Returns a probe write that is not recorded in the history, to test whether the servers accept writes. `nth`
    /// makes it unique.
    pub fn unrecorded_write(self, nth: i64) -> GuaranteeOp {
        GuaranteeOp { request: self.guarantee.write(UNRECORDED + nth), ..self.ping() }
    }

    /// Returns the step kinds that the cluster's client supports, with their sampling weights.
    fn mix(self) -> Vec<(u64, Intent)> {
        let Capabilities { open_watches, watch_removals, late_acks, .. } = self.capabilities;
        let is_supported = |(_, intent): &(u64, Intent)| match intent {
            Intent::PollWatch => open_watches,
            Intent::Remove => watch_removals || self.guarantee != Guarantee::Watch,
            Intent::Defer | Intent::AckDeferred => late_acks,
            _ => true,
        };
        self.guarantee.mix().iter().copied().filter(is_supported).collect()
    }
}

impl Workload for GuaranteeWorkload {
    type Spec = VersionedStore;
    type Step = GuaranteeStep;
    type Memory = Seen;

    fn name(&self) -> &str {
        self.guarantee.as_str()
    }

    fn choice(&self) -> WorkloadChoice {
        let mut choice = WorkloadChoice::named(self.name());
        if self.guarantee == Guarantee::Queue {
            choice.settings.redelivery_timeout_s = Some(self.capabilities.redelivery_timeout_s);
        }
        choice
    }

    fn keys(&self) -> u32 {
        KEYS
    }

    fn spec(&self) -> VersionedStore {
        VersionedStore
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<GuaranteeStep>> {
        let mix = self.mix();
        generate_scripts(shape, decide, |draw| GuaranteeStep {
            intent: weighted(draw, &mix),
            slot: Keys::new(KEYS).slot(draw),
        })
    }

    fn check_step(&self, step: &GuaranteeStep) -> Result<(), String> {
        let intents: Vec<Intent> = self.mix().iter().map(|(_, intent)| *intent).collect();
        if !intents.contains(&step.intent) {
            return Err(format!(
                "with these [capabilities], the {} workload supports only the steps {}",
                self.name(),
                serde_json::json!(intents)
            ));
        }
        Keys::new(KEYS).check([step.slot])
    }

    fn operation(&self, step: &ScriptedStep<GuaranteeStep>, issuer: &IssueContext<'_, Seen>) -> GuaranteeOp {
        let key = self.guarantee.key(step.step.slot, issuer.now_ms);
        let write = self.guarantee.write(element(step.id));
        let holder = issuer.seen.holders.get(&key).copied();
        let after = issuer.seen.revisions.get(&key).copied().unwrap_or(0);
        let request = match step.step.intent {
            Intent::Put | Intent::Enqueue | Intent::Write => write,
            Intent::Get | Intent::Dequeue | Intent::Read => self.guarantee.read(),
            Intent::Remove => Request::Remove,
            Intent::Watch => Request::Watch { after },
            Intent::PollWatch => Request::PollWatch { after },
            Intent::Hold => holder.map_or(write, |holder| Request::Renew { holder }),
            Intent::Release => holder.map_or(write, |holder| Request::Release { holder }),
            Intent::Abandon => deliveries::ABANDONING,
            Intent::Defer => {
                let mut draw = Decide::new(step.id.into()).at("script.ack-delay", &[]);
                Request::Defer { delay_ms: *draw.pick(&deliveries::ACK_DELAYS_MS) }
            }
            Intent::AckDeferred => Request::AckDeferred,
        };
        GuaranteeOp { key, request, occasion: Occasion::Scripted { at_ms: issuer.now_ms } }
    }

    fn remember(&self, seen: &mut Seen, op: &GuaranteeOp, answer: Option<&Answer>) {
        match (op.request, answer) {
            (Request::Watch { .. }, Some(answer)) => {
                seen.revisions.extend(watches::resumes_after(answer).map(|after| (op.key.clone(), after)));
            }
            (Request::Acquire { holder }, Some(Answer::Granted { .. })) => {
                seen.holders.insert(op.key.clone(), holder);
            }
            (Request::Renew { .. }, Some(Answer::Denied)) | (Request::Release { .. }, _) => {
                seen.holders.remove(&op.key);
            }
            _ => {}
        }
    }

    fn values_per_step(&self) -> Option<u32> {
        Some(1)
    }

    fn is_write(&self, _: &VersionedStore, op: &GuaranteeOp) -> bool {
        !op.request.is_read()
    }

    fn ping(&self) -> GuaranteeOp {
        GuaranteeOp { key: "ping".into(), request: self.guarantee.read(), occasion: Occasion::Probe }
    }

    fn recovery(&self, now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<GuaranteeOp> {
        // Overwriting a key that is still in use would hide the effects of the faults on it.
        let later_ms = now_ms + crate::script::KEY_LIFE_MS;
        let write = |slot| GuaranteeOp {
            key: self.guarantee.key(slot, later_ms),
            request: self.guarantee.write(element(next_id())),
            occasion: Occasion::Probe,
        };
        (0..KEYS).map(write).collect()
    }

    fn next_attempt(&self, op: GuaranteeOp, next_id: &mut dyn FnMut() -> u32) -> GuaranteeOp {
        match op.occasion {
            Occasion::Probe => GuaranteeOp { request: self.guarantee.write(element(next_id())), ..op },
            _ => op,
        }
    }

    fn convergence_ms(&self) -> u64 {
        match self.guarantee {
            Guarantee::Versions | Guarantee::Lease => 0,
            Guarantee::Watch => watches::DELIVERY_MS,
            Guarantee::Queue => {
                u64::from(self.capabilities.redelivery_timeout_s) * 1_000 + deliveries::REDELIVERY_MS
            }
            Guarantee::Convergence => convergence::QUIET_MS,
        }
    }

    fn final_reads(&self, issued: &[GuaranteeOp]) -> Vec<GuaranteeOp> {
        if self.guarantee == Guarantee::Lease {
            return Vec::new();
        }
        let keys: BTreeSet<_> = issued.iter().map(|op| op.key.clone()).collect();
        let occasion = Occasion::Final { further_max: 2 * issued.len() };
        keys.into_iter().map(|key| GuaranteeOp { key, request: self.guarantee.read(), occasion }).collect()
    }

    fn next_final_read(&self, op: &GuaranteeOp, answer: &Answer) -> Option<GuaranteeOp> {
        let Occasion::Final { further_max } = op.occasion else { return None };
        let request = match (op.request, answer) {
            (Request::Watch { after }, _) => {
                Request::Watch { after: watches::resumes_after(answer).filter(|next| *next > after)? }
            }
            (_, Answer::Delivered { .. }) => op.request,
            _ => return None,
        };
        let occasion = Occasion::Final { further_max: further_max.checked_sub(1)? };
        Some(GuaranteeOp { key: op.key.clone(), request, occasion })
    }

    fn checks(&self) -> Vec<Box<dyn Check<VersionedStore>>> {
        let mut checks: Vec<Box<dyn Check<VersionedStore>>> = vec![match self.guarantee {
            Guarantee::Versions => Box::new(Linearizable),
            Guarantee::Watch => Box::new(watches::RULES),
            Guarantee::Lease => Box::new(leases::RULES),
            Guarantee::Queue => Box::new(deliveries::RULES),
            Guarantee::Convergence => Box::new(convergence::RULES),
        }];
        if self.capabilities.store_wide_revisions
            && matches!(self.guarantee, Guarantee::Versions | Guarantee::Watch)
        {
            checks.push(Box::new(StoreWideRevisions));
        }
        checks
    }

    fn encode(&self, op: &GuaranteeOp, answer: Option<&Answer>) -> Encoded {
        let value = answer.and_then(Answer::to_json).unwrap_or_else(|| op.request.arguments());
        Encoded { function: op.request.function().into(), key: Some(op.key.to_string()), value }
    }
}
