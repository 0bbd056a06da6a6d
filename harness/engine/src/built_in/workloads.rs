//! The workloads of the built-in cluster, by name.
//!
//! A [`ClusterPlan`] has its steps as JSON values, so that plans of all workloads have one type and can be stored,
//! shrunk and compared by the same code. They are converted to the workload's own steps only to be checked and run.

use std::fmt::Debug;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use squall_cluster::bugs::Mode;
use squall_cluster::key_value::{OPENING_BALANCE, Operation};
use squall_cluster::sharded::controller::SHARDS;
use squall_cluster::situation::Situation;
use squall_workloads::{self as workloads, IssueContext, Workload};

use crate::nemesis::SHARD_GROUPS;
use crate::trial::{Outcome, Plan, PlanSettings, RunOptions, Simulator, SystemUnderTest};

use super::built_in_cluster::BuiltInCluster;
use super::request_mapping::{ClientContext, RequestMapping};

/// A plan for the built-in cluster. Its steps are JSON values, so that plans of all workloads have one type.
pub type ClusterPlan = Plan<Value>;

/// A function that creates a workload with this number of keys in use at a time.
pub type WorkloadConstructor = fn(u32) -> Arc<dyn ClusterWorkload>;

/// Returns all workloads of the built-in cluster, with their names and descriptions.
#[inline(never)] // or the crate of the caller would compile all workloads again
pub fn cluster_workloads() -> &'static [(WorkloadConstructor, &'static str, &'static str)] {
    WORKLOADS
}

const WORKLOADS: &[(WorkloadConstructor, &str, &str)] = &[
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
        "the controller's own operations, in mode sharded: numbers grow, and no configuration changes",
    ),
];

/// The error for a step of a script that a workload cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("in the plan file, operation {step} of client {client} under \"script\" cannot be run: {problem}")]
pub struct InvalidStep {
    /// The index of the client whose step is invalid, from 0.
    pub client: usize,
    /// The index of the invalid step in the client's script, from 0.
    pub step: usize,
    /// The problem of the step, with a remedy if there is one.
    pub problem: String,
}

/// A workload that the built-in cluster can run, with steps in JSON.
pub trait ClusterWorkload: Debug + Send + Sync {
    /// Returns true if a cluster in this mode supports the operations of the workload.
    fn suits(&self, mode: Mode) -> bool;

    /// Generates the plan that a seed stands for under these settings.
    fn plan(&self, settings: &PlanSettings, seed: u64) -> ClusterPlan;

    /// Checks that all steps of a plan belong to this workload.
    ///
    /// # Errors
    ///
    /// The first step that does not belong to this workload.
    fn check(&self, plan: &ClusterPlan) -> Result<(), InvalidStep>;

    /// Runs a plan on the cluster. The plan must have passed [`check`](Self::check).
    fn run(&self, cluster: &BuiltInCluster, plan: &ClusterPlan, options: RunOptions) -> Outcome;

    /// Runs a checked plan to the end of its schedule. Also returns the cluster at that moment, unless a server has work left.
    fn situation(&self, cluster: &BuiltInCluster, plan: &ClusterPlan) -> (Outcome, Option<Situation>);

    /// Returns the first request of each step of each client, as it is sent during the schedule of a checked plan.
    fn requests(&self, plan: &ClusterPlan) -> Vec<Vec<Operation>>;
}

impl<W: RequestMapping> ClusterWorkload for W {
    fn suits(&self, mode: Mode) -> bool {
        RequestMapping::suits(self, mode)
    }

    fn plan(&self, settings: &PlanSettings, seed: u64) -> ClusterPlan {
        let plan = Plan::generate(settings, self, seed);
        plan.try_map(|_, _, step| serde_json::to_value(step)).expect("steps are plain data")
    }

    fn check(&self, plan: &ClusterPlan) -> Result<(), InvalidStep> {
        with_steps_of(self, plan).map(drop)
    }

    fn run(&self, cluster: &BuiltInCluster, plan: &ClusterPlan, options: RunOptions) -> Outcome {
        let plan = with_steps_of(self, plan).expect("plans are checked before they are run");
        cluster.run(self, &plan, options)
    }

    fn situation(&self, cluster: &BuiltInCluster, plan: &ClusterPlan) -> (Outcome, Option<Situation>) {
        let plan = with_steps_of(self, plan).expect("plans are checked before they are run");
        let options = RunOptions {
            simulator: Simulator::EventLoop,
            until_end_of_schedule: true,
            ..RunOptions::default()
        };
        cluster.run_and_copy(self, &plan, options)
    }

    fn requests(&self, plan: &ClusterPlan) -> Vec<Vec<Operation>> {
        let plan = with_steps_of(self, plan).expect("the plan was checked");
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

/// Converts the JSON values of a plan to the steps of a workload.
///
/// # Errors
///
/// The first step that does not belong to the workload.
pub fn with_steps_of<W: Workload>(workload: &W, plan: &ClusterPlan) -> Result<Plan<W::Step>, InvalidStep> {
    plan.try_map(|client, step_index, value| {
        let step = W::Step::deserialize(value).map_err(|error| error.to_string());
        let checked = step.and_then(|step| workload.check_step(&step).map(|()| step));
        checked.map_err(|problem| InvalidStep { client, step: step_index, problem })
    })
}
