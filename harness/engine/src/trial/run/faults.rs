//! Drives the nemesis during a run, and records each fault in the history and the result.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use squall_model::node::Micros;

use crate::nemesis::{FaultChange, FaultId, FaultSpec, FaultSurface, Interpreter};
use crate::trial::result::FaultEpisode;

use super::{Run, Stop};

impl Run {
    /// Advances the nemesis if it has work due.
    pub(super) fn tick_nemesis(&mut self, chaos_began: Micros) -> Result<(), Stop> {
        let elapsed_ms = (self.now().0 - chaos_began.0) / 1_000;
        if elapsed_ms < self.nemesis_idle_until_ms {
            return Ok(());
        }
        let next_ms = self.nemesis.next_ms().unwrap_or(u64::MAX);
        if next_ms > elapsed_ms && !self.nemesis.is_watching() {
            self.nemesis_idle_until_ms = next_ms;
            return Ok(());
        }
        self.inject(|nemesis, surface| nemesis.tick(elapsed_ms, surface))?;
        self.watch_survivors()
    }

    /// Ends all faults at the end of the chaos phase.
    pub(super) fn end_all_faults(&mut self) -> Result<(), Stop> {
        self.inject(|nemesis, surface| nemesis.heal_all(surface))?;
        self.restart_doubtful_survivors()
    }

    /// Starts the plan's explicit schedule, which ends all earlier faults.
    pub(super) fn begin_schedule(&mut self) -> Result<(), Stop> {
        let Some(schedule) = &self.plan.schedule else { return Ok(()) };
        self.world.borrow_mut().begin_schedule(schedule);
        let from_ms = schedule.from_ms;
        self.inject(|nemesis, surface| nemesis.heal_before(from_ms, surface))
    }

    /// Calls `act` on the nemesis and records its actions. Fails if a server panics while being restarted.
    pub(super) fn inject(
        &mut self,
        act: impl FnOnce(&mut Interpreter, &mut dyn FaultSurface) -> Vec<FaultChange>,
    ) -> Result<(), Stop> {
        let down: Vec<usize> =
            (0..self.names.len()).filter(|server| !self.world.borrow().is_up(*server)).collect();
        let events = catch_unwind(AssertUnwindSafe(|| self.with_surface(act)));
        if down.iter().any(|server| self.world.borrow().is_up(*server)) {
            self.last_restart = Some(self.simulation.now());
        }
        // Servers restart at the end of the last step.
        let at = Micros(self.now().0.saturating_sub(1_000));
        self.record(events.map_err(|_| self.stop_for_panics(self.simulation.take_panics(), at))?);
        Ok(())
    }

    /// Stores each fault's effect count in its record. Returns a note on each kind of fault that could not act.
    pub(super) fn count_fault_effects(&mut self) -> BTreeSet<String> {
        let (world, mut notes) = (self.world.borrow(), BTreeSet::new());
        for episode in &mut self.faults {
            let planned = self.plan.faults.iter().find(|planned| planned.id == episode.id);
            match planned.map(|planned| &planned.fault).filter(|fault| !world.supports(fault)) {
                None => episode.effective = world.effective(episode.id),
                // The machines name the command that is missing.
                Some(FaultSpec::Server(_)) => {}
                Some(fault) => {
                    _ = notes.insert(format!(
                        "the fault {} did not happen: this system does not support it",
                        fault.name()
                    ))
                }
            }
        }
        // A generated plan tries many faults on the chance that they act, so this matters only if none did.
        if !self.plan.config.system().is_protocol_known
            && self.faults.iter().all(|episode| episode.effective == 0)
        {
            let injected = self.faults.iter().filter(|episode| episode.withheld.is_none());
            notes.extend(injected.filter_map(|episode| {
                let fault = episode.fault.as_ref()?;
                Some(format!("the fault {} had no effect: {}", fault.name(), fault.requirement()?))
            }));
        }
        notes
    }

    /// Calls `act` with the nemesis and the run's `FaultSurface`.
    pub(super) fn with_surface<R>(
        &mut self,
        act: impl FnOnce(&mut Interpreter, &mut dyn FaultSurface) -> R,
    ) -> R {
        act(&mut self.nemesis, &mut *self.world.borrow_mut())
    }

    fn record(&mut self, events: Vec<FaultChange>) {
        if !events.is_empty() {
            let families = self.nemesis.active().map(|planned| planned.fault.family()).collect();
            self.world.borrow_mut().set_active_families(families);
        }
        let now = self.now();
        for event in events {
            let (what, text, target) = match event {
                FaultChange::Begin { id, fault, description, targets } => {
                    if fault.is_outage() {
                        self.world.borrow().note_outage();
                    }
                    self.undisturbed_operations
                        .get_or_insert_with(|| self.clients.operations.borrow().issued());
                    self.faults.retain(|fault| fault.id != id || fault.withheld.is_none());
                    let targets: Vec<String> = targets.iter().map(ToString::to_string).collect();
                    let target = (!targets.is_empty()).then(|| targets.join(","));
                    let text = description.clone();
                    self.faults.push(FaultEpisode {
                        fault: Some(fault),
                        description,
                        targets,
                        ..self.new_record(id)
                    });
                    ("begin", text, target)
                }
                FaultChange::End { id } => {
                    self.backoff_until = self.world.borrow().last_retransmission();
                    let Some(record) = self.faults.iter_mut().rev().find(|fault| fault.id == id) else {
                        continue;
                    };
                    record.end_us = Some(now.0);
                    ("end", record.description.clone(), None)
                }
                FaultChange::Withheld { id, reason } => {
                    self.faults.retain(|fault| fault.id != id);
                    let record = self.new_record(id);
                    let text = format!("{}: {reason}", record.description);
                    self.faults.push(FaultEpisode { end_us: Some(now.0), withheld: Some(reason), ..record });
                    ("withheld", text, None)
                }
            };
            self.clients.operations.borrow_mut().record_fault(now, what, text, target);
        }
    }

    /// Creates the record of a planned fault that begins now.
    fn new_record(&self, id: FaultId) -> FaultEpisode {
        let planned = self.plan.faults.iter().find(|fault| fault.id == id).expect("planned");
        FaultEpisode {
            id,
            fault: Some(planned.fault.clone()),
            family: planned.fault.family(),
            description: planned.to_string(),
            targets: Vec::new(),
            start_us: self.now().0,
            end_us: None,
            effective: 0,
            withheld: None,
            trigger: planned.on.as_ref().map(|trigger| trigger.event.clone()),
        }
    }
}
