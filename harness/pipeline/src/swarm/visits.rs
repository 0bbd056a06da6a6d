//! Visits every step of every activity with every class of faults, as ALICE does for crash points (Pillai et al., OSDI
//! 2014).
//!
//! A cell of the covering array is an activity and a class, divided further by the way to aim at the steps. The cells take
//! turns by weight and cost, and each turn of a cell continues with the steps that its last one has left.

use squall_engine::facts::FileOperation;
use squall_engine::nemesis::{DiskLoss, Family, Target};
use squall_workloads::Decide;
use squall_workloads::decide::Draw;

use super::activities::{self, Restarted};
use super::faults::{Class, Kind, lost_reply};
use super::outline::{Activity, Episode, Point, Start};
use super::schedule::{Claim, nth_turn};
use super::seed::Seed;
use super::steps::{Event, Step};
use super::survey::Surveyed;
use super::weights::{self, DOWN_MS, ERROR_MS, LEAD_MS, OPERATIONS_PER_PART};

/// The steps of an activity that one run visits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aim {
    /// Several crash points. A crash at each takes the server a step further, and interrupts the recovery from the last.
    Calls,
    /// The crash points that discard data. A server that crashes earlier may not resume its work.
    Discards,
    /// A single crash point, which no earlier fault can make the server skip.
    OneCall,
    NewCalls,
    /// The writes that cross a page.
    Tears,
    /// The moment after the work, when the writes that it held up have been acknowledged.
    End,
    /// The log lines, messages and events of a protocol.
    Protocol,
}

const AIMS: [Aim; 7] =
    [Aim::Calls, Aim::Discards, Aim::OneCall, Aim::NewCalls, Aim::Tears, Aim::End, Aim::Protocol];

/// An activity of a cluster of a certain age.
#[derive(Clone)]
pub(super) struct Subject<'a> {
    pub(super) start: Start,
    pub(super) surveyed: &'a Surveyed,
    /// The factor for the weight of the activity.
    pub(super) weight: u64,
}

/// One turn of a cell.
pub(super) struct Visit<'a> {
    seed: &'a Seed<'a>,
    pub(super) subject: Subject<'a>,
    pub(super) aim: Aim,
    pub(super) class: Class,
    /// True if no service restarts in the whole run, so that whatever its pauses have leaked is still missing at the end.
    pub(super) keeps_processes: bool,
    steps: Vec<Step>,
    /// The number of times that the cell has been through all its steps.
    pass: u64,
    draw: Draw,
}

/// The steps of an activity that one way of aiming reaches with one class of faults.
struct Cell<'a> {
    subject: Subject<'a>,
    aim: Aim,
    class: Class,
    steps: Vec<Step>,
}

impl Cell<'_> {
    /// Returns the number of runs that this many of the steps take.
    fn runs_for(&self, steps: usize) -> u64 {
        steps.div_ceil(steps_per_run(self.subject.surveyed, self.aim, self.class)) as u64
    }

    fn share(&self, seed: &Seed<'_>) -> u64 {
        let activity = &self.subject.surveyed.activity;
        let of_class = if (self.aim, activity) == (Aim::Protocol, &Activity::Requests) {
            weights::AT_HOPS.weight(&self.class)
        } else {
            weights::VISITS.weight(&(self.aim, self.class))
        };
        let kinds = self.steps.iter().filter(|step| step.repeats() == 0).count();
        let turns = self.runs_for(kinds).min(weights::TURNS_MAX);
        self.subject.weight * weights::of_visited(activity, seed.shape) * of_class * turns
    }

    /// Returns a turn of the cell. Its `index` among all cells selects the order of the steps.
    fn visit<'s>(&'s self, seed: &'s Seed<'s>, index: usize, turn: u64) -> Visit<'s> {
        let (aim, class, mut steps) = (self.aim, self.class, self.steps.clone());
        let turns = self.runs_for(steps.len());
        let pass = turn / turns;
        if aim != Aim::NewCalls {
            Decide::new(pass).at("visits.order", &[index as u64]).shuffle(&mut steps);
            // Each kind of call is visited once before any is repeated.
            steps.sort_by_key(Step::repeats);
        }
        let mut runs = steps.chunks(steps_per_run(self.subject.surveyed, aim, class));
        let steps = runs.nth(usize::try_from(turn % turns).expect("an index")).expect("a run").to_vec();
        let draw = seed.choices.draw("visits");
        Visit { seed, subject: self.subject.clone(), aim, class, keeps_processes: false, steps, pass, draw }
    }
}

