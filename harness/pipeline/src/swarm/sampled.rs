//! Samples many episodes in a row, by swarm testing (Groce et al., ISSTA 2012).
//!
//! A run that has every activity, step and fault dilutes all of them. Each seed therefore draws a few of each, and uses
//! those intensely.

use std::ops::RangeInclusive;

use squall_engine::nemesis::validate::SPAN_MS_MAX;
use squall_engine::nemesis::{
    DiskLoss, Family, LinkFaultSpec, Links, ServerFault, Target, TriggerSpec, log_uniform,
};
use squall_workloads::decide::Draw;

use super::activities;
use super::faults::{Class, Kind};
use super::outline::{Activity, Episode, Point, Start, Strike};
use super::seed::{Seed, below};
use super::steps::{Event, Step};
use super::weights;

/// How an outage chooses its server.
#[derive(Clone, Copy)]
pub(super) enum Victim {
    Leader,
    /// All servers but the leader.
    AllFollowers,
    Follower,
    /// Any node, including monitors.
    Any,
    /// The server after the one that was last chosen by index.
    Next,
    /// The server that was last chosen by index, which may have only just returned.
    Same,
}

/// When the next episode starts, relative to the end of an outage.
#[derive(Clone, Copy)]
pub(super) enum Spacing {
    Overlapping,
    Adjacent,
    /// After a fraction of the time unit.
    Close,
    /// After the cluster has had time to recover.
    Apart,
}

/// The words that one seed uses for its episodes.
pub(super) struct Sampler<'a> {
    seed: &'a Seed<'a>,
    activities: Vec<Activity>,
    /// The events that faults wait for. `None` stands for a surveyed step of the activity.
    events: Vec<Option<Event>>,
    outages: Vec<Kind>,
    interruptions: Vec<Kind>,
    victims: Vec<Victim>,
    spacings: Vec<Spacing>,
    lengths: RangeInclusive<u64>,
    /// The operator's jobs, each with the number of times that it has run.
    jobs: Vec<(ServerFault, u32)>,
    /// The shares of episodes whose step starts a brief fault, and the next outage.
    interruption_ppm: u32,
    early_outage_ppm: u32,
    /// The server that was last chosen by index.
    server: u32,
    /// The duration of the next episode's outage, if a step of this one has already started it.
    early_outage_ms: Option<u64>,
    draw: Draw,
}

impl<'a> Sampler<'a> {
    pub(super) fn new(seed: &'a Seed<'a>) -> Self {
        let (choices, mut draw) = (seed.choices, seed.choices.draw("swarm.episodes"));
        let has_leases = seed.facts.lease_ms.is_some();
        let outlasts_leases = has_leases && seed.has(weights::LEASE_OUTAGES);
        let mut intensity = |is_enabled| if is_enabled { *draw.pick(&weights::INTENSITIES) } else { 0 };
        let mut sampler = Self {
            interruption_ppm: intensity(seed.has(weights::INTERRUPTIONS)),
            early_outage_ppm: intensity(seed.has_spare && !has_leases && seed.has(weights::EARLY_OUTAGES)),
            activities: choices
                .subset(seed.for_shape(weights::ACTIVITIES), |activity| is_possible(seed, activity)),
            events: events(seed),
            outages: seed.some_kinds(if outlasts_leases {
                &weights::LEASE_OUTAGE_KINDS
            } else {
                &weights::OUTAGE_KINDS
            }),
            interruptions: seed.some_kinds(&weights::INTERRUPTION_KINDS),
            victims: choices.subset(&weights::VICTIMS, |_| true),
            spacings: choices.subset(&weights::SPACINGS, |spacing| {
                seed.has_spare && !outlasts_leases || matches!(spacing, Spacing::Apart)
            }),
            lengths: if outlasts_leases {
                weights::LEASE_OUTAGE
            } else {
                draw.pick(&weights::OUTAGES).clone()
            },
            jobs: seed.jobs(seed.has(weights::JOBS)).into_iter().map(|job| (job, 0)).collect(),
            server: below(seed.participants(), &mut draw),
            early_outage_ms: None,
            seed,
            draw,
        };
        if sampler.uses(Event::SyncAfterStall) {
            // Few of these crashes hit a half-finished update, so an outage must not take their time.
            (sampler.activities, sampler.early_outage_ppm) = (vec![Activity::Requests], 0);
        }
        sampler
    }

