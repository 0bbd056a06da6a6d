//! The `config` workload: clients read and change the configuration of a sharded cluster.
//!
//! Each change creates a new, immutable configuration. Faults and the operator also create configurations, so the
//! numbers can grow faster than the changes in the history. The rules are:
//! - A read must not return a lower number than an earlier read returned or an earlier change created.
//! - Two reads of the same number must return the same configuration.
//! - Every shard must be owned by a group in the configuration.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::json;
use squall_checker::{Check, Linearizable, Spec};

use crate::decide::{Decide, Draw};
use crate::script::{generate_scripts, weighted};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

/// The `config` workload: clients read and change the configuration of a sharded cluster.
#[derive(Clone, Debug)]
pub struct ConfigWorkload {
    groups: u32,
    shards: u32,
}

/// Creates the `config` workload for `groups` groups, numbered from 1, and `shards` shards, numbered from 0.
///
/// # Panics
///
/// If there are no groups or no shards.
pub fn config(groups: u32, shards: u32) -> ConfigWorkload {
    assert!(groups > 0 && shards > 0, "a configuration needs at least one group and one shard");
    ConfigWorkload { groups, shards }
}

/// A script step in the `config` workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "lowercase", deny_unknown_fields)]
pub enum ConfigStep {
    /// Reads the latest configuration.
    Query,
    /// Reads an earlier configuration.
    Past {
        /// How many configurations to go back from the latest one that the client has read.
        back: u64,
    },
    /// Adds a group to the configuration.
    Join {
        /// The group to add.
        group: u32,
    },
    /// Removes a group from the configuration.
    Leave {
        /// The group to remove.
        group: u32,
    },
    /// Moves a shard to another group.
    Move {
        /// The shard to move.
        shard: u32,
        /// The group that owns the shard from now on.
        group: u32,
    },
}

/// An operation on the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConfigOp {
    /// Reads the latest configuration, or an earlier one by its number.
    Query {
        /// The number of the configuration to read, or `None` for the latest.
        num: Option<u64>,
    },
    /// Adds a group to the configuration.
    Join {
        /// The group to add.
        group: u32,
    },
    /// Removes a group from the configuration.
    Leave {
        /// The group to remove.
        group: u32,
    },
    /// Moves a shard to another group.
    Move {
        /// The shard to move.
        shard: u32,
        /// The group that owns the shard from now on.
        group: u32,
    },
}

/// A configuration as returned by a read.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SeenConfiguration {
    /// The configuration number, which each change increments.
    pub num: u64,
    /// The owner of each shard.
    pub shards: Vec<u32>,
    /// The groups in the configuration.
    pub groups: Vec<u32>,
}

impl SeenConfiguration {
    /// Returns true if every shard is owned by a group in the configuration, or if this is the empty configuration 0.
    fn is_whole(&self) -> bool {
        self.num == 0 || self.shards.iter().all(|group| self.groups.contains(group))
    }
}

/// The result of an operation on the controller.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConfigRet {
    /// The change was made.
    Done,
    /// The requested configuration.
    Seen(Arc<SeenConfiguration>),
}

/// The model state: what the history has revealed about the configurations so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct KnownConfigurations {
    /// A lower bound on the latest configuration number.
    least: u64,
    /// The configurations that were read, by number.
    seen: BTreeMap<u64, Arc<SeenConfiguration>>,
}

/// The controller's sequential specification. It allows for external changes that are not in the history.
#[derive(Clone, Copy, Debug, Default)]
pub struct Configurations;

impl Spec for Configurations {
    type Op = ConfigOp;
    type Ret = ConfigRet;
    type State = KnownConfigurations;

    fn init(&self) -> KnownConfigurations {
        KnownConfigurations::default()
    }