/// The cells of some subjects that have steps, and the claim of each on the time.
pub(super) struct Cells<'a> {
    cells: Vec<Cell<'a>>,
    claims: Vec<Claim>,
}

impl<'a> Cells<'a> {
    /// `price` estimates the cost of a visit. It ignores the age of the store, or it would favor the youngest stage.
    pub(super) fn new(seed: &Seed<'_>, subjects: Vec<Subject<'a>>, price: &dyn Fn(Visit<'_>) -> u64) -> Self {
        // A job that the user has named occurs in every seed.
        let needs_job = !seed.jobs(false).is_empty();
        let is_wanted =
            |activity| seed.can_provoke(activity) && (!needs_job || matches!(activity, Activity::Job(_)));
        let (classes, mut cells) = (seed.classes(), Vec::new());
        for subject in subjects.iter().filter(|subject| is_wanted(&subject.surveyed.activity)) {
            for (aim, &class) in
                AIMS.into_iter().flat_map(|aim| classes.iter().map(move |class| (aim, class)))
            {
                let steps = steps(seed, subject.surveyed, aim, class);
                if !steps.is_empty() {
                    cells.push(Cell { subject: subject.clone(), aim, class, steps });
                }
            }
        }
        let claim = |(index, cell): (usize, &Cell<'_>)| Claim {
            share: cell.share(seed),
            cost: price(cell.visit(seed, index, 0)),
            setup: 0,
        };
        Self { claims: cells.iter().enumerate().map(claim).collect(), cells }
    }

    /// Returns the nth visit, or `None` if no subject has a step.
    pub(super) fn nth_visit<'s>(&'s self, seed: &'s Seed<'s>, nth: u64) -> Option<Visit<'s>> {
        let (index, turn) = nth_turn(&self.claims, nth)?;
        Some(self.cells[index].visit(seed, index, turn))
    }
}

impl<'a> Visit<'a> {
    /// Returns a visit of an application's requests, which must have been surveyed.
    pub(super) fn along_requests(seed: &'a Seed<'a>, class: Class) -> Self {
        let surveyed = seed.surveyed(&Activity::Requests).expect("the requests were surveyed");
        let mut hops = surveyed.protocol_steps();
        // Each service gets a fault before any gets a second one.
        hops.sort_by_key(|step| if let Step::Hop { nth, .. } = step { *nth } else { 0 });
        if class == Class::Reset {
            // A reset costs no recovery, and matters only if it meets a request that writes.
            hops = hops.iter().cycle().take(weights::STEPS_PER_RUN).cloned().collect();
        }
        // Without unique arguments, the path of a request is unknown.
        hops.resize(
            hops.len().clamp(weights::HOPS_MAX as usize, weights::STEPS_PER_RUN),
            Step::Event(Event::AnyTime),
        );
        let subject = Subject { start: Start::Fresh, surveyed, weight: 1 };
        Self {
            seed,
            subject,
            aim: Aim::Protocol,
            class,
            keeps_processes: class == Class::Hang,
            steps: hops,
            pass: 0,
            draw: seed.choices.draw("visits.first"),
        }
    }