    /// Returns true if the seed's faults may wait for this event.
    pub(super) fn uses(&self, event: Event) -> bool {
        self.events.contains(&Some(event))
    }

    /// Returns the episodes up to the last fault.
    pub(super) fn episodes(&mut self, start: &Start) -> Vec<Episode> {
        let seed = self.seed;
        let mut episodes = self.opening(start);
        let opening_ms: u64 = episodes.iter().map(|episode| episode.length_ms).sum();
        let (count, mut elapsed_ms) = (self.draw.range(weights::EPISODES), 0);
        for nth in 0.. {
            let is_over = if seed.chooses_size() {
                nth >= *weights::EPISODES.start() && elapsed_ms >= weights::EPISODES_MS
                    || nth >= count && elapsed_ms >= count * seed.unit_ms
            } else {
                // A long outage extends a run whose operations are fixed, but whose duration is not.
                let used_ms = elapsed_ms + if seed.settings.open.duration { 0 } else { opening_ms };
                nth > 0 && used_ms + 2 * seed.unit_ms >= seed.topology.horizon_ms
            };
            if is_over || seed.kinds.is_empty() && self.jobs.is_empty() && nth > 0 {
                break;
            }
            for episode in self.job().into_iter().chain(self.next()) {
                elapsed_ms += episode.length_ms;
                episodes.push(episode);
            }
        }
        episodes
    }

    /// Returns the episodes that occur only at the beginning.
    fn opening(&mut self, start: &Start) -> Vec<Episode> {
        let seed = self.seed;
        let mut episodes = Vec::new();
        match start {
            Start::FirstBoot => {
                let boot_ms = seed.measurements.survey().map_or(0, |survey| survey.boot_ms);
                // The boot may have to start again just before it would have finished.
                episodes.push(self.struck(
                    Episode::new(Activity::Boot, 2 * boot_ms + seed.unit_ms),
                    Some(seed.boot_target()),
                ));
            }
            Start::Aged(_) => {
                episodes.push(self.struck(Episode::new(Activity::Compaction, seed.unit_ms), None))
            }
            Start::Fresh => {}
        }
        episodes.push(warm_up(seed, start, &mut self.draw));
        if let (Start::Aged(_), Some(lagging)) = (start, seed.lagging_server()) {
            let restarted = *weights::RESTARTED.pick(&mut self.draw);
            let episode = activities::return_from_aging(seed, restarted, &mut self.draw);
            episodes.push(self.struck(episode, Some(Target::Server(lagging))));
        } else if seed.kinds.is_empty() {
            return episodes;
        } else if let Some(for_ms) = self.long_outage_ms() {
            let (mut episode, server) = self.lasting_outage(for_ms);
            self.add_overlap(&mut episode, server);
            episodes.push(episode);
        } else if seed.chooses_size() && !seed.facts.is_application && seed.has(weights::BACKLOG) {
            let (kind, server) = (seed.lasting_kind(&mut self.draw), seed.any_server(&mut self.draw));
            let writes = log_uniform(&mut self.draw, weights::BACKLOG_WRITES);
            let mut episode = activities::backlog(seed, kind, server, writes, &mut self.draw);
            if !seed.has_spare {
                episode.causes.clear();
            }
            episodes.push(self.struck(episode, Some(server)));
        } else if seed.chooses_size() && seed.has_slow_failover() {
            // Such a cluster may serve no client later on, so this is when its majority accepts writes that one server misses.
            episodes.push(self.lasting_outage(2 * seed.failover_ms).0);
        }
        episodes
    }

    fn long_outage_ms(&mut self) -> Option<u64> {
        let seed = self.seed;
        let range = if seed.has(weights::VERY_LONG_OUTAGE) {
            weights::VERY_LONG_MS
        } else {
            seed.has(seed.for_shape(weights::LONG_OUTAGE)).then_some(weights::LONG_MS)?
        };
        let for_ms = self.draw.range(range).max(4 * seed.unit_ms).min(*weights::VERY_LONG_MS.end());
        Some(if seed.settings.open.duration {
            for_ms
        } else {
            for_ms.min(seed.topology.horizon_ms.div_ceil(2))
        })
    }