    fn step(
        &self,
        known: &KnownConfigurations,
        op: &ConfigOp,
        ret: Option<&ConfigRet>,
    ) -> Option<KnownConfigurations> {
        match (op, ret) {
            // A change with an unknown outcome is like a change by another client.
            (_, None) => Some(known.clone()),
            (ConfigOp::Query { num }, Some(ConfigRet::Seen(configuration))) => {
                let right = match num {
                    None => configuration.num >= known.least,
                    Some(num) => configuration.num == *num,
                };
                let mut next = known.clone();
                next.least = next.least.max(configuration.num);
                let first = next.seen.entry(configuration.num).or_insert_with(|| Arc::clone(configuration));
                (right && configuration.is_whole() && first == configuration).then_some(next)
            }
            (ConfigOp::Query { .. }, Some(ConfigRet::Done)) | (_, Some(ConfigRet::Seen(_))) => None,
            (_, Some(ConfigRet::Done)) => {
                Some(KnownConfigurations { least: known.least + 1, seen: known.seen.clone() })
            }
        }
    }

    fn describe(&self, op: &ConfigOp, ret: Option<&ConfigRet>) -> String {
        let words = match op {
            ConfigOp::Query { num: None } => "query the latest".to_owned(),
            ConfigOp::Query { num: Some(num) } => format!("query {num}"),
            ConfigOp::Join { group } => format!("join g{group}"),
            ConfigOp::Leave { group } => format!("leave g{group}"),
            ConfigOp::Move { shard, group } => format!("move s{shard} to g{group}"),
        };
        match ret {
            Some(ConfigRet::Seen(configuration)) => {
                format!("{words} -> {} {:?}", configuration.num, configuration.shards)
            }
            Some(ConfigRet::Done) | None => words,
        }
    }

    fn describe_state(&self, known: &KnownConfigurations) -> String {
        format!("the latest is {} or higher", known.least)
    }
}

/// The highest configuration number that a client has read.
#[derive(Clone, Copy, Debug, Default)]
pub struct LastNumber(u64);

impl Workload for ConfigWorkload {
    type Spec = Configurations;
    type Step = ConfigStep;
    type Memory = LastNumber;

    fn name(&self) -> &str {
        "config"
    }

    fn spec(&self) -> Configurations {
        Configurations
    }

    /// Generates scripts with few changes, because every group must apply each change in sequence.
    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<ConfigStep>> {
        type MakeStep = fn(u32, u32, &mut Draw) -> ConfigStep;
        let mix: [(u64, MakeStep); 5] = [
            (800, |_, _, _| ConfigStep::Query),
            (150, |_, _, draw| ConfigStep::Past { back: draw.below(3) }),
            (15, |group, _, _| ConfigStep::Join { group }),
            (15, |group, _, _| ConfigStep::Leave { group }),
            (20, |group, shard, _| ConfigStep::Move { shard, group }),
        ];
        generate_scripts(shape, decide, |draw| {
            let step = weighted(draw, &mix);
            let group = 1 + u32::try_from(draw.below(u64::from(self.groups))).expect("few groups");
            let shard = u32::try_from(draw.below(u64::from(self.shards))).expect("few shards");
            step(group, shard, draw)
        })
    }

    fn check_step(&self, step: &ConfigStep) -> Result<(), String> {
        let group = match step {
            ConfigStep::Query | ConfigStep::Past { .. } => return Ok(()),
            ConfigStep::Move { shard, .. } if *shard >= self.shards => {
                return Err(format!(
                    "shard {shard} does not exist; there are {}, numbered from 0",
                    self.shards
                ));
            }
            ConfigStep::Join { group } | ConfigStep::Leave { group } | ConfigStep::Move { group, .. } => {
                group
            }
        };
        if (1..=self.groups).contains(group) {
            Ok(())
        } else {
            Err(format!("group {group} does not exist; there are {}, numbered from 1", self.groups))
        }
    }

    fn operation(&self, step: &ScriptedStep<ConfigStep>, issuer: &IssueContext<'_, LastNumber>) -> ConfigOp {
        match step.step {
            ConfigStep::Query => ConfigOp::Query { num: None },
            ConfigStep::Past { back } => ConfigOp::Query { num: Some(issuer.seen.0.saturating_sub(back)) },
            ConfigStep::Join { group } => ConfigOp::Join { group },
            ConfigStep::Leave { group } => ConfigOp::Leave { group },
            ConfigStep::Move { shard, group } => ConfigOp::Move { shard, group },
        }
    }

