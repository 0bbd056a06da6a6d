//! Arranges a seed's faults in rounds that follow each other without a break.
//!
//! A round starts an outage, an operator's job or both, and waits for an event. That event may start an interruption,
//! the next round's outage, or both.

use std::ops::{Range, RangeInclusive};

use squall_engine::nemesis::{Target, TriggerSpec};
use squall_engine::trial::limits::DURATION_MS_MAX;
use squall_workloads::decide::Draw;

use super::age::Age;
use super::interruptions::Interruptions;
use super::operator::Operator;
use super::outages::{Outage, Outages};
use super::seed::{Seed, below};
use super::survey::Occasion;
use super::triggers::{Activity, Event};
use super::{ending, weights};

/// The number of rounds in a run whose duration the seed chooses. No more than the minimum start after `ROUNDS_MS`.
const ROUNDS: RangeInclusive<u64> = 5..=18;
const ROUNDS_MS: u64 = 8_000;
/// A round waits for a restart that takes longer than this, in milliseconds.
const SLOW_RESTART_MS: u64 = 4_000;

/// The duration of a long and of a very long outage, in milliseconds.
const LONG_MS: RangeInclusive<u64> = 10_000..=20_000;
const VERY_LONG_MS: RangeInclusive<u64> = 60_000..=150_000;
/// The minimum duration of a round without an outage, in milliseconds.
const ROUND_MS: RangeInclusive<u64> = 400..=900;
/// Jobs get less time than they need, if a run of fixed duration would otherwise have room for fewer than this.
const JOBS_PER_FIXED_RUN: u64 = 7;
/// The interval between crashes after stalls, and their maximum per round. Few of them hit a half-finished update.
const STALL_CRASH_MS: u64 = 300;
const STALL_CRASHES_MAX: u64 = 6;
/// The choices for the share of rounds in which an enabled ingredient is used.
const INTENSITIES_PPM: [u32; 3] = [400_000, 700_000, 1_000_000];

/// The ingredients of a seed's rounds, and the state that one round passes to the next.
pub(super) struct Rounds {
    pub(super) events: Vec<Event>,
    /// The period of the long outage, if there is one.
    pub(super) long_outage: Range<u64>,
    /// The time from which the ending needs the clients to be idle, if it does.
    pub(super) idle_from_ms: Option<u64>,
    outages: Option<Outages>,
    interruptions: Option<Interruptions>,
    operator: Operator,
    /// The shares of rounds whose event starts an interruption, and the next outage.
    interruption_ppm: u32,
    early_outage_ppm: u32,
    /// True if every other round interrupts a recovering server, and takes down the server that it recovers from.
    alternates: bool,
    draw: Draw,
    now_ms: u64,
    /// The next round's outage, if this round's event has already started it.
    early_outage: Option<Outage>,
    /// The restart with which the previous round's outage ends, if any.
    restart: Option<Activity>,
}

impl Rounds {
    pub(super) fn new(seed: &Seed<'_>, age: &Age, operator: Operator) -> Self {
        let mut events = Event::choose(seed);
        let main = events[0];
        let interruptions = Interruptions::new(seed);
        let are_costly = !seed.has_spare && !seed.facts.is_application || operator.has_jobs();
        let has_outages = seed.has(if are_costly { weights::COSTLY_OUTAGES } else { weights::OUTAGES })
            && !matches!(main, Event::SyncAfterStall | Event::Value)
            || events.contains(&Event::Election) && !operator.has_jobs()
            || interruptions.is_none()
            || age.backlog_ms.is_some()
            || has_long_outage(seed);
        let tests_recovery = main == Event::CrashPoint || age.backlog_ms.is_some();
        let has_rotation =
            seed.has(if tests_recovery { weights::RECOVERY_ROTATION } else { weights::ROTATION });
        let outages =
            Outages::for_leases(seed).or_else(|| Outages::new(seed, has_rotation).filter(|_| has_outages));
        let alternates = main == Event::CrashPoint
            && seed.has_spare
            && !operator.has_jobs()
            && outages.as_ref().is_some_and(|outages| outages.has_rotation);
        if alternates {
            events.truncate(1);
        }
        let mut draw = seed.choices.draw("swarm.rounds");
        let mut intensity = |is_enabled| if is_enabled { *draw.pick(&INTENSITIES_PPM) } else { 0 };
        Self {
            interruption_ppm: intensity(seed.has(weights::INTERRUPTIONS)),
            early_outage_ppm: intensity(
                seed.has_spare && seed.facts.lease_ms.is_none() && seed.has(weights::TRIGGERED_OUTAGES),
            ),
            now_ms: age.faults_from_ms,
            early_outage: None,
            idle_from_ms: None,
            alternates,
            long_outage: 0..0,
            restart: None,
            events,
            outages,
            interruptions,
            operator,
            draw,
        }
    }