    /// Returns an outage that cuts one server off for the whole time, and that server.
    fn lasting_outage(&mut self, for_ms: u64) -> (Episode, Target) {
        let (kind, server) = (self.seed.lasting_kind(&mut self.draw), self.victim().0);
        let mut episode = activities::outage(self.seed, kind, &[server], for_ms, &mut self.draw);
        episode.length_ms = self.interval_ms(for_ms);
        (episode, server)
    }

    /// Sometimes returns one of the operator's jobs. It overlaps the next episode, so that it takes no outage away.
    fn job(&mut self) -> Option<Episode> {
        let seed = self.seed;
        let is_due = seed.kinds.is_empty() || self.jobs.iter().all(|(_, runs)| *runs == 0);
        if self.jobs.is_empty() || !(is_due || self.draw.chance(weights::JOB_PER_EPISODE)) {
            return None;
        }
        let index = self.draw.index(self.jobs.len());
        let (job, runs) = &mut self.jobs[index];
        let Some(server) = activities::server_of_job(seed, job, *runs, &mut self.draw) else {
            self.jobs.remove(index);
            return None;
        };
        *runs += 1;
        let episode = activities::job(seed, job, &[server], &mut self.draw);
        let watched = job.action().is_none().then_some(server);
        let mut episode = self.struck(episode, watched);
        if seed.has_spare && !seed.kinds.is_empty() {
            episode.length_ms = log_uniform(&mut self.draw, episode.steps_from_ms..=episode.length_ms);
        } else if !seed.settings.open.duration {
            episode.length_ms =
                episode.length_ms.min(seed.topology.horizon_ms.div_ceil(weights::JOBS_PER_FIXED_RUN));
        }
        Some(episode)
    }

    fn next(&mut self) -> Option<Episode> {
        let seed = self.seed;
        if let Some(for_ms) = self.early_outage_ms.take() {
            let episode = Episode::new(Activity::Outage, self.interval_ms(for_ms));
            return Some(self.struck(episode, None));
        }
        seed.kinds.first()?;
        Some(match self.draw.pick(&self.activities) {
            Activity::Outage => {
                let episode = self.outage();
                self.struck(episode, None)
            }
            Activity::Chain => self.chain(),
            Activity::Restart => {
                // A crash during recovery does the most harm if the server has missed writes.
                let is_lasting = seed.has_spare && self.draw.chance(weights::LASTING_RESTART);
                let down_ms = if is_lasting { self.outage_ms() } else { seed.brief_ms(&mut self.draw) };
                let (crash, server) = (seed.crash(seed.loss)?, self.next_server());
                let mut episode = activities::restart(seed, crash, &[server], down_ms, &mut self.draw);
                episode.length_ms += self.calm_ms();
                self.struck(episode, Some(server))
            }
            _ => {
                // A crash of a follower leaves the cluster available for the next of the many attempts.
                let stalled = self.uses(Event::SyncAfterStall).then(|| seed.any_follower(&mut self.draw));
                let length_ms = if stalled.is_some() { weights::STALL_CRASH_MS } else { self.calm_ms() };
                self.struck(Episode::new(Activity::Requests, length_ms), stalled)
            }
        })
    }

    fn outage(&mut self) -> Episode {
        let (kind, for_ms) = (*self.draw.pick(&self.outages), self.outage_ms());
        let (server, is_inverted) = self.victim();
        let servers = self.servers_of(kind, server, is_inverted);
        let mut episode = activities::outage(self.seed, kind, &servers, for_ms, &mut self.draw);
        self.add_overlap(&mut episode, server);
        episode.length_ms = self.interval_ms(for_ms);
        if self.seed.allows("hold") && self.seed.servers() > 1 && self.seed.has(weights::HOLDS) {
            self.add_hold(&mut episode);
        }
        episode
    }

