//! Parses the text format of plans: one fault per line. `#` starts a comment, and blank lines are ignored.
//!
//! ```text
//! at 1.2s: isolate leader for 300ms
//! on leader-elected nth 2: crash it losing unsynced for 300ms     # the second election from the start
//! [7] on accepted-sent before send of follower 1 from 500ms: pause it for 1s
//! on log /became leader/: crash it for 300ms
//! ```
//!
//! `[7]` is the fault's id, which seeds its random decisions. It defaults to the fault's position in the plan. The
//! output of [`in_words`](super::in_words) parses back to the same plan.
//!
//! The parser is case-insensitive and accepts `_` for `-`, a space before a unit, and any line ending.

use std::collections::BTreeMap;

use squall_model::protocols::EVENT_KINDS;

use super::aliases::{fold, without_alias};
use super::catalogue::unknown_fault;
use super::ending_event::EndingEvent;
use super::fault_spec::FaultSpec;
use super::fault_spec::PlannedFaultSpec;
use super::line::{PlanLine, WHERE_EVENTS, suggestion};
use super::model::MACHINE_EVENTS;
use super::model::TopologySpec;
use super::planned::FaultId;
use super::server_names::ServerNames;
use super::target::Target;
use super::trigger::{NTH_MAX, TriggerPhase};
use super::trigger_spec::no_pattern;
use super::trigger_spec::{TriggerEvent, TriggerSpec, current_name};
use super::validate::{FAULTS_MAX, PlanError, check_contradictions, check_plan};

/// An error in a plan's text, with its location.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{line}:{column}: {message}")]
pub struct ReadError {
    /// The one-based line number of the error.
    pub line: usize,
    /// The one-based column of the error.
    pub column: usize,
    /// A description of the error, with a suggested fix.
    pub message: String,
}

/// A plan parsed from text, with the line number of each fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenPlan {
    /// The plan's faults, in source order.
    pub faults: Vec<PlannedFaultSpec>,
    pub(crate) lines: BTreeMap<FaultId, usize>,
}

/// Parses a plan from text. Use [`WrittenPlan::check`] to validate it against a cluster.
///
/// # Errors
///
/// Returns the first parse error, with its line and column.
pub fn read_plan(text: &str) -> Result<WrittenPlan, ReadError> {
    read_named_plan(text, &ServerNames::default(), u32::MAX)
}

/// Parses a plan that may refer to servers by custom `names`. Only the first `reached` servers may be targeted.
///
/// # Errors
///
/// Returns the first parse error, with its line and column.
pub fn read_named_plan(text: &str, names: &ServerNames, reached: u32) -> Result<WrittenPlan, ReadError> {
    let mut plan = WrittenPlan { faults: Vec::new(), lines: BTreeMap::new() };
    let text = text.replace("\r\n", "\n");
    for (number, typed) in (1..).zip(text.split(['\n', '\r'])) {
        let folded = fold(typed);
        let mut line = PlanLine::new(number, typed, &folded, names);
        if line.is_empty() {
            continue;
        }
        let position = FaultId::try_from(plan.faults.len() + 1).expect("bounded");
        let id_column = line.column();
        let id = if line.takes("[") { id_in_brackets(&mut line)? } else { position };
        if let Some(other) = plan.lines.insert(id, number) {
            let free = id + 100;
            let message =
                format!("line {other} has a fault with id {id}, too: write another id, as in [{free}]");
            return Err(ReadError { line: number, column: id_column, message });
        }
        let planned = planned_fault(id, &mut line)?;
        for target in planned.fault.targets() {
            if let Target::Server(index) = target
                && index >= reached
                && let Some(name) = names.0.get(index as usize)
            {
                let message = format!("faults are disabled for {name}: set `faults = true` for its role");
                return Err(ReadError { line: number, column: 1, message });
            }
        }
        plan.faults.push(planned);
        if plan.faults.len() > FAULTS_MAX {
            let message = format!("the plan has more than {FAULTS_MAX} faults: split it into several plans");
            return Err(ReadError { line: number, column: 1, message });
        }
    }
    if plan.faults.is_empty() {
        let message =
            "the plan has no faults: write one per line, as in at 1s: crash leader for 300ms".to_owned();
        return Err(ReadError { line: 1, column: 1, message });
    }
    Ok(plan)
}

