//! The registry of the built-in cluster's workloads.
//!
//! Plans hold their steps as JSON values, so that the same code can store, shrink and compare the plans of every
//! workload. Steps are converted to the workload's step type only for validation and execution.

use std::fmt::Debug;
use std::sync::Arc;

use squall_cluster::bugs::Mode;
use squall_cluster::key_value::{OPENING_BALANCE, Operation};
use squall_cluster::sharded::controller::SHARDS;
use squall_cluster::situation::Situation;
use squall_workloads::{self as workloads, IssueContext};

use crate::nemesis::SHARD_GROUPS;
use crate::trial::{
    InvalidStep, RunContext, RunOptions, RunResult, RunSpec, RunnableSystem, SeedSettings, Simulator,
};

use super::built_in_cluster::BuiltInCluster;
use super::request_mapping::{ClientContext, RequestMapping};

/// Creates a workload, given the number of keys that are in use at a time.
type Constructor = fn(u32) -> Arc<dyn BuiltInWorkload>;

/// Returns all workloads of the built-in cluster, with their names and descriptions.
#[inline(never)] // inlining would recompile all workloads in the caller's crate
pub fn built_in_workloads() -> &'static [(Constructor, &'static str, &'static str)] {
    WORKLOADS
}

pub(crate) const WORKLOADS: &[(Constructor, &str, &str)] = &[
    (
        |keys| Arc::new(workloads::register(keys)),
        "register",
        "read, write and compare-and-set of one value per key",
    ),
    (
        |keys| Arc::new(workloads::append(keys)),
        "append",
        "append of unique elements and reads: every append exactly once",
    ),
    (
        |keys| Arc::new(workloads::kv(keys)),
        "kv",
        "read, write, append, compare-and-set and delete over keys of skewed popularity",
    ),
    (
        |keys| Arc::new(workloads::transactions(keys)),
        "transactions",
        "reads of and appends to several lists at once, strictly serializable",
    ),
    (
        |keys| Arc::new(workloads::bank(keys, OPENING_BALANCE)),
        "bank",
        "transfers between accounts: the same total in every read, and no old balances",
    ),
    (
        |keys| Arc::new(workloads::multi(keys)),
        "multi",
        "pairs of registers: what was written together is read together",
    ),
    (
        |keys| Arc::new(workloads::swap(keys)),
        "swap",
        "registers that exchange their values: none lost, none duplicated",
    ),
    (
        |keys| Arc::new(workloads::set(keys)),
        "set",
        "additions to sets and reads: no element lost or duplicated",
    ),
    (
        |keys| Arc::new(workloads::counter(keys)),
        "counter",
        "additions to counters and reads: every addition exactly once",
    ),
    (
        |keys| Arc::new(workloads::mutex(keys)),
        "mutex",
        "a lock service by compare-and-set: no lock is held twice",
    ),
    (
        |keys| Arc::new(workloads::log(keys)),
        "log",
        "sends and polls of records with offsets: none lost, duplicated, reordered or skipped",
    ),
    (
        |_| Arc::new(workloads::config(SHARD_GROUPS, SHARDS)),
        "config",
        "the controller's own operations, in sharded mode: numbers grow, and no configuration changes",
    ),
];

/// A workload that the built-in cluster can run. Its steps are represented as JSON values.
pub trait BuiltInWorkload: Debug + Send + Sync {
    /// Returns true if a cluster in this mode supports the operations of the workload.
    fn suits(&self, mode: Mode) -> bool;

    /// Generates the plan for a seed under the given settings.
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec;

    /// Checks that all steps of a plan belong to this workload.
    ///
    /// # Errors
    ///
    /// Returns an error for the first step that does not belong to this workload.
    fn check(&self, plan: &RunSpec) -> Result<(), InvalidStep>;

    /// Runs a plan on the cluster. The plan must have passed [`check`](Self::check).
    fn run(&self, cluster: &BuiltInCluster, plan: &RunSpec, context: &RunContext) -> RunResult;

    /// Runs a validated plan to the end of its schedule. Also returns a copy of the final cluster state, unless a
    /// server still has pending work.
    fn situation(&self, cluster: &BuiltInCluster, plan: &RunSpec) -> (RunResult, Option<Situation>);

    /// Returns, for each client, the first request of each step, as sent during a validated plan's schedule.
    fn requests(&self, plan: &RunSpec) -> Vec<Vec<Operation>>;
}

impl<W: RequestMapping> BuiltInWorkload for W {
    fn suits(&self, mode: Mode) -> bool {
        RequestMapping::suits(self, mode)
    }

    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        RunSpec::generate(settings, self, seed).with_json_steps()
    }

    fn check(&self, plan: &RunSpec) -> Result<(), InvalidStep> {
        plan.with_steps_of(self).map(drop)
    }

    fn run(&self, cluster: &BuiltInCluster, plan: &RunSpec, context: &RunContext) -> RunResult {
        let plan = plan.with_steps_of(self).expect("plans are checked before they are run");
        cluster.run_spec(self, &plan, context)
    }

    fn situation(&self, cluster: &BuiltInCluster, plan: &RunSpec) -> (RunResult, Option<Situation>) {
        let plan = plan.with_steps_of(self).expect("plans are checked before they are run");
        let options = RunOptions {
            simulator: Simulator::EventLoop,
            until_end_of_schedule: true,
            ..RunOptions::default()
        };
        cluster.run_and_copy(self, &plan, &options.into())
    }

    fn requests(&self, plan: &RunSpec) -> Vec<Vec<Operation>> {
        let plan = plan.with_steps_of(self).expect("the plan was checked");
        let mut requests = vec![Vec::new(); plan.script.len()];
        for (client, script) in (0..).zip(&plan.script) {
            let issuer =
                IssueContext { client, now_ms: plan.scheduled_ms().start, seen: &W::Memory::default() };
            let context = ClientContext { client, servers: plan.config.nodes };
            for step in &script.steps {
                requests[client as usize].push(self.request(context, &self.operation(step, &issuer)));
            }
        }
        requests
    }
}