    /// Adds all rounds and the ending to the plan. Returns the run's duration in milliseconds.
    pub(super) fn add_all(&mut self, seed: &mut Seed<'_>, age: &Age) -> u64 {
        if age.boot_ms.is_some() {
            self.interrupt_boot(seed);
        }
        let first_ms = age.backlog_ms.or_else(|| self.long_outage_ms(seed));
        if first_ms.is_none() && seed.chooses_size() && seed.has_slow_failover() {
            self.add_plain_failover(seed);
        }
        self.add_round(seed, first_ms);
        if age.backlog_ms.is_some() {
            self.interrupt_catching_up(seed);
        } else if first_ms.is_some() {
            self.long_outage = age.faults_from_ms..self.now_ms;
        }
        let end_ms = if seed.chooses_size() {
            let second_ms = self.now_ms;
            for round in 1..self.draw.range(ROUNDS) {
                if round < *ROUNDS.start() || self.now_ms < second_ms + ROUNDS_MS {
                    self.add_round(seed, None);
                }
            }
            (self.now_ms + seed.unit_ms).min(DURATION_MS_MAX)
        } else {
            let end_ms =
                seed.topology.horizon_ms + first_ms.filter(|_| seed.settings.open.duration).unwrap_or(0);
            while self.now_ms + 2 * seed.unit_ms < end_ms {
                self.add_round(seed, None);
            }
            end_ms
        };
        // Events may never occur, and a run without any fault would be vacuous.
        if let Some(interruptions) = &mut self.interruptions
            && seed.faults.iter().all(|planned| planned.on.is_some())
        {
            interruptions.add(seed, end_ms * 3 / 4, Event::AnyTime, None);
        }
        self.add_ending(seed, end_ms)
    }

    /// Adds an outage of one server that no other fault disturbs. A cluster that recovers slowly may serve no client during
    /// the rounds, so this is when its majority accepts writes that one server misses.
    fn add_plain_failover(&mut self, seed: &mut Seed<'_>) {
        let Some(mut outages) = Outages::new(seed, false) else { return };
        let outage = outages.lasting(seed, 2 * seed.failover_ms);
        outages.add(seed, self.now_ms, None, outage);
        self.now_ms += outage.for_ms;
    }

    /// Adds the final faults, which follow the last round. Returns the run's duration in milliseconds.
    fn add_ending(&mut self, seed: &mut Seed<'_>, end_ms: u64) -> u64 {
        if seed.chooses_size()
            && seed.allows("failed-sync")
            && seed.has(weights::FINAL_RETRY)
            && let Some(later_ms) = self.operator.retry_failed_task(seed, end_ms)
        {
            self.idle_from_ms = Some(end_ms);
            return later_ms.min(DURATION_MS_MAX);
        }
        if seed.allows("crash-all") && seed.has(weights::FINAL_RESTART) {
            ending::add_restart_after_write(seed, end_ms);
        }
        end_ms
    }

    fn long_outage_ms(&mut self, seed: &Seed<'_>) -> Option<u64> {
        let range = if seed.has(weights::VERY_LONG_OUTAGE) {
            VERY_LONG_MS
        } else {
            has_long_outage(seed).then_some(LONG_MS)?
        };
        let length_ms = self.draw.range(range).max(4 * seed.unit_ms).min(*VERY_LONG_MS.end());
        Some(if seed.settings.open.duration {
            length_ms
        } else {
            length_ms.min(seed.topology.horizon_ms.div_ceil(2))
        })
    }

    /// Adds one round. `outage_ms` overrides the duration of its outage, which no event then disturbs.
    fn add_round(&mut self, seed: &mut Seed<'_>, outage_ms: Option<u64>) {
        let (start_ms, restart) = (self.now_ms, self.restart.take());
        // A crash during recovery does harm only if the server has missed writes, and the next majority forms undisturbed.
        let is_calm = self.alternates && (self.early_outage.is_some() || restart.is_none());
        let interval_ms = self.start_outage(seed, outage_ms);
        let job = self.operator.start(seed, start_ms);
        let calm_ms = self.draw.range(ROUND_MS).min(2 * seed.unit_ms);
        let work_ms = match &job {
            Some(job) if seed.settings.open.duration => Some(job.needed_ms + calm_ms),
            Some(job) => {
                Some((job.needed_ms + calm_ms).min(seed.topology.horizon_ms.div_ceil(JOBS_PER_FIXED_RUN)))
            }
            None => None,
        };
        self.now_ms += interval_ms.max(work_ms).unwrap_or(calm_ms);
        // Without a spare server, clients can write nothing until the round's restart is complete. With one, slow restarts
        // would pile up until no server is left.
        if self.interruptions.is_some()
            && let Some(survey) = seed.measurements.survey()
        {
            let restart_ms = survey.restart_ms.max(survey.late_recovery_ms);
            if !seed.has_spare || restart_ms > SLOW_RESTART_MS.max(2 * seed.failover_ms) {
                self.now_ms += restart_ms;
            }
        }
        if is_calm || outage_ms.is_some() && interval_ms.is_some() {
            return;
        }

        let event = *self.draw.pick(job.as_ref().map_or(&self.events[..], |job| job.events));
        let mut activity = job.map(|job| job.activity).or(restart);
        if event == Event::CrashPoint && activity.is_none() {
            activity = self.restart_server(seed, start_ms);
        }
        let trigger = event.trigger(seed, activity.as_ref(), &mut self.draw);
        let at_ms = match (event, activity) {
            (Event::AnyTime, _) => self.draw.range(start_ms..=self.now_ms),
            (Event::CrashPoint, Some(activity)) => activity.at_ms,
            _ => start_ms,
        };
        if let Some(interruptions) = &mut self.interruptions
            && (self.outages.is_none()
                || event.is_about_storage()
                || event == Event::Value
                || self.draw.chance(self.interruption_ppm))
        {
            interruptions.add(seed, at_ms, event, trigger.as_ref());
            if event == Event::SyncAfterStall && seed.has_spare {
                for nth in 1..(self.now_ms - at_ms).div_ceil(STALL_CRASH_MS).min(STALL_CRASHES_MAX) {
                    let trigger = event.trigger(seed, None, &mut self.draw);
                    interruptions.add(seed, at_ms + nth * STALL_CRASH_MS, event, trigger.as_ref());
                }
            }
        }
        if let Some(trigger) = trigger.filter(|_| self.alternates || self.draw.chance(self.early_outage_ppm))
        {
            self.start_outage_early(seed, at_ms, event, &trigger);
        }
    }

