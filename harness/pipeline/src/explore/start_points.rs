//! Chooses where in a stored run an exploration starts: at a user-specified point, or around the run's faults.

use std::time::Duration;

use serde_json::{Value, json};
use squall_explore::{FaultKinds, Goal};
use squall_workloads::{ClientScript, ScriptedStep};

use crate::clocks::saturated;
use squall_engine::facts::TraceStep;
use squall_engine::nemesis::{DiskFaultSpec, FaultSpec};
use squall_engine::trial::{RunResult, RunSpec};

use super::operations::parse_operations;
use super::origin::{Origin, OriginError, chaos_ms, client_events, explorable, require};

/// How many of the run's remaining operations are explored after a user-specified starting point.
const NEXT_OPERATIONS: usize = 2;
/// How many remaining operations are explored when starting near a fault. These searches use random schedules, which
/// can afford more operations.
const NEXT_OPERATIONS_AROUND_FAULTS: usize = 6;
/// How long before a fault an exploration starts, in milliseconds.
const BEFORE_FAULT_MS: u64 = 10;
/// The maximum number of starting points around faults.
const START_POINTS_MAX: usize = 6;

/// A point in a run at which an exploration can start.
#[derive(Clone, Debug)]
pub enum StartPoint {
    /// A time since the start of the run, as shown in its report.
    Time(Duration),
    /// Just after the first matching event that occurs once the clients have started.
    Event(Goal),
}

/// A recorded run of the built-in cluster from which explorations can start.
#[derive(Clone, Debug)]
pub struct RecordedRun {
    plan: RunSpec,
    outcome: RunResult,
    /// Client steps that replace the plan's remaining steps.
    script: Option<Vec<ClientScript<Value>>>,
}

impl RecordedRun {
    /// Runs and records a plan. During an exploration, clients finish their in-flight operations and continue with
    /// `operations`, or by default with the plan's next operations.
    ///
    /// # Errors
    ///
    /// Returns an error if an exploration cannot start from this run.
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
                    "--ops cannot add {name} to a run of the workload {workload}; omit --ops to \
                     continue with the run's own operations"
                ),
            )?;
        }
        Ok(Self { plan, outcome, script })
    }

    /// Enables the fault kinds that occur in this run: disks that lose records, and clients that give up.
    pub fn add_faults_to(&self, kinds: &mut FaultKinds) {
        let loses_records = |fault: &FaultSpec| {
            matches!(fault, FaultSpec::Disk(DiskFaultSpec::Wipe { .. } | DiskFaultSpec::BitFlip { .. }))
        };
        kinds.disk_losses |= self.plan.faults.iter().any(|planned| loses_records(&planned.fault));
        if self.outcome.operations.info + self.outcome.operations.fail > 0 {
            kinds.connections = kinds.connections.max(2);
        }
    }

    /// Returns the starting state at the given point in the run.
    ///
    /// # Errors
    ///
    /// Returns an error if an exploration cannot start at that point.
    pub fn at(&self, point: &StartPoint) -> Result<Origin, OriginError> {
        let began = chaos_ms(&self.outcome);
        let chaos = began..began + self.plan.config.duration_ms;
        let (ms, problem) = match point {
            StartPoint::Time(time) => (Some(saturated(time.as_millis())), "choose a time between them"),
            StartPoint::Event(Goal { event, node }) => {
                let is_of = |name: &str| node.is_none_or(|node| node.to_string() == name);
                let events = self.outcome.trace.iter().filter(|entry| {
                    entry.what == TraceStep::Event && entry.kind.name() == &**event && is_of(&entry.node)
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
            "the run has already violated an invariant at that point; choose an earlier one",
        )?;
        Ok(origin)
    }

    /// Returns starting states from which the run's failure might be rediscovered, earliest first: the fresh cluster,
    /// and the latest points just before and after a fault starts at which no rule was violated yet.
    ///
    /// # Errors
    ///
    /// Returns an error if an exploration cannot start from the fresh cluster.
    pub fn around_faults(&self) -> Result<Vec<Origin>, OriginError> {
        let faults = self.outcome.faults.iter().filter(|fault| fault.withheld.is_none());
        let begins = faults.map(|fault| fault.start_us / 1_000 - chaos_ms(&self.outcome));
        let mut times: Vec<u64> =
            begins.flat_map(|ms| [ms.saturating_sub(BEFORE_FAULT_MS).max(1), ms + 1]).collect();
        times.sort_unstable();
        times.dedup();
        let unbroken =
            times.partition_point(|ms| !self.origin(*ms, true).is_ok_and(|origin| origin.start.is_none()));
        let last = &times[unbroken.saturating_sub(START_POINTS_MAX)..unbroken];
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

    /// Appends writes and reads by two clients, mirroring a run's recovery phase. A shrunk plan often depends on them.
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
