//! The number, pace and behavior of a seed's clients.
//!
//! Operations take most of a run's CPU time, so a seed has few of them and points them at what faults can break.

use std::num::{NonZeroU8, NonZeroU32};
use std::ops::{Range, RangeInclusive};

use squall_engine::nemesis::log_uniform;
use squall_engine::trial::limits::{DURATION_MS_MAX, WAIT_MS_MAX};
use squall_engine::trial::{RunSettings, RunSpec};
use squall_workloads::ClientScript;

use super::age::Age;
use super::choices::Choices;
use super::seed::Seed;
use super::weights;

/// The choices for the number of readers, and of writers, per server. More clients share the same operations, so
/// some are free while the others wait for a server that does not respond.
const CLIENTS_PER_ROLE: [u32; 3] = [3, 4, 5];
/// The bounds of the number of clients. A large cluster exceeds them, because each server needs one for its final reads.
const CLIENTS: RangeInclusive<u32> = 4..=30;
/// The mean interval between the operations of all clients, in percent of the time unit.
const INTERVALS: RangeInclusive<u64> = 6..=23;
/// With a longer interval, idle servers would use most of the CPU time.
const INTERVAL_MS_MAX: u64 = 70;
/// How many operations a client issues during one lease, at least. A slower holder would lose it without any fault.
const OPERATIONS_PER_LEASE: u64 = 5;
/// The mean interval if the clients are busy, in milliseconds.
const BUSY_INTERVAL_MS: u64 = 7;
/// The number of operations that the clients issue all at once before the first fault, which exposes races.
const WARM_UP_OPERATIONS: usize = 18;
/// The maximum number of operations, not counting a bulk load, and the maximum if the clients are busy.
const OPERATIONS_MAX: u64 = 300;
const BUSY_OPERATIONS_MAX: u64 = 1_000;
/// A long outage gets as many operations as this many time units usually do.
const QUIET_UNITS: u64 = 10;
/// The choices for the number of operations that a client issues without pauses.
const BURST_LENGTHS: [usize; 3] = [2, 4, 8];

/// The choices for how often per second each key is replaced under contention.
const KEYS_PER_SECOND: [u8; 3] = [25, 50, 75];
/// The long timeout, in time units, and its minimum in milliseconds.
const LONG_TIMEOUT_UNITS: RangeInclusive<u64> = 2..=8;
const LONG_TIMEOUT_MS_MIN: u64 = 2_000;

/// Returns the number of clients. Each client program is a process, so there are few unless the seed needs load.
pub(super) fn count(seed: &Seed<'_>, needs_load: bool) -> u32 {
    if needs_load && (seed.facts.has_client_programs || !seed.has_spare)
        || !seed.chooses_size()
        || !seed.settings.open.clients
    {
        return seed.settings.config.clients;
    }
    let per_role = if seed.facts.has_client_programs {
        1
    } else {
        *seed.choices.draw("swarm.clients").pick(&CLIENTS_PER_ROLE)
    };
    (2 * per_role * seed.servers()).clamp(*CLIENTS.start(), *CLIENTS.end()).max(seed.servers())
}

/// How many operations each client issues after the bulk load, and its mean pause between them.
pub(super) struct Pace {
    pub(super) steps: u64,
    pause_ms: u64,
    /// A period in which the pauses are longer by the factor `slowdown`.
    quiet: Range<u64>,
    slowdown: u64,
}

impl Pace {
    pub(super) fn new(seed: &Seed<'_>, duration_ms: u64, quiet: Range<u64>, is_busy: bool) -> Self {
        let quiet_ms = quiet.end - quiet.start;
        let slowdown = (quiet_ms / (QUIET_UNITS * seed.unit_ms)).max(1);
        let duration_ms = duration_ms - quiet_ms + quiet_ms / slowdown;
        let mut draw = seed.choices.draw("swarm.pace");

        let active_ms =
            if seed.has(weights::SILENCE) { duration_ms / draw.range(2..=4) } else { duration_ms };
        let interval_ms = if is_busy {
            BUSY_INTERVAL_MS.max(active_ms / BUSY_OPERATIONS_MAX)
        } else {
            seed.duration_ms(INTERVALS, &mut draw).min(INTERVAL_MS_MAX).max(active_ms / OPERATIONS_MAX)
        };
        let clients = u64::from(seed.topology.clients);
        let pause_ms_max = seed.facts.lease_ms.map_or(u64::MAX, |ms| ms / OPERATIONS_PER_LEASE);
        let pause_ms = (interval_ms * clients).min(pause_ms_max);
        Self {
            steps: (WARM_UP_OPERATIONS as u64).div_ceil(clients) + active_ms.div_ceil(pause_ms),
            pause_ms,
            quiet,
            slowdown,
        }
    }