    /// Starts the round's outage, unless it has already started. Returns the time until the next one.
    fn start_outage(&mut self, seed: &mut Seed<'_>, for_ms: Option<u64>) -> Option<u64> {
        let outages = self.outages.as_mut()?;
        // A service that stops in the middle of a job outlasts its lease, and then completes the job.
        if let Some(for_ms) = for_ms.filter(|_| self.events[0] == Event::Value && seed.allows("pause")) {
            let trigger = Event::Value.trigger(seed, None, &mut self.draw);
            let pause = seed.fault("pause", Target::Actor, &mut self.draw);
            seed.add(self.now_ms, for_ms, trigger, pause);
            return Some(outages.interval_ms(seed, for_ms));
        }
        let outage = self.early_outage.take().unwrap_or_else(|| {
            let outage = match for_ms {
                Some(for_ms) => outages.lasting(seed, for_ms),
                None => outages.next(seed),
            };
            outages.add(seed, self.now_ms, None, outage);
            outage
        });
        self.restart = outage.is_crash().then(|| Activity {
            at_ms: self.now_ms + outage.for_ms,
            server: Some(outage.target).filter(|target| matches!(target, Target::Server(_))),
            occasion: Occasion::Restart,
        });
        Some(outages.interval_ms(seed, outage.for_ms))
    }

    /// Starts the next round's outage at this round's event, and lengthens it so that it ends at about the usual time.
    fn start_outage_early(&mut self, seed: &mut Seed<'_>, at_ms: u64, event: Event, trigger: &TriggerSpec) {
        let Some(outages) = &mut self.outages else { return };
        let mut outage = outages.next(seed);
        if event == Event::Election && !outages.has_rotation {
            outage.target = Target::Leader;
        }
        let mut longer = outage;
        longer.for_ms += self.now_ms.saturating_sub(at_ms + seed.unit_ms);
        outages.add(seed, at_ms, Some(trigger), longer);
        self.early_outage = Some(outage);
    }

    /// Restarts a random server, so that it passes the crash points of its recovery.
    fn restart_server(&mut self, seed: &mut Seed<'_>, at_ms: u64) -> Option<Activity> {
        let server = seed.any_participant(&mut self.draw);
        self.interruptions.as_mut()?.restart(seed, at_ms, server);
        Some(Activity { at_ms, server: Some(server), occasion: Occasion::Restart })
    }

    fn interrupt_boot(&mut self, seed: &mut Seed<'_>) {
        let Some(interruptions) = &mut self.interruptions else { return };
        let targets = &seed.facts.boot_targets;
        let server = Target::Server(targets.start + below(targets.end - targets.start, &mut self.draw));
        let boot = Activity { at_ms: 0, server: Some(server), occasion: Occasion::Boot };
        let trigger = Event::CrashPoint.trigger(seed, Some(&boot), &mut self.draw);
        interruptions.add_in_boot(seed, trigger);
    }

    /// Gives a server time to catch up on its backlog, and may crash it at each step.
    fn interrupt_catching_up(&mut self, seed: &mut Seed<'_>) {
        if let Some(interruptions) = &mut self.interruptions
            && self.interruption_ppm > 0
            && Event::CrashPoint.is_possible(seed)
        {
            let at_ms = seed.faults.first().map_or(self.now_ms, |outage| outage.end_ms());
            interruptions.add_stepwise(seed, at_ms, self.restart.take().and_then(|restart| restart.server));
            self.now_ms += 3 * seed.unit_ms;
        }
    }
}

fn has_long_outage(seed: &Seed<'_>) -> bool {
    seed.has(if seed.facts.is_application { weights::APPLICATION_LONG_OUTAGE } else { weights::LONG_OUTAGE })
}