    /// Cuts off the leader, and then each of its successors before it has finished its first work.
    fn chain(&mut self) -> Episode {
        let (seed, elections) = (self.seed, self.draw.range(weights::CHAINED_ELECTIONS));
        let mut episode = Episode::new(Activity::Chain, (elections + 2) * seed.unit_ms);
        episode.causes = self.chained_outage(&Point::START);
        for (nth, _) in (1..).zip(0..elections) {
            let trigger = Event::Election.trigger(seed, &mut self.draw);
            let point = Point { from_ms: 0, trigger: trigger.map(|trigger| TriggerSpec { nth, ..trigger }) };
            if self.draw.chance(self.interruption_ppm) {
                let kind = *self.draw.pick(&self.interruptions);
                self.interrupt(&mut episode, kind, &Step::Event(Event::Election), &point);
            }
            episode.strikes.extend(self.chained_outage(&point));
        }
        episode
    }

    fn chained_outage(&mut self, point: &Point) -> Vec<Strike> {
        let (seed, draw) = (self.seed, &mut self.draw);
        let (kind, for_ms) = (*draw.pick(&self.outages), seed.duration_ms(weights::CHAINED_OUTAGE, draw));
        kind.strikes(seed, Target::Leader, point, for_ms, draw)
    }

    /// Returns the servers whose outage cuts off `server` or, if `is_inverted`, leaves it without a majority.
    fn servers_of(&self, kind: Kind, server: Target, is_inverted: bool) -> Vec<Target> {
        let stops_one = kind.class == Class::Hang || kind.name == "crash";
        if is_inverted && stops_one { self.seed.peers(server) } else { vec![server] }
    }

    fn add_overlap(&mut self, episode: &mut Episode, server: Target) {
        if self.draw.chance(self.seed.for_shape(weights::OVERLAP))
            && let Some(cause) = episode.causes.first()
        {
            episode.strikes.extend(activities::overlap(self.seed, cause, server, &mut self.draw));
        }
    }

    /// Holds a message from shortly before the outage until it starts, or until after the election. Followers talk to
    /// each other only in an election, so a hold between them catches a vote or the request for one.
    fn add_hold(&mut self, episode: &mut Episode) {
        let (seed, draw) = (self.seed, &mut self.draw);
        let lead_ms = seed.duration_ms(weights::HOLD_LEAD, draw);
        episode
            .causes
            .iter_mut()
            .chain(&mut episode.strikes)
            .for_each(|strike| strike.point.from_ms += lead_ms);
        (episode.steps_from_ms, episode.length_ms) = (lead_ms, episode.length_ms + lead_ms);
        let mut servers = seed.peers(Target::Leader);
        servers.push(Target::Leader);
        draw.shuffle(&mut servers);
        let pair = Links::Between { from: servers[0], to: servers[1] };
        let links = *draw.pick(&[Links::Servers, pair, pair]);
        let (for_ms, until) = if draw.chance(weights::HOLD_PAST_ELECTION) {
            let delay_ms = seed.duration_ms(weights::HOLD_AFTERWARDS, draw).min(SPAN_MS_MAX);
            (
                lead_ms + 3 * seed.unit_ms,
                Some(TriggerSpec { delay_ms, ..TriggerSpec::first("leader-elected") }.into()),
            )
        } else {
            (lead_ms, None)
        };
        let hold = LinkFaultSpec::Hold {
            nth: 1 + below(weights::HELD_NTH_MAX, draw),
            links,
            kinds: Vec::new(),
            until,
        };
        episode.causes.push(Point::START.strike(hold, for_ms));
    }

    /// Picks a step of the episode, at which a brief fault, the next outage or both may start.
    fn struck(&mut self, mut episode: Episode, server: Option<Target>) -> Episode {
        let seed = self.seed;
        if seed.kinds.is_empty() {
            return episode;
        }
        let (step, mut kind) = (self.step(&episode.activity), *self.draw.pick(&self.interruptions));
        match step {
            // An early reply does harm only if the power fails.
            Step::Event(Event::ReplyDuringSync) if kind.class != Class::PowerLoss => {
                kind = seed.crash(DiskLoss::Unsynced).unwrap_or(kind)
            }
            Step::Event(Event::SyncAfterStall) | Step::NewCall(_) => {
                kind = seed.crash(seed.loss).unwrap_or(kind)
            }
            // Another server may be running the cluster's setup.
            _ if episode.activity == Activity::Boot && !kind.class.is_error() => {
                kind = seed.crash(seed.loss).unwrap_or(kind)
            }
            _ => {}
        }
        let side = (kind.class, self.draw.chance(weights::USUAL_SIDE));
        let point = step.point(seed, &episode, server, side, &mut self.draw);
        let is_optional = matches!(episode.activity, Activity::Outage | Activity::Job(_)) && !step.is_local();
        if !is_optional || self.draw.chance(self.interruption_ppm) {
            self.interrupt(&mut episode, kind, &step, &point);
        }
        let early_ppm = if episode.activity == Activity::Restart && seed.has_spare {
            weights::OUTAGE_IN_RECOVERY
        } else {
            self.early_outage_ppm
        };
        if point.trigger.is_some()
            && episode.activity != Activity::Boot
            && self.early_outage_ms.is_none()
            && self.draw.chance(early_ppm)
        {
            self.start_outage_early(&mut episode, &step, &point);
        }
        episode
    }