    pub(super) fn episodes(&mut self) -> Vec<Episode> {
        let (seed, surveyed) = (self.seed, self.subject.surveyed);
        let mut episodes = Vec::new();
        let is_lagging = matches!(self.subject.start, Start::Aged(_)) && seed.lagging_server().is_some();
        let returns_last = surveyed.activity == Activity::Compaction;
        if is_lagging && !returns_last && surveyed.activity != Activity::CatchUp {
            episodes.push(activities::return_from_aging(seed, Restarted::Lagging, &mut self.draw));
        }
        let (servers, steps) = (self.servers(), self.steps.clone());
        let per_episode = if resumes(surveyed, self.aim, self.class) { steps.len() } else { 1 };
        // After an error, further writes can lose data, and so can a retry of the task. Each may also repair it.
        let is_task = matches!(&surveyed.activity, Activity::Job(job) if job.action().is_none());
        let retries: &[bool] = if is_task && self.class.is_error() { &[false, true] } else { &[false] };
        let attempts = steps
            .chunks(per_episode)
            .flat_map(|steps| retries.iter().map(move |is_retried| (steps, *is_retried)));
        for (nth, (steps, is_retried)) in (0..).zip(attempts) {
            let Some(mut episode) = self.provoke(&servers, nth) else { break };
            if self.aim == Aim::Protocol {
                self.disturb_protocol(&mut episode, &steps[0]);
            } else {
                self.disturb_storage(&mut episode, &servers, steps, is_retried);
            }
            episodes.push(episode);
        }
        if is_lagging && returns_last {
            episodes.push(activities::return_from_aging(seed, Restarted::Lagging, &mut self.draw));
        }
        let mut last = Episode::new(
            Activity::Requests,
            if self.aim == Aim::Protocol { seed.unit_ms } else { 3 * LEAD_MS },
        );
        last.add_operations(OPERATIONS_PER_PART, 0..LEAD_MS);
        episodes.push(last);
        // A corrupt replica shows only once it serves clients.
        if seed.has_spare
            && self.aim != Aim::Protocol
            && let Some(crash) = seed.crash(self.final_loss())
        {
            let mut change =
                activities::outage(seed, crash, &[Target::Leader], 2 * seed.unit_ms, &mut self.draw);
            change.add_operations(OPERATIONS_PER_PART, seed.unit_ms..2 * seed.unit_ms);
            episodes.push(change);
        }
        episodes
    }

    /// Returns the data that the crashes after the visit lose.
    pub(super) fn final_loss(&self) -> DiskLoss {
        // In a new store, kills alone let a server that never calls fsync show its other bugs.
        let is_new = !matches!(self.subject.start, Start::Aged(_));
        if self.class == Class::Kill && is_new { DiskLoss::Nothing } else { DiskLoss::Unsynced }
    }

    /// Returns the servers that perform the activity. Damage to one replica can go unnoticed, so some runs take all.
    fn servers(&mut self) -> Vec<Target> {
        let seed = self.seed;
        let count = match self.subject.surveyed.activity {
            Activity::Boot => return vec![seed.boot_target()],
            Activity::CatchUp => return seed.lagging_server().map(Target::Server).into_iter().collect(),
            Activity::Compaction => seed.lagging_server().unwrap_or(seed.servers()),
            _ => seed.servers(),
        };
        let mut all: Vec<_> = (0..count).map(Target::Server).collect();
        // A server may come to rely on pages that never reached its disk, which a majority must not.
        let may_take_all = self.class.is_crash() || self.class == Class::DiskError;
        if !(may_take_all && seed.allows("crash-all") && self.draw.chance(weights::ALL_SERVERS)) {
            all = vec![*self.draw.pick(&all)];
        }
        all
    }

