//! The moments of a stored run at which a search can begin: one that the user names, or those around its faults.

use std::time::Duration;

use serde_json::{Value, json};
use squall_explore::{FaultKinds, Goal};
use squall_workloads::{ClientScript, ScriptedStep};

use crate::clocks::saturated;
use squall_engine::facts::TraceStep;
use squall_engine::nemesis::Disturbance;
use squall_engine::nemesis::{DiskFault, Fault};
use squall_engine::trial::{RunResult, RunSpec};

use super::operations::parse_operations;
use super::origin::{Origin, OriginError, chaos_ms, client_events, explorable, require};

/// The number of a run's next operations that the search goes on with after a moment that the user names.
const NEXT_OPERATIONS: usize = 2;
/// The same number around faults. Random schedules do the work there, and they can afford more.
const NEXT_OPERATIONS_AROUND_FAULTS: usize = 6;
/// The time before a fault at which a search begins, in milliseconds.
const BEFORE_FAULT_MS: u64 = 10;
/// The largest number of moments around faults.
const MOMENTS_MAX: usize = 6;

/// A moment of a run.
#[derive(Clone, Debug)]
pub enum RunMoment {
    /// A time since the start of the run, as its report shows it.
    Time(Duration),
    /// The moment after the first such event since the clients began.
    Event(Goal),
}

/// A run of the built-in cluster in which searches can begin.
#[derive(Clone, Debug)]
pub struct RecordedRun {
    plan: RunSpec,
    outcome: RunResult,
    /// The steps that the clients go on with, in place of those of the plan.
    script: Option<Vec<ClientScript<Value>>>,
}

impl RecordedRun {
    /// Runs a plan. In a search, its clients finish their operations and go on with `operations`, or else with the next ones of
    /// the plan.
    ///
    /// # Errors
    ///
    /// The reason why no search can begin in this run.
    pub fn from_spec(plan: RunSpec, operations: Option<&str>) -> Result<Self, OriginError> {
        require(
            plan.schedule.is_none(),
            "this run is the result of a search; use one of `squall run` or `squall soak`",
        )?;
        let outcome = explorable(&plan)?.execute_traced(&plan);
        let script = operations.map(parse_operations).transpose()?;
        let known: &[&str] = match &*plan.config.workload {
            "append" => &["append", "read"],
            "register" => &["write", "cas", "read"],
            "kv" => &["append", "write", "cas", "delete", "read"],
            _ => &[],
        };
        for step in script.iter().flatten().flat_map(|client| &client.steps) {
            let (name, workload) = (&step.step["f"], &plan.config.workload);
            require(
                known.iter().any(|known| name == known),
                format!(
                    "--ops cannot add {name} to a run of the workload {workload}; leave it out to go on with the run's own operations"
                ),
            )?;
        }
        Ok(Self { plan, outcome, script })
    }

    /// Adds the kinds of faults that the run has: disks that lose records, and clients that give up.
    pub fn add_faults_to(&self, kinds: &mut FaultKinds) {
        let loses_records = |fault: &Disturbance| {
            matches!(
                fault,
                Disturbance::Common(Fault::Disk(DiskFault::Wipe { .. } | DiskFault::BitFlip { .. }))
            )
        };
        kinds.disk_losses |= self.plan.faults.iter().any(|planned| loses_records(&planned.fault));
        if self.outcome.operations.info + self.outcome.operations.fail > 0 {
            kinds.connections = kinds.connections.max(2);
        }
    }