    fn remember(&self, memory: &mut LastNumber, _op: &ConfigOp, ret: Option<&ConfigRet>) {
        if let Some(ConfigRet::Seen(configuration)) = ret {
            memory.0 = memory.0.max(configuration.num);
        }
    }

    fn is_write(&self, _: &Configurations, op: &ConfigOp) -> bool {
        !matches!(op, ConfigOp::Query { .. })
    }

    fn ping(&self) -> ConfigOp {
        ConfigOp::Query { num: None }
    }

    fn recovery(&self, _now_ms: u64, _next_id: &mut dyn FnMut() -> u32) -> Vec<ConfigOp> {
        vec![ConfigOp::Query { num: None }]
    }

    fn final_reads(&self, _issued: &[ConfigOp]) -> Vec<ConfigOp> {
        vec![ConfigOp::Query { num: None }]
    }

    fn checks(&self) -> Vec<Box<dyn Check<Configurations>>> {
        vec![Box::new(Linearizable)]
    }

    fn encode(&self, op: &ConfigOp, ret: Option<&ConfigRet>) -> Encoded {
        let (function, argument) = match op {
            ConfigOp::Query { num } => ("query", json!(num)),
            ConfigOp::Join { group } => ("join", json!(group)),
            ConfigOp::Leave { group } => ("leave", json!(group)),
            ConfigOp::Move { shard, group } => ("move", json!([shard, group])),
        };
        let value = if let Some(ConfigRet::Seen(seen)) = ret { json!(seen) } else { argument };
        Encoded { function: Cow::Borrowed(function), key: None, value }
    }
}

#[cfg(test)]
mod tests {
    use squall_checker::{Bounds, Completion, History, Operation, ProcessId, Verdict};

    use super::*;

    fn seen(num: u64, shards: &[u32]) -> ConfigRet {
        ConfigRet::Seen(Arc::new(SeenConfiguration { num, shards: shards.to_vec(), groups: vec![1, 2] }))
    }

    /// Checks a sequential history and returns the verdict.
    fn verdict(script: &[(ConfigOp, ConfigRet)]) -> Verdict {
        let operation = |(at, (op, ret)): (u64, &(ConfigOp, ConfigRet))| Operation {
            process: ProcessId(0),
            op: *op,
            invoked: 2 * at,
            returned: Some(2 * at + 1),
            completion: Completion::Ok(ret.clone()),
        };
        let operations = (0..).zip(script).map(|pair| (pair.0, operation(pair)));
        let history = History::from_intervals(operations.collect()).expect("well-formed");
        Linearizable.check(&Configurations, &history, &Bounds::default()).verdict
    }

    const LATEST: ConfigOp = ConfigOp::Query { num: None };
    const FIRST: ConfigOp = ConfigOp::Query { num: Some(1) };
    const LEAVE: ConfigOp = ConfigOp::Leave { group: 1 };

    #[test]
    fn numbers_grow_and_what_was_made_never_changes() {
        let begun = [(LATEST, seen(1, &[1, 2])), (LEAVE, ConfigRet::Done), (LATEST, seen(2, &[2, 2]))];
        let then = |op, ret| verdict(&[&begun[..], &[(op, ret)]].concat());
        assert_eq!(verdict(&begun), Verdict::Valid);
        assert_eq!(then(LATEST, seen(5, &[1, 1])), Verdict::Valid, "others change it, too");
        assert_eq!(then(FIRST, seen(1, &[1, 2])), Verdict::Valid);
        assert_eq!(then(LATEST, seen(1, &[1, 2])), Verdict::Invalid, "old");
        assert_eq!(then(FIRST, seen(1, &[2, 2])), Verdict::Invalid, "changed");
        assert_eq!(then(FIRST, seen(2, &[2, 2])), Verdict::Invalid, "another one");
        assert_eq!(then(LATEST, seen(2, &[1, 2])), Verdict::Invalid, "two of one number");
        assert_eq!(then(LATEST, seen(3, &[1, 3])), Verdict::Invalid, "a group that takes no part");
        let lost = [(LATEST, seen(1, &[1, 2])), (LEAVE, ConfigRet::Done), (LATEST, seen(1, &[1, 2]))];
        assert_eq!(verdict(&lost), Verdict::Invalid, "an acknowledged change is lost");
    }
}
