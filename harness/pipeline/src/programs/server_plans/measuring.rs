//! Performs the calibration runs used to generate server plans. They share the first seeds' boot, and their results are
//! cached across commands.

use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_checker::Verdict;
use squall_engine::trial::{RunContext, RunOptions, RunResult, RunSpec, Simulator, SnapshotUse};

use super::ServerPlans;
use crate::store::measurements::Measurement;
use crate::store::spec_text;

impl ServerPlans {
    /// Runs a calibration plan and returns the measurement that `read` extracts from the result.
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
            // Do not cache an unknown verdict: the cause may be a missing file that the user is about to install.
            if let Some(place) =
                place.filter(|_| outcome.is_repeatable && outcome.verdict() != Verdict::Unknown)
            {
                place.write(&result, &outcome.files_read);
            }
            result
        })
    }
}