    /// Returns the nth episode of the activity, or `None` if a run cannot have that many.
    fn provoke(&mut self, servers: &[Target], nth: u32) -> Option<Episode> {
        let (seed, surveyed, draw) = (self.seed, self.subject.surveyed, &mut self.draw);
        Some(match &surveyed.activity {
            Activity::Restart => {
                // A slow fsync and a torn write give the recovery something to repair.
                let is_torn = draw.chance(weights::TORN_RESTART);
                let tear = seed.kinds.iter().find(|kind| is_torn && kind.name == "torn-write");
                let (crash, down_ms) = match tear {
                    Some(tear) => (*tear, 2 * LEAD_MS),
                    None => (
                        seed.crash(if self.class == Class::Kill {
                            DiskLoss::Nothing
                        } else {
                            DiskLoss::Unsynced
                        })?,
                        DOWN_MS,
                    ),
                };
                let mut episode = activities::restart(seed, crash, servers, down_ms, draw);
                episode.add_operations(OPERATIONS_PER_PART, 0..LEAD_MS + down_ms / 2);
                episode
            }
            Activity::Job(job) => {
                let own = [activities::server_of_job(seed, job, nth, draw)?];
                let mut episode =
                    activities::job(seed, job, if job.action().is_some() { &own } else { servers }, draw);
                episode.add_operations(OPERATIONS_PER_PART, 0..LEAD_MS / 2);
                episode
            }
            Activity::Outage => activities::outage(
                seed,
                seed.lasting_kind(draw),
                &[Target::Leader],
                seed.duration_ms(weights::VISITED_OUTAGE, draw),
                draw,
            ),
            Activity::CatchUp => {
                // The crash points were surveyed after a restart of all servers.
                let restarted =
                    if self.aim == Aim::Protocol { *weights::RESTARTED.pick(draw) } else { Restarted::All };
                activities::return_from_aging(seed, restarted, draw)
            }
            other => Episode::new(other.clone(), LEAD_MS),
        })
    }

    /// Returns the class's most common fault at first, and any of its faults once every step has had that one.
    fn kind(&mut self) -> Kind {
        // The failures of an fsync differ too much for one to stand for all.
        let kind = if self.pass == 0 && self.class != Class::SyncError {
            self.seed.usual_kind(self.class)
        } else {
            self.seed.any_kind(self.class, &mut self.draw)
        };
        kind.expect("cells have only the selected classes")
    }

    /// Hits a step of a protocol with a fault that outlasts the other servers' patience.
    fn disturb_protocol(&mut self, episode: &mut Episode, step: &Step) {
        let (seed, kind) = (self.seed, self.kind());
        let draw = &mut self.draw;
        let mut point = step.point(seed, episode, None, (kind.class, self.pass.is_multiple_of(2)), draw);
        let server = match step {
            Step::Hop { server, .. } => Target::Server(*server),
            _ if point.trigger.is_some() && draw.chance(weights::ACTOR) => Target::Actor,
            _ => *draw.clone().pick(&[Target::Leader, seed.any_follower(draw)]),
        };
        let for_ms = match kind.class {
            Class::Hang | Class::Partition if seed.facts.is_application => draw.range(weights::LONG_MS),
            Class::Reset | Class::Shutdown => seed.brief_ms(draw),
            _ if kind.class.is_crash() && draw.chance(weights::BRIEF_CRASH) => seed.brief_ms(draw),
            _ => seed.duration_ms(weights::VISITED_OUTAGE, draw),
        };
        if episode.activity == Activity::Requests {
            // The first requests set up connections, and find the store empty.
            point.from_ms += seed.unit_ms;
        }
        episode.length_ms = episode.length_ms.max(point.from_ms + seed.unit_ms + for_ms)
            + seed.duration_ms(seed.for_shape(weights::APART), draw);
        episode.strikes = match (step, kind.class) {
            (Step::Hop { .. }, Class::Reset) => vec![point.strike(lost_reply(seed, server), for_ms)],
            _ => kind.strikes(seed, server, &point, for_ms, draw),
        };
        if !self.keeps_processes && for_ms >= seed.unit_ms && draw.chance(seed.for_shape(weights::OVERLAP)) {
            let lasting = point.strike(episode.strikes[0].fault.clone(), for_ms);
            episode.strikes.extend(activities::overlap(seed, &lasting, server, draw));
        }
    }