    fn step(&mut self, activity: &Activity) -> Step {
        let (seed, draw) = (self.seed, &mut self.draw);
        let event = match activity {
            Activity::Outage | Activity::Requests => *draw.pick(&self.events),
            Activity::Boot => None,
            Activity::Job(_) => *weights::JOB_EVENTS.pick(draw),
            _ => *weights::RECOVERY_EVENTS.pick(draw),
        };
        let mut surveyed = || seed.surveyed(activity)?.any_step(draw);
        let unlisted = if matches!(activity, Activity::Outage | Activity::Requests) {
            Event::Reply
        } else {
            Event::AnyCall
        };
        match event.map(Step::Event).or_else(&mut surveyed).unwrap_or(Step::Event(unlisted)) {
            Step::Event(event) if !event.is_possible(seed) => Step::Event(Event::AnyTime),
            Step::Event(Event::AnyCall) if *activity == Activity::CatchUp => Step::NewCall(1),
            step => step,
        }
    }

    fn interrupt(&mut self, episode: &mut Episode, kind: Kind, step: &Step, point: &Point) {
        let (seed, draw) = (self.seed, &mut self.draw);
        let follower = seed.any_follower(draw);
        let targets = match point.trigger {
            None => vec![seed.any_participant(draw)],
            Some(_) if step.is_local() => vec![Target::Actor],
            // The plan cannot know which followers have voted or acknowledged.
            Some(_)
                if kind.name == "crash" && seed.has_followers() && draw.chance(weights::ALL_FOLLOWERS) =>
            {
                seed.peers(Target::Leader)
            }
            Some(_) => vec![*draw.pick(&[Target::Actor, follower])],
        };
        // Work that is expensive to provoke is interrupted at each new step, and gets one step further each time.
        let steps = if matches!(step, Step::NewCall(_)) { weights::NEW_CALLS } else { 1 };
        for (target, later) in
            targets.into_iter().flat_map(|target| (0..steps).map(move |later| (target, later)))
        {
            let mut point = point.clone();
            point.trigger.iter_mut().for_each(|trigger| trigger.nth += later);
            // A disk error lasts long enough for the server to carry on after it, if it does not stop.
            let is_brief = kind.family() != Some(Family::Disk) || episode.activity == Activity::Boot;
            let for_ms =
                if is_brief { seed.brief_ms(draw) } else { seed.duration_ms(weights::DISK_FAULT, draw) };
            episode.strikes.extend(kind.strikes(seed, target, &point, for_ms, draw));
        }
        // Without a spare server, clients can write nothing until the restart is complete. With one, slow restarts would
        // pile up until no server is left.
        if !seed.has_spare || seed.restart_ms() > weights::SLOW_RESTART_MS.max(2 * seed.failover_ms) {
            episode.length_ms += seed.restart_ms();
        }
    }

    /// Starts the next outage at this episode's step, and lengthens it so that it ends at about the usual time.
    fn start_outage_early(&mut self, episode: &mut Episode, step: &Step, point: &Point) {
        let (kind, for_ms) = (*self.draw.pick(&self.outages), self.outage_ms());
        let (server, is_inverted) = match (step, &episode.activity) {
            (_, Activity::Restart) => (self.next_server(), false),
            (Step::Event(Event::Election), _) => (Target::Leader, self.victim().1),
            _ => self.victim(),
        };
        let longer_ms = for_ms + episode.length_ms.saturating_sub(point.from_ms + self.seed.unit_ms);
        for server in self.servers_of(kind, server, is_inverted) {
            episode.strikes.extend(kind.strikes(self.seed, server, point, longer_ms, &mut self.draw));
        }
        self.early_outage_ms = Some(for_ms);
    }

