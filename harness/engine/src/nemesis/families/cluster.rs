//! Reconfigurations of a sharded cluster: adding groups, removing groups and moving shards.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use super::FaultDefinition;
use crate::nemesis::FaultKindSpec;
use crate::nemesis::budget::{ServiceImpact, cost_of_one_ms};
use crate::nemesis::draw::{FaultSampler, SHORTEST_MS, SampledFault, small};
use crate::nemesis::model::{SHARD_GROUPS, SHARDS, TopologySpec};
use crate::nemesis::steps::{Endpoints, FaultStep, SurfaceCall};
use crate::nemesis::validate::{FaultCheck, PlanError};
use crate::nemesis::words::FaultField;
use crate::systems::Capability;

/// A configuration change in a sharded cluster. Groups are numbered from 1, shards from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClusterChange {
    /// A group joins the cluster and gets its share of the shards.
    Join(u32),
    /// A group leaves the cluster, and its shards go to other groups.
    Leave(u32),
    /// A shard moves to another group.
    Move {
        /// The number of the shard that moves.
        shard: u32,
        /// The number of the group that serves the shard from now on.
        to: u32,
    },
}

impl Default for ClusterChange {
    fn default() -> Self {
        Self::Join(1)
    }
}

impl Display for ClusterChange {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Join(group) => write!(f, "join g{group}"),
            Self::Leave(group) => write!(f, "leave g{group}"),
            Self::Move { shard, to } => write!(f, "move s{shard} to g{to}"),
        }
    }
}

/// A reconfiguration of a sharded cluster. Invalid changes, such as a group joining twice, are rejected by the cluster
/// and have no effect.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum ClusterFaultSpec {
    /// The operator changes the configuration once: a group joins or leaves, or a shard moves.
    Reconfigure {
        /// The configuration change to apply.
        change: ClusterChange,
    },
    /// The operator changes the configuration several times, evenly spaced over the fault's duration.
    Storm {
        /// The configuration changes, in order. Never empty.
        changes: Vec<ClusterChange>,
    },
}

impl FaultDefinition for ClusterFaultSpec {
    fn kinds(&self) -> Vec<FaultKindSpec> {
        let kind = |name, summary, draw| FaultKindSpec::new(self, name, 1, summary, draw);
        match self {
            Self::Reconfigure { .. } => vec![
                kind("join", "a group joins, and gets some of the shards", |draw| {
                    draw_reconfigure(draw, JOIN)
                }),
                kind("leave", "a group leaves, and its shards move to the others", |draw| {
                    draw_reconfigure(draw, LEAVE)
                }),
                kind("move", "one shard goes to another group", |draw| draw_reconfigure(draw, MOVE)),
            ],
            Self::Storm { .. } => {
                let summary = "a rapid series of group joins, group leaves and shard moves";
                vec![kind("storm", summary, draw_storm)]
            }
        }
    }

    fn fields(&mut self) -> Vec<FaultField<'_>> {
        match self {
            Self::Reconfigure { change } => vec![FaultField::Change(change)],
            Self::Storm { changes } => vec![FaultField::Changes(changes)],
        }
    }

    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError> {
        let changes = match self {
            Self::Reconfigure { change } => std::slice::from_ref(change),
            Self::Storm { changes } => changes,
        };
        if changes.is_empty() {
            return Err(check.problem("the fault's list `changes` is empty: name at least one change"));
        }
        if !check.topology.protocol().has_groups {
            return Err(check.problem("only mode sharded has groups that join and leave"));
        }
        let group = |group: u32| check.number("group", group.into(), 1, SHARD_GROUPS.into());
        changes.iter().try_for_each(|change| match *change {
            ClusterChange::Join(joins) => group(joins),
            ClusterChange::Leave(leaves) => group(leaves),
            ClusterChange::Move { shard, to } => {
                check.number("shard", shard.into(), 0, u64::from(SHARDS) - 1)?;
                group(to)
            }
        })
    }

    fn capability(&self) -> Capability {
        Capability::Groups
    }

    fn impact(&self, for_ms: u64, topology: &TopologySpec) -> ServiceImpact {
        ServiceImpact::slows(cost_of_one_ms(None, for_ms, topology))
    }

    fn steps(&self, for_ms: u64, _endpoints: &Endpoints) -> Vec<FaultStep> {
        let administer = |change: &ClusterChange| SurfaceCall::Administer { change: *change };
        match self {
            Self::Reconfigure { change } => vec![(0, administer(change))],
            Self::Storm { changes } => {
                let count = changes.len() as u64;
                (0..).zip(changes).map(|(nth, change)| (for_ms * nth / count, administer(change))).collect()
            }
        }
    }
}

/// The maximum number of changes in a generated storm. A run has time for only a few alongside other faults.
const STORM_CHANGES_MAX: u64 = 6;

/// Builds a configuration change from a group and a shard.
type MakeChange = fn(u32, u32) -> ClusterChange;

const JOIN: MakeChange = |group, _| ClusterChange::Join(group);
const LEAVE: MakeChange = |group, _| ClusterChange::Leave(group);
const MOVE: MakeChange = |group, shard| ClusterChange::Move { shard, to: group };

fn draw_change(draw: &mut FaultSampler<'_>, change: MakeChange) -> ClusterChange {
    let group = small(draw.random.range(1..=u64::from(SHARD_GROUPS)));
    let shard = small(draw.random.below(u64::from(SHARDS)));
    change(group, shard)
}

fn draw_reconfigure(draw: &mut FaultSampler<'_>, change: MakeChange) -> SampledFault {
    let change = draw_change(draw, change);
    draw.lasting(ClusterFaultSpec::Reconfigure { change }, SHORTEST_MS..=SHORTEST_MS)
}

fn draw_storm(draw: &mut FaultSampler<'_>) -> SampledFault {
    let kinds: [MakeChange; 4] = [JOIN, LEAVE, MOVE, MOVE];
    let count = draw.random.range(2..=STORM_CHANGES_MAX);
    let mut changes = Vec::new();
    for _ in 0..count {
        let kind = *draw.random.pick(&kinds);
        changes.push(draw_change(draw, kind));
    }
    draw.lasting(ClusterFaultSpec::Storm { changes }, 200..=2_000)
}
