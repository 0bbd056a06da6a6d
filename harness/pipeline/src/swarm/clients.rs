//! The number, behavior and timetable of a seed's clients.
//!
//! Operations take most of a run's CPU time, so a seed has few of them and points them at what faults can break. All
//! aged plans of a cluster share the snapshots of one load, so nothing about their clients depends on the seed until then.

use std::num::{NonZeroU8, NonZeroU32};
use std::ops::Range;

use squall_engine::nemesis::log_uniform;
use squall_engine::trial::limits::{DURATION_MS_MAX, WAIT_MS_MAX};
use squall_engine::trial::{ClientRules, RunSpec, SeedSettings};
use squall_workloads::decide::Draw;
use squall_workloads::{ClientScript, KEY_LIFE_MS, Workload};

use super::choices::Choices;
use super::compile::Timeline;
use super::outline::{Activity, Episode, Load, Outline, Start, Traffic};
use super::seed::Seed;
use super::weights;

/// The clients that issue a seed's ordinary operations.
#[derive(Clone, Debug)]
pub(super) struct Clients {
    count: u32,
    /// The mean interval between the steady operations of all clients, in milliseconds. With `None`, they issue only
    /// those that episodes ask for.
    interval_ms: Option<u64>,
    operations_max: u64,
    /// The part of the run after which the steady operations stop, in percent.
    active_percent: u64,
    /// True if the first half of the clients only read.
    has_readers: bool,
    pub(super) rules: ClientRules,
}

impl Clients {
    /// Returns a few impatient clients, which work only when an episode asks them to.
    pub(super) fn on_demand(seed: &Seed<'_>, start: &Start) -> Self {
        let has_programs = seed.facts.has_client_programs;
        let per_server = if matches!(start, Start::Aged(_)) && seed.has_spare {
            weights::AGED_CLIENTS_PER_SERVER
        } else {
            0
        };
        let usual = if has_programs {
            weights::PROGRAM_CLIENTS
        } else {
            weights::FEW_CLIENTS.max(per_server * seed.servers())
        };
        let count = if seed.settings.open.clients {
            usual.min(*weights::CLIENTS.end()).max(seed.servers())
        } else {
            seed.settings.config.clients
        };
        let rules = ClientRules {
            targeted_reads: !seed.facts.keeps_keys,
            // With this rule, the recovery operations use keys of their own.
            key_life_ms: if seed.facts.keeps_keys { None } else { setting(KEY_LIFE_MS) },
            script_timeout_ms: if may_give_up_early(seed) {
                setting(seed.settings.config.timeout_ms / 4)
            } else {
                None
            },
            sticky_clients: if per_server > 0 { NonZeroU32::new(count / 2) } else { None },
            ..ClientRules::default()
        };
        // Holders must keep renewing.
        let interval_ms = seed.facts.lease_ms.map(|_| weights::INTERVAL_MS_MAX);
        Self {
            count,
            interval_ms,
            operations_max: weights::OPERATIONS_MAX,
            active_percent: 100,
            has_readers: false,
            rules,
        }
    }

    /// Returns clients that work throughout the run.
    pub(super) fn steady(seed: &Seed<'_>, start: &Start, is_busy: bool) -> Self {
        let mut draw = seed.choices.draw("swarm.clients");
        let usual_ms = seed.duration_ms(weights::INTERVALS, &mut draw).min(weights::INTERVAL_MS_MAX);
        let (count, rules) = if let Start::Aged(_) = start {
            let Self { count, rules, .. } = Self::on_demand(seed, start);
            (count, rules)
        } else {
            let count = count(seed, is_busy || seed.has_contention(start), &mut draw);
            (count, rules(seed, count, seed.has_contention(start), &mut draw))
        };
        Self {
            count,
            rules,
            interval_ms: Some(if is_busy { weights::BUSY_INTERVAL_MS } else { usual_ms }),
            operations_max: if is_busy { weights::BUSY_OPERATIONS_MAX } else { weights::OPERATIONS_MAX },
            active_percent: if seed.has(weights::SILENCE) {
                draw.range(weights::ACTIVE_PERCENT)
            } else {
                100
            },
            has_readers: seed.has(weights::READERS),
        }
    }

    /// Returns steady clients that issue only the operations that each round asks for, because some must be idle.
    pub(super) fn for_rounds(seed: &Seed<'_>) -> Self {
        Self { active_percent: 0, has_readers: true, ..Self::steady(seed, &Start::Fresh, false) }
    }

