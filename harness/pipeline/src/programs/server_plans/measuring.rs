//! Makes the runs that measure servers for their seeds: from the boot of the first seeds, and only once for all commands.

use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_checker::Verdict;
use squall_engine::trial::{RunContext, RunOptions, RunResult, RunSpec, Simulator, SnapshotUse};

use super::ServerPlans;
use crate::store::measurements::Measurement;
use crate::store::spec_text;

impl ServerPlans {
    /// Returns what `read` finds in the run of a plan.
    pub(super) fn measure<T: Serialize + DeserializeOwned>(
        &self,
        plan: RunSpec,
        read: impl FnOnce(&RunResult) -> T,
    ) -> T {
        let plan = self.with_fewer_starts(plan);
        let place = self.identity.as_ref().and_then(|identity| Measurement::of((identity, spec_text(&plan))));
        place.as_ref().and_then(Measurement::read).unwrap_or_else(|| {
            let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
            let outcome =
                self.usual.run(&plan, &RunContext { snapshots: SnapshotUse::Boot, ..options.into() });
            let result = read(&outcome);
            // A run without a verdict may lack a file, which the user is about to install.
            if let Some(place) =
                place.filter(|_| outcome.is_repeatable && outcome.verdict() != Verdict::Unknown)
            {
                place.write(&result, &outcome.files_read);
            }
            result
        })
    }
}
