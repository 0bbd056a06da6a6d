//! The built-in cluster as a system under test: its modes, its connection to the simulators, and its workloads.

mod built_in_cluster;
mod cluster_clients;
mod request_mapping;
mod servers;
mod traced;
mod workloads;

pub use built_in_cluster::{BuiltInCluster, paxos, primary_backup, sharded, single};
pub use request_mapping::{AfterReply, ClientContext, RequestMapping};
pub use squall_cluster::bugs::Mode;
pub use workloads::{
    ClusterPlan, ClusterWorkload, InvalidStep, WorkloadConstructor, cluster_workloads, with_steps_of,
};