impl WrittenPlan {
    /// Checks that the plan can run on this cluster, and that no fault keeps another one from firing.
    ///
    /// # Errors
    ///
    /// Returns an error, with a line number, for the first fault that cannot run.
    pub fn check(&self, topology: &TopologySpec) -> Result<(), ReadError> {
        let with_line = |error: PlanError| {
            let line = error.fault().and_then(|id| self.lines.get(&id)).copied().unwrap_or(1);
            ReadError { line, column: 1, message: error.to_string() }
        };
        check_plan(&self.faults, topology)
            .and_then(|()| check_contradictions(&self.faults))
            .map_err(with_line)
    }
}

fn id_in_brackets(line: &mut PlanLine<'_>) -> Result<FaultId, ReadError> {
    let id = line.number("the fault id", FaultId::MAX - 100)?;
    line.expect("]").map(|()| id)
}

/// Reads `at TIME: FAULT for TIME` or `on TRIGGER: FAULT for TIME`.
fn planned_fault(id: FaultId, line: &mut PlanLine<'_>) -> Result<PlannedFaultSpec, ReadError> {
    let (at_ms, on) = match line.word("at or on, as in at 1.2s: crash n1 for 300ms")? {
        "at" => (line.time()?, None),
        "on" => {
            let on = trigger(line)?;
            (if line.takes("from") { line.time()? } else { 0 }, Some(on))
        }
        other => {
            return Err(line.error_at_last_token(format!(
                "a line begins with `at` or `on`, not {other:?}: write at 1.2s: … or on leader-elected: …"
            )));
        }
    };
    line.expect(":")?;
    let fault = fault(line)?;
    line.expect("for")?;
    let for_ms = line.time()?;
    line.end()?;
    Ok(PlannedFaultSpec { id, at_ms, for_ms, on, fault })
}

/// Parses a fault name followed by its parameters, as in `crash n1 losing unsynced`.
fn fault(line: &mut PlanLine<'_>) -> Result<FaultSpec, ReadError> {
    let name = line.word("a fault, as in crash n1")?;
    let known = FaultSpec::from_name(name).or_else(|| FaultSpec::from_name(without_alias(name)));
    let mut fault = known.ok_or_else(|| line.error_at_last_token(unknown_fault(name)))?;
    fault.fields().into_iter().try_for_each(|field| field.read(line))?;
    Ok(fault)
}

/// Reads `EVENT [before sync|before send] [of TARGET] [nth NUMBER] [plus TIME]`.
pub(super) fn trigger(line: &mut PlanLine<'_>) -> Result<TriggerSpec, ReadError> {
    let event = line.word("an event, as in leader-elected")?;
    let known = [EVENT_KINDS, &MACHINE_EVENTS, &EndingEvent::ALL.map(EndingEvent::name)].concat();
    let mut trigger = match event {
        _ if TriggerEvent::with_pattern(event, "").is_some() => {
            let typed = line.typed("a pattern, as in /became leader/")?;
            let pattern = typed.strip_circumfix('/', '/');
            let own = pattern.and_then(|pattern| TriggerEvent::with_pattern(event, pattern));
            TriggerSpec {
                event: own.ok_or_else(|| line.error_at_last_token(no_pattern(typed)))?,
                ..TriggerSpec::first(event)
            }
        }
        _ if known.contains(&current_name(event)) => TriggerSpec::first(event),
        _ => {
            let advice = suggestion(event, &known, WHERE_EVENTS);
            return Err(line.error_at_last_token(format!("unknown event {event:?}{advice}")));
        }
    };
    trigger.event.pattern().map_err(|words| line.error_at_last_token(words))?;
    if line.takes("before") {
        trigger.moment = match line.word("sync or send")? {
            "sync" => TriggerPhase::BeforeSync,
            "send" => TriggerPhase::BeforeSend,
            other => {
                return Err(line.error_at_last_token(format!(
                    "unknown trigger phase {other:?}: write before sync or before send"
                )));
            }
        };
    }
    if line.takes("of") {
        trigger.of = Some(line.target()?);
        if trigger.of == Some(Target::Actor) {
            return Err(line.error_at_last_token(
                "`of it` is not allowed in a trigger: specify a server or a role, or remove it".to_owned(),
            ));
        }
    }
    if line.takes("nth") {
        trigger.nth = line.number("the event number", NTH_MAX)?;
        if trigger.nth == 0 {
            return Err(
                line.error_at_last_token("events are numbered from 1: write nth 1, or omit it".to_owned())
            );
        }
    }
    if line.takes("plus") {
        trigger.delay_ms = line.time()?;
    }
    Ok(trigger)
}
