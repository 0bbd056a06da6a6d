//! Keeps what an experiment on servers was made from, so that it can be made again from an edited cluster file.

use squall_programs::{ClusterEdit, ClusterFile};
use squall_workloads::choice::WorkloadChoice;

use super::{ServerOptions, no_flags, servers};
use crate::experiment::Experiment;
use crate::model_program::ModelCommand;

/// A cluster file, and the flags with which its servers are tested.
pub(super) struct ClusterSource {
    cluster: ClusterFile,
    workload: Option<WorkloadChoice>,
    model: Option<ModelCommand>,
    is_in_real_time: bool,
}

impl ClusterSource {
    pub(super) fn new(cluster: &ClusterFile, options: ServerOptions<'_>) -> Self {
        Self {
            cluster: cluster.clone(),
            workload: options.workload.cloned(),
            model: options.model.cloned(),
            is_in_real_time: options.is_in_real_time,
        }
    }

    /// Returns the experiment on the edited file, or `None` if that cannot run.
    pub(super) fn experiment_after(&self, edit: &ClusterEdit) -> Option<Experiment> {
        let options = ServerOptions {
            workload: self.workload.as_ref(),
            model: self.model.as_ref(),
            is_in_real_time: self.is_in_real_time,
            ..ServerOptions::default()
        };
        servers::experiment_of(self.cluster.after(edit)?, options, no_flags).ok()
    }
}