    /// Returns the server that the next outage cuts off, and true if it should hit all the others instead.
    fn victim(&mut self) -> (Target, bool) {
        let seed = self.seed;
        match *self.draw.pick(&self.victims) {
            Victim::Leader if seed.has_followers() => (Target::Leader, false),
            Victim::AllFollowers if seed.has_followers() => (Target::Leader, true),
            Victim::Follower => (seed.any_follower(&mut self.draw), false),
            Victim::Leader | Victim::AllFollowers | Victim::Any => {
                (Target::Server(below(seed.topology.servers, &mut self.draw)), false)
            }
            Victim::Next => (self.next_server(), false),
            Victim::Same => (Target::Server(self.server), false),
        }
    }

    fn next_server(&mut self) -> Target {
        self.server = (self.server + 1) % self.seed.participants();
        Target::Server(self.server)
    }

    fn outage_ms(&mut self) -> u64 {
        self.seed.duration_ms(self.lengths.clone(), &mut self.draw)
    }

    fn calm_ms(&mut self) -> u64 {
        self.draw.range(weights::CALM_MS).min(2 * self.seed.unit_ms)
    }

    /// Returns the time from the start of an outage to the next episode, in milliseconds.
    fn interval_ms(&mut self, for_ms: u64) -> u64 {
        let (seed, draw) = (self.seed, &mut self.draw);
        match *draw.pick(&self.spacings) {
            Spacing::Overlapping => for_ms - seed.duration_ms(weights::CLOSE, draw).min(for_ms / 2),
            Spacing::Adjacent => for_ms,
            Spacing::Close => for_ms + seed.duration_ms(weights::CLOSE, draw),
            Spacing::Apart => for_ms + seed.duration_ms(seed.for_shape(weights::APART), draw),
        }
    }
}

fn is_possible(seed: &Seed<'_>, activity: &Activity) -> bool {
    match activity {
        Activity::Restart => seed.allows("crash") && seed.topology.system.has_machines,
        Activity::Chain => Event::Election.is_possible(seed) && seed.facts.lease_ms.is_none(),
        _ => true,
    }
}

/// Returns the events that a seed's faults wait for.
fn events(seed: &Seed<'_>) -> Vec<Option<Event>> {
    let has_checkpoints = || seed.measurements.survey().is_none_or(super::survey::Survey::has_checkpoints);
    if Event::SyncAfterStall.is_possible(seed)
        && (seed.has(weights::STALL_CRASHES)
            || seed.has(weights::CHECKPOINT_STALL_CRASHES) && has_checkpoints())
    {
        return vec![Some(Event::SyncAfterStall)];
    }
    let mut events = seed
        .choices
        .subset(seed.for_shape(weights::EVENTS), |event| event.is_none_or(|event| event.is_possible(seed)));
    // Storage events always lead to restarts, which would crowd out the elections of too many seeds.
    let main = events[0];
    events.retain(|event| *event == main || event.is_none_or(|event| !Step::Event(event).is_local()));
    events
}

/// Returns the time in which clients write data that the first fault can lose.
pub(super) fn warm_up(seed: &Seed<'_>, start: &Start, draw: &mut Draw) -> Episode {
    let usual_ms = seed.unit_ms.clamp(*weights::WARM_UP_MS.start(), *weights::WARM_UP_MS.end());
    if !seed.chooses_size() {
        // A fixed number of operations may be used up early in the run.
        let parts = if seed.settings.steps_per_client.is_some() { 50 } else { 5 };
        return Episode::new(Activity::Requests, usual_ms.min(seed.topology.horizon_ms / parts));
    }
    let operations =
        if seed.has_contention(start) { weights::CONTENDED_OPERATIONS } else { weights::WARM_UP_OPERATIONS };
    let uptime_ms = if seed.has(weights::UPTIME) { log_uniform(draw, weights::UPTIME_MS) } else { 0 };
    let mut episode =
        Episode::new(Activity::Requests, usual_ms.max(operations * weights::WRITE_MS) + uptime_ms);
    episode.add_operations(operations, 0..0);
    episode
}