    /// Returns the origin at a moment.
    ///
    /// # Errors
    ///
    /// The reason why no search can begin there.
    pub fn at(&self, moment: &RunMoment) -> Result<Origin, OriginError> {
        let began = chaos_ms(&self.outcome);
        let chaos = began..began + self.plan.config.duration_ms;
        let (ms, problem) = match moment {
            RunMoment::Time(time) => (Some(saturated(time.as_millis())), "choose a time between them"),
            RunMoment::Event(Goal { event, node }) => {
                let is_of = |name: &str| node.is_none_or(|node| node.to_string() == name);
                let events = self.outcome.trace.iter().filter(|entry| {
                    entry.what == TraceStep::Event && entry.kind == **event && is_of(&entry.node)
                });
                (
                    events.map(|entry| entry.time / 1_000 + 1).find(|ms| *ms >= began),
                    "it has no such event between them",
                )
            }
        };
        let ms = ms.unwrap_or(chaos.end);
        require(
            chaos.contains(&ms),
            format!("the clients of this run work from {began}ms to {}ms; {problem}", chaos.end),
        )?;
        // A schedule at time 0 would change the start of the run.
        let origin = self.origin((ms - began).max(1), false)?;
        require(
            origin.start.is_some(),
            "the run has already broken an invariant at that moment; choose an earlier one",
        )?;
        Ok(origin)
    }

    /// Returns the origins from which the failure of the run may be found again, the earliest first. These are the new
    /// cluster, and the last moments before and after the beginning of a fault at which no rule was broken yet.
    ///
    /// # Errors
    ///
    /// The reason why no search can begin with the new cluster.
    pub fn around_faults(&self) -> Result<Vec<Origin>, OriginError> {
        let faults = self.outcome.faults.iter().filter(|fault| fault.withheld.is_none());
        let begins = faults.map(|fault| fault.start_us / 1_000 - chaos_ms(&self.outcome));
        let mut times: Vec<u64> =
            begins.flat_map(|ms| [ms.saturating_sub(BEFORE_FAULT_MS).max(1), ms + 1]).collect();
        times.sort_unstable();
        times.dedup();
        let unbroken =
            times.partition_point(|ms| !self.origin(*ms, true).is_ok_and(|origin| origin.start.is_none()));
        let last = &times[unbroken.saturating_sub(MOMENTS_MAX)..unbroken];
        let last =
            last.iter().filter_map(|ms| self.origin(*ms, true).ok()).filter(|origin| origin.start.is_some());
        Ok([self.origin(0, true)?].into_iter().chain(last).collect())
    }

    fn origin(&self, from_ms: u64, is_around_faults: bool) -> Result<Origin, OriginError> {
        let (mut past, mut script) = (self.plan.clone(), Vec::new());
        let (begun, mut next): (Vec<_>, Vec<_>) =
            client_events(&self.plan, &self.outcome, true).partition(|(_, ms)| *ms < from_ms);
        next.truncate(if is_around_faults { NEXT_OPERATIONS_AROUND_FAULTS } else { NEXT_OPERATIONS });
        for (client, past) in past.script.iter_mut().enumerate() {
            let count = |events: &[(usize, u64)]| events.iter().filter(|(one, _)| *one == client).count();
            script
                .push(ClientScript { steps: past.steps.drain(count(&begun)..).take(count(&next)).collect() });
        }
        if let Some(given) = &self.script {
            script.clone_from(given);
        } else if is_around_faults {
            self.add_closing_steps(&mut script);
        }
        let ids = past.script.iter().flat_map(|client| &client.steps).map(|step| step.id + 1);
        for (step, id) in script.iter_mut().flat_map(|client| &mut client.steps).zip(ids.max().unwrap_or(0)..)
        {
            step.id = id;
        }
        Origin::new(past, from_ms, script)
    }

    /// Lets two clients write and read at the end, as they do after the faults of a run. A shrunk plan often relies on that.
    fn add_closing_steps(&self, script: &mut [ClientScript<Value>]) {
        let write = match &*self.plan.config.workload {
            "append" | "kv" => "append",
            "register" => "write",
            _ => return,
        };
        let last = self.plan.script.iter().flat_map(|client| &client.steps).next_back();
        let slot = last.map_or(json!(0), |step| step.step["slot"].clone());
        for client in script.iter_mut().take(2) {
            client.steps.extend([write, "read"].map(|f| ScriptedStep {
                id: 0,
                pause_ms: 0,
                step: json!({ "f": f, "slot": slot }),
            }));
        }
    }
}