    /// Returns the steps that no survey has seen: the repair of a torn write, and the cleanup after the visit's crashes.
    fn repairs(&self) -> Vec<Step> {
        let has_repairs = match self.aim {
            Aim::Calls => resumes(self.subject.surveyed, self.aim, self.class),
            Aim::Tears => self.class.is_crash() && !self.pass.is_multiple_of(2),
            _ => false,
        };
        (1..=if has_repairs { weights::REPAIRS } else { 0 }).map(Step::NewCall).collect()
    }

    fn duration_at_call_ms(&self, kind: Kind) -> u64 {
        match (kind.class.is_crash(), kind.family()) {
            // These faults cut the power half-way.
            (true, Some(Family::Disk)) => 1,
            (true, _) => DOWN_MS,
            (false, _) => ERROR_MS.max(2 * self.seed.failover_ms),
        }
    }

    /// Hits steps of the storage, and waits until the activity is complete.
    fn disturb_storage(
        &mut self,
        episode: &mut Episode,
        servers: &[Target],
        steps: &[Step],
        is_retried: bool,
    ) {
        let (seed, kind) = (self.seed, self.kind());
        let is_action = matches!(&episode.activity, Activity::Job(job) if job.action().is_some());
        let watched: Vec<_> =
            if is_action { vec![None] } else { servers.iter().copied().map(Some).collect() };
        if is_retried {
            // Clients finish first and then stay silent, because a write could make the server store the lost pages again.
            episode.causes.iter_mut().for_each(|cause| cause.point.from_ms += weights::SETTLE_MS);
            episode.steps_from_ms += weights::SETTLE_MS;
        }
        let work_ms = self.subject.surveyed.duration_ms + DOWN_MS + LEAD_MS / 2;
        let (from_ms, attempts) = (episode.steps_from_ms, 1 + steps.len() as u64);
        let done_ms = from_ms + work_ms * attempts;
        let (for_ms, repairs) = (self.duration_at_call_ms(kind), self.repairs());
        for (server, step) in
            watched.iter().flat_map(|server| steps.iter().chain(&repairs).map(move |step| (*server, step)))
        {
            let (point, target) = if self.aim == Aim::End {
                (Point::at(done_ms + LEAD_MS), server.unwrap_or(Target::Leader))
            } else {
                (
                    step.point(
                        seed,
                        episode,
                        server,
                        (kind.class, self.pass.is_multiple_of(2)),
                        &mut self.draw,
                    ),
                    Target::Actor,
                )
            };
            episode.strikes.extend(kind.strikes(seed, target, &point, for_ms, &mut self.draw));
            // A server that restarts without a reboot sees what the error has left in the page cache.
            if kind.class.is_error()
                && !is_retried
                && watched.len() == 1
                && self.draw.chance(weights::KILL_AFTER_ERROR)
                && let Some(kill) = seed.crash(DiskLoss::Nothing)
            {
                episode.strikes.extend(kill.strikes(
                    seed,
                    target,
                    &point.plus(for_ms - 1),
                    1,
                    &mut self.draw,
                ));
            }
        }
        let mut end_ms =
            episode.length_ms.max(done_ms + if kind.class.is_crash() { LEAD_MS } else { for_ms });
        if is_retried {
            let retries: Vec<_> = episode
                .causes
                .iter()
                .map(|cause| Point::at(from_ms + 2 * work_ms).strike(cause.fault.clone(), 1))
                .collect();
            episode.causes.extend(retries);
        } else if episode.activity == Activity::Boot {
            end_ms += seed.measurements.survey().map_or(0, |survey| survey.boot_ms);
        } else if self.aim == Aim::Tears {
            episode.add_burst(weights::WRITES_PER_PAGE, 0..weights::WRITES_PER_PAGE * weights::WRITE_MS);
            end_ms += weights::WRITES_PER_PAGE * weights::WRITE_MS;
        } else {
            // Writes overlap the activity, and go on after it has failed.
            let until_ms = done_ms + if kind.class.is_crash() { 0 } else { for_ms / 2 };
            episode.add_operations(OPERATIONS_PER_PART, from_ms..until_ms);
        }
        episode.length_ms = end_ms + seed.restart_ms();
    }
}