    pub(super) fn is_steady(&self) -> bool {
        self.interval_ms.is_some()
    }
}

/// Returns the number of steady clients. Each client program is a process, so there are few unless the seed needs load.
fn count(seed: &Seed<'_>, needs_load: bool, draw: &mut Draw) -> u32 {
    let has_programs = seed.facts.has_client_programs;
    if needs_load && (has_programs || !seed.has_spare) || !seed.chooses_size() || !seed.settings.open.clients
    {
        return seed.settings.config.clients;
    }
    let per_role = if has_programs { 1 } else { *draw.pick(&weights::CLIENTS_PER_ROLE) };
    (2 * per_role * seed.servers())
        .clamp(*weights::CLIENTS.start(), *weights::CLIENTS.end())
        .max(seed.servers())
}

/// Chooses which clients stay with their server, how long they wait, and which keys they use.
fn rules(seed: &Seed<'_>, clients: u32, has_contention: bool, draw: &mut Draw) -> ClientRules {
    let mut rules = ClientRules::default();
    // A holder that waits for an unavailable server loses its lease, and then has nothing to observe.
    if seed.facts.lease_ms.is_some() {
        return rules;
    }
    let (followers_reject, timeout_ms) =
        (seed.measurements.behavior().followers_reject, seed.settings.config.timeout_ms);
    if seed.has(weights::STICKY_CLIENTS) {
        let may_all_stay =
            !has_contention && clients >= 2 * seed.servers() && seed.has(weights::ALL_CLIENTS_STICKY);
        let count = if may_all_stay { clients } else { clients / 2 };
        // A writer that stays with a follower that rejects it is of use only if that server is elected, and then deposed.
        let count_max = if followers_reject {
            (clients / 2 + seed.servers()).min(clients - clients.div_ceil(4))
        } else {
            count
        };
        rules.sticky_clients = NonZeroU32::new(count.min(count_max));
    }
    rules.clients_follow_leader = followers_reject;
    if !has_contention && seed.has(weights::LONG_TIMEOUT) {
        let long_ms = draw.range(weights::LONG_TIMEOUT_UNITS) * seed.unit_ms;
        rules.script_timeout_ms = setting(long_ms.max(weights::LONG_TIMEOUT_MS_MIN).max(timeout_ms));
    } else if may_give_up_early(seed) && seed.has(weights::SHORT_TIMEOUT) {
        rules.script_timeout_ms = setting(timeout_ms / log_uniform(draw, weights::SHORT_TIMEOUT_PARTS));
    }
    if has_contention {
        // A client's statements take no simulated time, so its transactions overlap only if it stalls between them.
        rules.slow_clients = true;
        rules.keys_per_second = NonZeroU8::new(*draw.pick(&weights::KEYS_PER_SECOND));
    } else if !seed.facts.keeps_keys {
        rules.targeted_reads = seed.has(weights::TARGETED_READS);
        rules.key_life_ms = setting(seed.duration_ms(weights::KEY_LIFE, draw));
    }
    rules
}

/// Returns true if timeouts are cheap. Each one of a client program starts another process.
fn may_give_up_early(seed: &Seed<'_>) -> bool {
    !seed.facts.has_client_programs && !seed.facts.has_no_keys
}

fn setting(time_ms: u64) -> Option<NonZeroU32> {
    NonZeroU32::new(as_pause(time_ms.min(WAIT_MS_MAX)))
}

fn as_pause(time_ms: u64) -> u32 {
    u32::try_from(time_ms.min(DURATION_MS_MAX)).expect("a bounded duration")
}

/// The times at which each client starts its operations if none of them has to wait, each with whether it must write.
pub(super) struct Timetable<'a> {
    seed: &'a Seed<'a>,
    outline: &'a Outline,
    /// Empty if the user has fixed the run's size, in which case the workload's own pauses remain.
    times: Vec<Vec<(u64, bool)>>,
}

impl<'a> Timetable<'a> {
    pub(super) fn new(seed: &'a Seed<'a>, outline: &'a Outline, timeline: &Timeline<'_>) -> Self {
        let mut table = Self { seed, outline, times: Vec::new() };
        if !seed.chooses_size() {
            return table;
        }
        table.times = vec![Vec::new(); outline.clients.count as usize];
        let (mut draw, mut turn) = (seed.choices.draw("swarm.times"), 0);
        let asked = timeline.episodes.iter().flat_map(|(at_ms, episode)| {
            let later = move |own: &Traffic| Traffic {
                period: at_ms + own.period.start..at_ms + own.period.end,
                ..*own
            };
            episode.traffic.iter().map(later)
        });
        for Traffic { period, operations, is_burst } in asked.chain(table.steady_traffic(timeline)) {
            let clients = if is_burst {
                table.clients_for_burst(operations)
            } else {
                0..outline.clients.count as usize
            };
            for _ in 0..seed.facts.scaled(operations) {
                table.times[clients.start + turn % clients.len()]
                    .push((draw.range(period.start..=period.end), is_burst));
                turn += 1;
            }
        }
        table.times.iter_mut().for_each(|own| own.sort_unstable());
        table
    }