    /// Sets the pauses after the bulk load.
    pub(super) fn apply<T>(&self, choices: Choices, scripts: &mut [ClientScript<T>]) {
        let mut draw = choices.draw("swarm.pauses");
        for step in scripts.iter_mut().flat_map(|script| &mut script.steps) {
            step.pause_ms = as_pause(draw.range(0..=2 * self.pause_ms));
        }
    }

    /// Lengthens the pauses that fall within the quiet period.
    pub(super) fn slow_down<T>(&self, scripts: &mut [ClientScript<T>]) {
        let shortened_ms = (self.quiet.end - self.quiet.start) / self.slowdown;
        let delay_ms =
            |at_ms: u64| at_ms.saturating_sub(self.quiet.start).min(shortened_ms) * (self.slowdown - 1);
        for script in scripts {
            let mut before_ms = 0;
            for step in &mut script.steps {
                let at_ms = before_ms + u64::from(step.pause_ms);
                step.pause_ms = as_pause(at_ms - before_ms + delay_ms(at_ms) - delay_ms(before_ms));
                before_ms = at_ms;
            }
        }
    }
}

/// Makes the clients wait for their start, and then issue the bulk load as writes without pauses.
pub(super) fn apply_age<T: Clone>(age: &Age, scripts: &mut [ClientScript<T>], is_read: impl Fn(&T) -> bool) {
    let steps = scripts.iter().flat_map(|script| &script.steps).map(|scripted| &scripted.step);
    let writes: Vec<T> = steps.filter(|step| !is_read(step)).cloned().collect();
    let mut writes = writes.into_iter().cycle();
    let bulk_steps = age.bulk.div_ceil(scripts.len() as u64);
    let warm_up_steps = WARM_UP_OPERATIONS.div_ceil(scripts.len());
    for script in scripts {
        for early in script.steps.iter_mut().take(warm_up_steps) {
            early.pause_ms = 0;
        }
        for (_, scripted) in (0..bulk_steps).zip(&mut script.steps) {
            scripted.pause_ms = 0;
            if !age.has_contention
                && is_read(&scripted.step)
                && let Some(write) = writes.next()
            {
                scripted.step = write;
            }
        }
        if let Some(first) = script.steps.first_mut() {
            first.pause_ms = as_pause(u64::from(first.pause_ms) + age.clients_from_ms);
        }
    }
}

/// Removes the steps that would start after `end_ms` even if no operation took any time.
pub(super) fn stop_at<T>(end_ms: u64, scripts: &mut [ClientScript<T>]) {
    for script in scripts {
        let mut at_ms = 0;
        script.steps.retain(|step| {
            at_ms += u64::from(step.pause_ms);
            at_ms <= end_ms
        });
    }
}

/// In some seeds, groups the operations into bursts that start at about the same time on all clients. Scripts
/// that are too short for `bursts_min` bursts stay as they are.
pub(super) fn gather_in_bursts<T>(plan: &mut RunSpec<T>, bursts_min: usize) {
    let choices = Choices { seed: plan.seed };
    let Some(mut draw) = choices.sample(weights::BURSTS) else { return };
    let length = *draw.pick(&BURST_LENGTHS);
    if plan.script.iter().any(|script| script.steps.len() < length * bursts_min) {
        return;
    }
    let steps = || plan.script.iter().flat_map(|script| &script.steps);
    let all_ms: u64 = steps().map(|step| u64::from(step.pause_ms)).sum();
    let pause_ms = as_pause(all_ms * length as u64 / steps().count().max(1) as u64);
    for (nth, step) in plan.script.iter_mut().flat_map(|script| script.steps.iter_mut().enumerate()) {
        step.pause_ms = if nth % length == 0 { pause_ms } else { 0 };
    }
}

