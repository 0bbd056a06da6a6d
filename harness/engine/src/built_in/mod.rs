//! The built-in cluster as a system under test: its modes, its connection to the simulators, and its workloads.

mod built_in_cluster;
mod cluster_clients;
mod request_mapping;
mod servers;
mod traced_events;
mod traced_messages;
mod traced_records;
pub(crate) mod workloads;

pub use built_in_cluster::{BuiltInCluster, paxos, primary_backup, sharded, single};
pub use request_mapping::{AfterReply, ClientContext, RequestMapping};
pub use squall_cluster::bugs::Mode;
pub use workloads::{BuiltInWorkload, built_in_workloads};

pub use crate::trial::InvalidStep;