    /// Returns the steady operations of each episode. A long episode gets no more than a few ordinary ones.
    fn steady_traffic(&self, timeline: &Timeline<'_>) -> Vec<Traffic> {
        let (seed, clients) = (self.seed, &self.outline.clients);
        let Some(interval_ms) = clients.interval_ms else { return Vec::new() };
        let first = timeline.episodes.iter().find(|(_, episode)| episode.activity != Activity::Idle);
        let first_ms = first.map_or(0, |(at_ms, _)| *at_ms);
        let last_ms = first_ms + timeline.chaos.end.saturating_sub(first_ms) * clients.active_percent / 100;
        let active =
            timeline.episodes.iter().filter(|(at_ms, episode)| *at_ms <= last_ms && episode.is_busy());
        let periods: Vec<Range<u64>> =
            active.map(|(at_ms, episode)| *at_ms..at_ms + episode.length_ms).collect();
        let counted_ms =
            |period: &Range<u64>| (period.end - period.start).min(weights::QUIET_UNITS * seed.unit_ms);
        let interval_ms =
            interval_ms.max(periods.iter().map(counted_ms).sum::<u64>() / clients.operations_max);
        let traffic = |period: Range<u64>| {
            let renewals = seed.facts.lease_ms.map_or(0, |lease_ms| {
                (period.end - period.start) * u64::from(clients.count) * weights::OPERATIONS_PER_LEASE
                    / lease_ms
            });
            Traffic {
                operations: counted_ms(&period).div_ceil(interval_ms).max(renewals),
                period,
                is_burst: false,
            }
        };
        periods.into_iter().map(traffic).collect()
    }

    /// Adds clients for a burst if the run can have more, and returns them or else the usual writers.
    fn clients_for_burst(&mut self, operations: u64) -> Range<usize> {
        let (seed, clients, first) = (self.seed, &self.outline.clients, self.times.len());
        let wanted = usize::try_from(operations.min(weights::LOADERS.into())).expect("few clients");
        let is_fixed = !seed.settings.open.clients || seed.facts.has_client_programs || self.load().is_some();
        if is_fixed || first + wanted > seed.topology.system.clients_max as usize {
            return self.readers()..clients.count as usize;
        }
        self.times.resize(first + wanted, Vec::new());
        first..first + wanted
    }

    fn readers(&self) -> usize {
        if self.outline.clients.has_readers { self.outline.clients.count as usize / 2 } else { 0 }
    }

    fn load(&self) -> Option<&Load> {
        if let Start::Aged(load) = &self.outline.start { Some(load) } else { None }
    }

    /// Returns the number of clients, of which those of the load come last.
    pub(super) fn clients(&self) -> u32 {
        let own = u32::try_from(self.times.len()).expect("few clients").max(self.outline.clients.count);
        own + self.load().map_or(0, |_| self.seed.loaders())
    }

    pub(super) fn operations(&self) -> u64 {
        self.times.iter().map(|own| own.len() as u64).sum()
    }

    pub(super) fn steps_per_client(&self) -> Option<u32> {
        self.times.iter().map(|own| u32::try_from(own.len().max(1)).expect("few steps")).max()
    }

