//! Lets a project start without a dependency that has `required: false`, as Compose does.
//!
//! Only the first start may fail. The service then counts as finished, and is not checked. If it has started, it is judged
//! like any other.

use std::time::Duration;

use squall_cluster_file::role::CompletionPolicy;
use squall_engine::sim::elapsed;

use crate::servers::machine::Machine;
use crate::servers::readiness::UnmetCondition;

/// How long a service may keep failing beyond the retries of its health check. The rest of the default readiness timeout
/// is left for its dependents.
const PATIENCE: Duration = Duration::from_secs(20);

impl Machine {
    /// Returns true if the service is optional, and the cluster has not formed yet.
    fn may_be_skipped(&self) -> bool {
        self.role().container.as_ref().is_some_and(|container| container.is_optional)
            && self.is_cluster_forming()
    }

    /// Skips an optional service whose exit is final. Returns true if it is skipped, so that the exit is no failure.
    pub(super) fn skip_after_exit(&self, exit: &str, has_no_restart_left: bool) -> bool {
        let is_final = has_no_restart_left || !self.role().restart.restarts_after(false);
        if !self.is_skipped() && is_final && self.may_be_skipped() {
            self.skip(exit);
        }
        self.is_skipped()
    }

    /// Skips an optional service that has failed its check or restarted for too long since its first start.
    pub(super) fn skip_if_overdue(&self, first_start: Duration) {
        if !self.may_be_skipped() || elapsed() < first_start + self.role().startup_grace() + PATIENCE {
            return;
        }
        let is_job = self.role().ending == CompletionPolicy::Always;
        let failure = self.health(|health| match &health.unmet {
            _ if health.exits.has_ended => None,
            Some(UnmetCondition::Success(Some(error))) if !is_job => {
                Some(format!("fails its health check ({error})"))
            }
            None if !is_job => None,
            _ => health.last_exit.clone(),
        });
        if let Some(failure) = failure {
            self.skip(&failure);
        }
    }

    fn is_skipped(&self) -> bool {
        self.health(|health| health.is_skipped)
    }

    fn skip(&self, failure: &str) {
        self.add_note(&format!("has `required: false` and is left out of the checks, because it {failure}"));
        self.health(|health| {
            health.note_end(String::new());
            health.is_skipped = true;
        });
    }
}
