//! The stable workload API of the built-in cluster, based on [`ClusterPlan`].

use std::fmt::Debug;
use std::sync::Arc;

use squall_cluster::key_value::Operation;
use squall_cluster::situation::Situation;

use super::outcome::Outcome;
use super::plan::{ClusterPlan, PlanSettings};
use crate::built_in::workloads::WORKLOADS;
use crate::built_in::{BuiltInCluster, BuiltInWorkload, Mode, RequestMapping};
use crate::trial::{InvalidStep, RunOptions};

/// Creates a workload, given the number of keys that are in use at a time.
pub type WorkloadConstructor = fn(u32) -> Arc<dyn ClusterWorkload>;

/// A workload that the built-in cluster can run. Its steps are represented as JSON values.
pub trait ClusterWorkload: Debug + Send + Sync {
    /// Returns true if a cluster in this mode supports the operations of the workload.
    fn suits(&self, mode: Mode) -> bool;

    /// Generates the plan for a seed under the given settings.
    fn plan(&self, settings: &PlanSettings, seed: u64) -> ClusterPlan;

    /// Checks that all steps of a plan belong to this workload.
    ///
    /// # Errors
    ///
    /// Returns an error for the first step that does not belong to this workload.
    fn check(&self, plan: &ClusterPlan) -> Result<(), InvalidStep>;

    /// Runs a plan on the cluster. The plan must have passed [`check`](Self::check).
    fn run(&self, cluster: &BuiltInCluster, plan: &ClusterPlan, options: RunOptions) -> Outcome;

    /// Runs a validated plan to the end of its schedule. Also returns a copy of the final cluster state, unless a
    /// server still has pending work.
    fn situation(&self, cluster: &BuiltInCluster, plan: &ClusterPlan) -> (Outcome, Option<Situation>);

    /// Returns, for each client, the first request of each step, as sent during a validated plan's schedule.
    fn requests(&self, plan: &ClusterPlan) -> Vec<Vec<Operation>>;
}

/// Implements the stable trait by delegating to the internal trait on `$workload`.
macro_rules! delegate {
    ($this:ident => $workload:expr) => {
        fn suits(&$this, mode: Mode) -> bool {
            BuiltInWorkload::suits($workload, mode)
        }

        fn plan(&$this, settings: &PlanSettings, seed: u64) -> ClusterPlan {
            BuiltInWorkload::plan($workload, &settings.into(), seed).into()
        }

        fn check(&$this, plan: &ClusterPlan) -> Result<(), InvalidStep> {
            BuiltInWorkload::check($workload, &plan.clone().into())
        }

        fn run(&$this, cluster: &BuiltInCluster, plan: &ClusterPlan, options: RunOptions) -> Outcome {
            BuiltInWorkload::run($workload, cluster, &plan.clone().into(), &options.into()).into()
        }

        fn situation(&$this, cluster: &BuiltInCluster, plan: &ClusterPlan) -> (Outcome, Option<Situation>) {
            let (result, situation) = BuiltInWorkload::situation($workload, cluster, &plan.clone().into());
            (result.into(), situation)
        }

        fn requests(&$this, plan: &ClusterPlan) -> Vec<Vec<Operation>> {
            BuiltInWorkload::requests($workload, &plan.clone().into())
        }
    };
}

impl<W: RequestMapping> ClusterWorkload for W {
    delegate!(self => self);
}

/// A workload from the built-in cluster's registry.
#[derive(Debug)]
struct NamedWorkload(Arc<dyn BuiltInWorkload>);

impl ClusterWorkload for NamedWorkload {
    delegate!(self => &*self.0);
}

const fn entry<const INDEX: usize>() -> (WorkloadConstructor, &'static str, &'static str) {
    (|keys| Arc::new(NamedWorkload(WORKLOADS[INDEX].0(keys))), WORKLOADS[INDEX].1, WORKLOADS[INDEX].2)
}

/// Returns the built-in workloads that the stable API exposes, with their names and descriptions.
#[inline(never)] // inlining would recompile all workloads in the caller's crate
pub fn cluster_workloads() -> &'static [(WorkloadConstructor, &'static str, &'static str)] {
    const RELEASED: &[(WorkloadConstructor, &str, &str)] = &[
        entry::<0>(),
        entry::<1>(),
        entry::<2>(),
        entry::<3>(),
        entry::<4>(),
        entry::<5>(),
        entry::<6>(),
        entry::<7>(),
        entry::<8>(),
        entry::<9>(),
        entry::<10>(),
        entry::<11>(),
    ];
    RELEASED
}