    /// Gives the workload's operations their times and roles.
    pub(super) fn fill<W: Workload>(
        &self,
        settings: &SeedSettings,
        scripts: &mut [ClientScript<W::Step>],
        workload: &W,
    ) {
        let all = scripts.iter().flat_map(|script| &script.steps).map(|scripted| scripted.step.clone());
        let (reads, writes): (Vec<_>, Vec<_>) = all.partition(|step| workload.is_read(step));
        let (mut reads, mut writes) = (reads.into_iter().cycle(), writes.into_iter().cycle());
        // A step that is replaced keeps its id, and so writes its own value.
        let mut replace = |step: &mut W::Step, must_read: bool| {
            if workload.is_read(step) != must_read
                && let Some(other) = if must_read { reads.next() } else { writes.next() }
            {
                *step = other;
            }
        };
        let (usual, readers) = (self.outline.clients.count as usize, self.readers());
        for (client, script) in scripts.iter_mut().enumerate() {
            let times = self.times.get(client);
            script.steps.truncate(times.map_or(usize::MAX, Vec::len));
            let mut before_ms = 0;
            for (nth, scripted) in script.steps.iter_mut().enumerate() {
                let (at_ms, must_write) = times.map_or((0, false), |times| times[nth]);
                if times.is_some() || ((nth * usual) as u64) < weights::WARM_UP_OPERATIONS {
                    scripted.pause_ms = as_pause(at_ms - std::mem::replace(&mut before_ms, at_ms));
                }
                // The other clients make up for the writes that the readers lack.
                if must_write || client < usual && readers > 0 {
                    replace(&mut scripted.step, client < readers);
                }
            }
        }
        match self.load() {
            Some(load) => self.add_load(load, settings, scripts, workload),
            // A lease would expire between two bursts, and evenly spaced bursts would fill the idle time.
            None if self.outline.clients.is_steady()
                && self.outline.episodes.iter().all(Episode::is_busy)
                && self.seed.facts.lease_ms.is_none()
                && matches!(self.outline.start, Start::Fresh) =>
            {
                gather_in_bursts(self.seed.choices, &mut scripts[..usual], weights::BURSTS_MIN);
            }
            None => {}
        }
    }

    fn add_load<W: Workload>(
        &self,
        load: &Load,
        settings: &SeedSettings,
        scripts: &mut [ClientScript<W::Step>],
        workload: &W,
    ) {
        // About half of the steps are reads, and some clients may be unable to write.
        let steps_per_client = Some(3 * weights::LOAD_OPERATIONS_MAX / self.seed.loaders());
        let all =
            RunSpec::generate(&SeedSettings { steps_per_client, ..settings.clone() }, workload, 0).script;
        for (client, (script, own)) in scripts.iter_mut().zip(all).enumerate().skip(self.times.len()) {
            let writes = own.steps.into_iter().filter(|scripted| !workload.is_read(&scripted.step));
            script.steps = writes.take(load.steps.get(client).copied().unwrap_or(usize::MAX)).collect();
            // The first write reaches all servers.
            for (nth, scripted) in script.steps.iter_mut().enumerate() {
                scripted.pause_ms = if nth == 1 { as_pause(self.seed.load_from_ms()) } else { 0 };
            }
        }
    }
}

/// In some seeds, groups the operations into bursts that start at about the same time on all clients. Scripts
/// that are too short for `bursts_min` bursts stay as they are.
pub(super) fn gather_in_bursts<T>(choices: Choices, scripts: &mut [ClientScript<T>], bursts_min: usize) {
    let Some(mut draw) = choices.sample(weights::BURSTS) else { return };
    let length = *draw.pick(&weights::BURST_LENGTHS);
    if scripts.iter().any(|script| script.steps.len() < length * bursts_min) {
        return;
    }
    let steps = || scripts.iter().flat_map(|script| &script.steps);
    let all_ms: u64 = steps().map(|step| u64::from(step.pause_ms)).sum();
    let pause_ms = as_pause(all_ms * length as u64 / steps().count().max(1) as u64);
    for (nth, step) in scripts.iter_mut().flat_map(|script| script.steps.iter_mut().enumerate()) {
        step.pause_ms = if nth % length == 0 && (nth > 0 || bursts_min == 0) { pause_ms } else { 0 };
    }
}

/// Keeps at most `count` steps of the scripts, spread evenly over those that they have. Each keeps its time.
#[cfg(feature = "programs")]
pub(crate) fn thin_out<S>(scripts: &mut [squall_workloads::workload::ClientScript<S>], count: usize) {
    let mut steps = Vec::new();
    for script in scripts.iter() {
        let mut time_ms = 0;
        for step in &script.steps {
            time_ms += u64::from(step.pause_ms);
            steps.push((time_ms, step.id));
        }
    }
    steps.sort_unstable();
    let kept: Vec<_> =
        steps.chunks(steps.len().div_ceil(count).max(1)).map(|part| part[part.len() / 2].1).collect();
    for script in scripts {
        let mut skipped_ms = 0;
        script.steps.retain_mut(|step| {
            step.pause_ms += std::mem::take(&mut skipped_ms);
            let is_kept = kept.contains(&step.id);
            skipped_ms = if is_kept { 0 } else { step.pause_ms };
            is_kept
        });
    }
}