/// In some seeds, makes the first half of the clients only read. Their writes change places with other clients' reads.
pub(super) fn assign_readers<T: Clone>(
    seed: &Seed<'_>,
    scripts: &mut [ClientScript<T>],
    is_read: impl Fn(&T) -> bool,
) {
    let steps = scripts.iter().flat_map(|script| &script.steps).map(|scripted| &scripted.step);
    let reads: Vec<T> = steps.filter(|step| is_read(step)).cloned().collect();
    if reads.is_empty() || !seed.has(weights::READERS) {
        return;
    }
    let (readers, writers) = scripts.split_at_mut(scripts.len() / 2);
    let mut draw = seed.choices.draw("swarm.reads");
    let mut spare: Vec<_> = writers
        .iter_mut()
        .flat_map(|script| &mut script.steps)
        .filter(|other| is_read(&other.step))
        .collect();
    draw.shuffle(&mut spare);
    for write in readers.iter_mut().flat_map(|script| &mut script.steps).filter(|own| !is_read(&own.step)) {
        match spare.pop() {
            Some(read) => std::mem::swap(&mut write.step, &mut read.step),
            None => write.step = draw.pick(&reads).clone(),
        }
    }
}

/// Chooses which clients stay with their server, how long they wait, and which keys they use.
pub(super) fn choose_rules(seed: &Seed<'_>, age: &Age, config: &mut RunSettings) {
    // A holder that waits for an unavailable server loses its lease, and then has nothing to observe.
    if seed.facts.lease_ms.is_some() {
        return;
    }
    let (rules, mut draw) = (&mut config.rules, seed.choices.draw("swarm.client-rules"));
    let setting = |time_ms: u64| NonZeroU32::new(as_pause(time_ms.min(WAIT_MS_MAX)));
    let followers_reject = seed.measurements.behavior().followers_reject;
    if seed.has(weights::STICKY_CLIENTS) {
        // A bulk load must find the leader.
        let may_all_stay =
            age.bulk == 0 && config.clients >= 2 * seed.servers() && seed.has(weights::ALL_CLIENTS_STICKY);
        let count = if may_all_stay { config.clients } else { config.clients / 2 };
        // A writer that stays with a follower that rejects it is of use only if that server is elected, and then deposed.
        let count_max = if followers_reject { config.clients / 2 + seed.servers() } else { count };
        let followers_min = if followers_reject { config.clients.div_ceil(4) } else { 0 };
        rules.sticky_clients = NonZeroU32::new(count.min(count_max).min(config.clients - followers_min));
    }
    rules.clients_follow_leader = followers_reject;

    if age.bulk == 0 && seed.has(weights::LONG_TIMEOUT) {
        rules.script_timeout_ms = setting(
            (draw.range(LONG_TIMEOUT_UNITS) * seed.unit_ms).max(LONG_TIMEOUT_MS_MIN).max(config.timeout_ms),
        );
    } else if !seed.facts.has_client_programs && seed.has(weights::SHORT_TIMEOUT) {
        rules.script_timeout_ms = setting(config.timeout_ms / log_uniform(&mut draw, 2..=7));
    }
    if age.has_contention {
        // A client's statements take no simulated time, so its transactions overlap only if it stalls between them.
        rules.slow_clients = true;
        rules.keys_per_second = NonZeroU8::new(*draw.pick(&KEYS_PER_SECOND));
    } else if !seed.facts.keeps_keys {
        rules.targeted_reads = seed.has(weights::TARGETED_READS);
        rules.key_life_ms = setting(seed.duration_ms(100..=399, &mut draw));
    }
}

pub(super) fn as_pause(time_ms: u64) -> u32 {
    u32::try_from(time_ms.min(DURATION_MS_MAX)).expect("a bounded duration")
}