/// Returns true if the activity starts again by itself after each fault, so that one episode can have several.
fn resumes(surveyed: &Surveyed, aim: Aim, class: Class) -> bool {
    class.is_crash()
        && aim != Aim::Protocol
        && (surveyed.activity == Activity::Restart || !is_repeatable(surveyed))
}

fn is_repeatable(surveyed: &Surveyed) -> bool {
    use squall_engine::nemesis::ServerFault::{Rejoin, Upgrade};
    !matches!(
        surveyed.activity,
        Activity::Boot
            | Activity::Compaction
            | Activity::CatchUp
            | Activity::Job(Rejoin { .. } | Upgrade { .. })
    )
}

fn steps_per_run(surveyed: &Surveyed, aim: Aim, class: Class) -> usize {
    match aim {
        Aim::NewCalls => usize::MAX,
        Aim::OneCall | Aim::End => 1,
        Aim::Calls if class.is_crash() => weights::CRASHES_PER_RUN,
        _ if is_repeatable(surveyed) || resumes(surveyed, aim, class) => weights::STEPS_PER_RUN,
        _ => 1,
    }
}

/// Returns the steps of a cell, which are none if its fault cannot hit them.
fn steps(seed: &Seed<'_>, surveyed: &Surveyed, aim: Aim, class: Class) -> Vec<Step> {
    let activity = &surveyed.activity;
    let calls = || {
        let is_background = matches!(activity, Activity::Compaction | Activity::Job(_));
        let routine = if is_background { seed.surveyed(&Activity::Requests) } else { None };
        let mut all = if class == Class::SyncError { surveyed.syncs() } else { surveyed.calls() };
        // A crash at a call that every request makes would keep background work from starting.
        let routine_max = u32::from(class == Class::SyncError);
        all.retain(|step| {
            !matches!(step, Step::Call { act: FileOperation::Sync, nth, .. } if *nth > routine_max)
                || routine.is_none_or(|routine| !routine.has_kind_of(step))
        });
        all
    };
    let is_local = class.is_crash() || class.is_error();
    let mut steps = match (aim, activity) {
        // Another server may be running the cluster's setup.
        (_, Activity::Boot) if !is_local => Vec::new(),
        (Aim::Calls, _) => calls(),
        (Aim::OneCall, _) if steps_per_run(surveyed, Aim::Calls, class) > 1 => calls(),
        (Aim::Discards, _) if class.is_crash() && *activity != Activity::Boot => {
            let mut all = calls();
            all.retain(|step| matches!(step, Step::Call { act, .. } if !matches!(act, FileOperation::Create | FileOperation::Sync)));
            all
        }
        (Aim::NewCalls, _) if resumes(surveyed, aim, class) && !surveyed.calls().is_empty() => {
            (1..=weights::NEW_CALLS).map(Step::NewCall).collect()
        }
        (Aim::Tears, Activity::Requests) if is_local && seed.uses_disk() => {
            vec![Step::Event(Event::PageCrossed); weights::STEPS_PER_RUN]
        }
        (Aim::End, Activity::Compaction | Activity::CatchUp | Activity::Job(_)) if class.is_crash() => {
            vec![Step::Event(Event::AnyTime)]
        }
        (Aim::Protocol, _) if seed.topology.servers == 1 => Vec::new(),
        (Aim::Protocol, Activity::Requests) if !seed.facts.is_application => Vec::new(),
        (Aim::Protocol, _) => surveyed.protocol_steps(),
        _ => Vec::new(),
    };
    steps.retain(|step| !matches!(step, Step::Event(event) if *event != Event::PageCrossed && !event.is_possible(seed)));
    steps
}
