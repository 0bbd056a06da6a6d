//! Visits every pair of a crash point and a fault in a fixed order, as ALICE does (Pillai et al., OSDI 2014).
//!
//! Some runs visit one pair each. The runs between them crash a server at several points of one activity, so that it
//! gets a step further after each restart. That covers most points early, and also interrupts the recovery from each.

use squall_engine::facts::FileOperation;
use squall_engine::nemesis::{
    AFTER_CRASH_POINT, AFTER_NEW_CRASH_POINT, DiskLoss, FaultSpec, ProcessFaultSpec, ServerFault, Target,
    TriggerEvent, TriggerSpec,
};
use squall_engine::trial::RunSpec;
use squall_engine::trial::limits::WAIT_MS_MAX;
use squall_workloads::Decide;
use squall_workloads::decide::Draw;

use super::aging::AgedStore;
use super::schedule::nth_in_cycle;
use super::seed::{Seed, below};
use super::short_run::{DOWN_MS, LEAD_MS, Load, Scripts, ShortRun, lagging_server};
use super::survey::{Occasion, Point, Survey};

/// The maximum number of listed crash points that one run visits, and of new kinds of them.
const POINTS_MAX: usize = 8;
const NEW_KINDS_MAX: u32 = 20;
/// How long a server may live on after a disk error, in milliseconds.
const ERROR_MS: u64 = 1_200;
/// The time in which even slow clients complete their operations, in milliseconds.
const SETTLE_MS: u64 = 1_000;
/// The share of tasks that are retried after a disk error. A retry can repair the damage, or complete it.
const RETRY_PPM: u32 = 500_000;

/// The place of a fault.
#[derive(Clone, Copy)]
enum Place<'a> {
    Listed(Point<'a>),
    /// After the nth call of a kind that the server has not made before.
    NewKind(u32),
}

/// A fault at a crash point.
#[derive(Clone, Copy)]
struct PointFault {
    is_after: bool,
    /// True if the disk fails first, and the crash comes later.
    has_error: bool,
    loss: DiskLoss,
}

const CRASHES: [PointFault; 4] = [
    PointFault { is_after: true, has_error: false, loss: DiskLoss::Unsynced },
    PointFault { is_after: true, has_error: false, loss: DiskLoss::Nothing },
    PointFault { is_after: false, has_error: false, loss: DiskLoss::Torn },
    PointFault { is_after: false, has_error: false, loss: DiskLoss::Nothing },
];
/// The errors come first, because few runs with several points have them.
const FAULTS: [PointFault; 7] = [
    PointFault { is_after: false, has_error: true, loss: DiskLoss::Unsynced },
    PointFault { is_after: false, has_error: true, loss: DiskLoss::Nothing },
    CRASHES[0],
    CRASHES[1],
    PointFault { is_after: true, has_error: true, loss: DiskLoss::Nothing },
    CRASHES[2],
    CRASHES[3],
];

/// An activity that a plan can repeat also gets several errors in one run.
const REPEATED_PASSES: [(Selection, PointFault); 7] = [
    (Selection::Any, CRASHES[0]),
    (Selection::Any, FAULTS[0]),
    (Selection::Any, CRASHES[1]),
    (Selection::Syncs, FAULTS[0]),
    (Selection::Any, CRASHES[2]),
    (Selection::Syncs, FAULTS[0]),
    (Selection::Any, CRASHES[3]),
];

/// The points of an activity that one run visits.
#[derive(Clone, Copy)]
enum Selection {
    Any,
    /// The fsyncs, whose errors a server cannot repair by trying again.
    Syncs,
    /// Those that discard data. A server that crashes earlier may not resume its compaction.
    Discarding,
    /// The first of each kind, including those that only the recovery from such a crash has, and no survey has seen.
    NewKinds,
    /// None, so that the first fault follows the work and the acknowledgement of the writes that it held up.
    End,
}

const BOOT_PASSES: [(Selection, PointFault); 5] = [
    (Selection::Any, CRASHES[0]),
    (Selection::Any, CRASHES[1]),
    (Selection::NewKinds, CRASHES[1]),
    (Selection::Any, CRASHES[2]),
    (Selection::Any, CRASHES[3]),
];

/// The passes through work that an aged store does only once. A kill comes first, because a power loss can undo a removal.
const AGED_PASSES: [(Selection, PointFault); 9] = [
    (Selection::Discarding, CRASHES[1]),
    (Selection::End, CRASHES[0]),
    (Selection::NewKinds, CRASHES[1]),
    (Selection::Any, CRASHES[0]),
    (Selection::Discarding, CRASHES[0]),
    (Selection::Any, CRASHES[2]),
    (Selection::Any, CRASHES[1]),
    (Selection::End, CRASHES[2]),
    (Selection::Any, CRASHES[3]),
];

/// An activity of a store of a certain age.
#[derive(Clone, Copy)]
pub(super) struct Work<'a> {
    load: Option<&'a Load>,
    survey: &'a Survey,
    occasion: &'a Occasion,
}

impl<'a> Work<'a> {
    pub(super) fn of_new_store(survey: &'a Survey) -> Vec<Self> {
        survey.occasions().map(|occasion| Self { load: None, survey, occasion }).collect()
    }

    pub(super) fn of_aged_store(store: &'a AgedStore) -> Vec<Self> {
        let mut all = Vec::new();
        for stage in &store.stages {
            all.extend(stage.occasions.iter().map(|occasion| Self {
                load: Some(&stage.load),
                survey: &stage.survey,
                occasion,
            }));
        }
        all.sort_by_key(|work| !work.needs_age());
        all
    }

    /// Returns the points and the fault of the nth run that visits several points of this activity.
    fn pass(&self, nth: u64, draw: &mut Draw) -> (Vec<Place<'a>>, PointFault) {
        let (selection, fault) = match self.occasion {
            Occasion::Boot => *nth_in_cycle(&BOOT_PASSES, nth).0,
            Occasion::Restart | Occasion::Task(_) => *nth_in_cycle(&REPEATED_PASSES, nth).0,
            Occasion::Load | Occasion::CatchUp => *nth_in_cycle(&AGED_PASSES, nth).0,
        };
        let mut points = self.survey.points(self.occasion);
        let discards = |point: &Point<'_>| self.discards_at(point);
        match selection {
            Selection::Syncs if self.survey.syncs(self.occasion) > 0 => {
                points = self.survey.sync_points(self.occasion)
            }
            Selection::Discarding if points.iter().any(discards) => points.retain(discards),
            Selection::NewKinds => return ((1..=NEW_KINDS_MAX).map(Place::NewKind).collect(), fault),
            Selection::End => points.clear(),
            Selection::Any | Selection::Syncs | Selection::Discarding => {}
        }
        draw.shuffle(&mut points);
        // A crash can make the server skip the later points, so some runs leave out most of the earlier ones.
        points.truncate(if nth >= CRASHES.len() as u64 && draw.chance(300_000) { 3 } else { POINTS_MAX });
        (points.into_iter().map(Place::Listed).collect(), fault)
    }

    fn discards_at(&self, point: &Point<'_>) -> bool {
        let removes = matches!(point.act, FileOperation::Remove | FileOperation::Resize);
        if *self.occasion != Occasion::CatchUp {
            return removes;
        }
        // A received snapshot replaces the server's files. The calls before it belong to an ordinary restart.
        let restart = self.survey.points(&Occasion::Restart);
        (removes || matches!(point.act, FileOperation::Rename { .. }))
            && !restart.iter().any(|other| (other.kind, other.nth) == (point.kind, point.nth))
    }

    /// Returns false if a new store has this activity too.
    fn needs_age(&self) -> bool {
        matches!(self.occasion, Occasion::CatchUp | Occasion::Load)
    }

    fn is_allowed(&self, seed: &Seed<'_>) -> bool {
        match self.occasion {
            Occasion::Boot => !seed.facts.boot_targets.is_empty(),
            Occasion::Task(task) => {
                !seed.settings.nemesis.excludes(&FaultSpec::Server(ServerFault::Maintain {
                    target: Target::Leader,
                    task: task.clone(),
                }))
            }
            Occasion::Restart | Occasion::Load | Occasion::CatchUp => true,
        }
    }

    /// Returns the servers that get the fault. Damage to one replica can go unnoticed, so some runs take all.
    fn servers(&self, seed: &Seed<'_>, draw: &mut Draw) -> Vec<Target> {
        let (lagging, boot) = (lagging_server(seed), &seed.facts.boot_targets);
        let count = match self.occasion {
            Occasion::Boot => return vec![Target::Server(boot.start + below(boot.end - boot.start, draw))],
            Occasion::CatchUp => return lagging.map(Target::Server).into_iter().collect(),
            Occasion::Load => lagging.unwrap_or(seed.servers()),
            Occasion::Restart | Occasion::Task(_) => seed.servers(),
        };
        if seed.allows("crash-all") && draw.chance(500_000) {
            (0..count).map(Target::Server).collect()
        } else {
            vec![Target::Server(below(count, draw))]
        }
    }
}

/// Returns the nth plan that visits the crash points of these activities, or `None` if there is no activity.
pub(super) fn plan(
    seed: Seed<'_>,
    mut works: Vec<Work<'_>>,
    nth: u64,
    scripts: &dyn Scripts,
) -> Option<RunSpec> {
    works.retain(|work| work.is_allowed(&seed));
    works.first()?;
    let mut pairs: Vec<_> = works
        .iter()
        .flat_map(|work| work.survey.points(work.occasion).into_iter().map(move |point| (work, point)))
        .collect();
    Decide::new(0).at("crash-points.order", &[]).shuffle(&mut pairs);
    // Work that happens only once gets its disk errors from these runs alone, so its fsyncs come first.
    pairs.sort_by_key(|(work, point)| {
        !(work.needs_age() && point.nth == 1 && *point.act == FileOperation::Sync)
    });
    let mut draw = seed.choices.draw("crash-points");
    // An aged run costs too much to spend every other one on a single pair.
    let period = if works[0].load.is_some() { 3 } else { 2 };
    let singles = nth / period;
    let (work, points, fault) = if nth % period == period - 1 && !pairs.is_empty() {
        let (&(work, point), passes) = nth_in_cycle(&pairs, singles);
        (work, vec![Place::Listed(point)], *nth_in_cycle(&FAULTS, passes).0)
    } else {
        let (work, passes) = nth_in_cycle(&works, nth - singles);
        let (points, fault) = work.pass(passes, &mut draw);
        (work, points, fault)
    };
    let fault = PointFault { loss: seed.settings.nemesis.limit_loss(fault.loss), ..fault };
    let mut plan =
        visit(ShortRun::new(seed, work.load.cloned()), work, &points, fault, &mut draw).into_plan(scripts);
    if *work.occasion == Occasion::Boot {
        let config = &mut plan.config;
        (config.rules.from_boot, config.rules.durable_boot) = (true, false);
        // A cluster that must bootstrap again gets the longest timeout.
        config.recovery_ms = config.recovery_ms.max(WAIT_MS_MAX);
        // There is no data to lose yet, and the recovery shows whether the cluster can still form.
        plan.minima.iter_mut().for_each(|minima| minima.ok = 0);
    }
    Some(plan)
}

fn visit<'a>(
    mut run: ShortRun<'a>,
    work: &Work<'_>,
    points: &[Place<'_>],
    fault: PointFault,
    draw: &mut Draw,
) -> ShortRun<'a> {
    let (occasion, mut servers) = (work.occasion, work.servers(&run.seed, draw));
    if fault.has_error && fault.loss == DiskLoss::Nothing {
        // The restarted server may rely on pages that never reached its disk, which a majority must not.
        servers.truncate(1);
    }
    match occasion {
        Occasion::Boot | Occasion::Load => {}
        Occasion::CatchUp => run.restart_peers(),
        Occasion::Restart | Occasion::Task(_) => run.catch_up(),
    }
    // A task does not start again after a crash, and errors must not overlap.
    if points.len() > 1 && (fault.has_error || matches!(occasion, Occasion::Task(_))) {
        for point in points {
            interrupt(&mut run, work, &servers, &[*point], fault, draw);
        }
    } else {
        interrupt(&mut run, work, &servers, points, fault, draw);
    }
    if *occasion == Occasion::Boot {
        run.now_ms += work.survey.boot_ms;
    }
    if matches!(occasion, Occasion::Task(_)) && draw.chance(500_000) {
        interrupt(&mut run, work, &servers, &[], CRASHES[0], draw);
    }
    // A kill leaves unsynced data in the page cache, and the restarted server must not rely on it.
    let is_kill = fault.loss == DiskLoss::Nothing && !fault.has_error;
    run.add_ending(if is_kill && work.load.is_some() {
        run.seed.settings.nemesis.limit_loss(DiskLoss::Unsynced)
    } else {
        fault.loss
    });
    run
}

/// Starts the activity with a fault at each of the points, and waits until it is complete.
fn interrupt(
    run: &mut ShortRun<'_>,
    work: &Work<'_>,
    servers: &[Target],
    points: &[Place<'_>],
    fault: PointFault,
    draw: &mut Draw,
) {
    let occasion = work.occasion;
    // Without recent writes, a checkpoint or a recovery has nothing to do.
    if matches!(occasion, Occasion::Restart | Occasion::Task(_)) {
        run.observe(&(run.now_ms..run.now_ms + LEAD_MS / 2));
        run.now_ms += LEAD_MS;
    }
    let is_retried = fault.has_error && matches!(occasion, Occasion::Task(_)) && draw.chance(RETRY_PPM);
    if is_retried {
        // Clients finish first and then stay silent, because a write could make the server store the lost pages again.
        run.now_ms += SETTLE_MS;
    }
    let from_ms = run.now_ms;
    let first_loss = run.seed.settings.nemesis.limit_loss(*draw.pick(&[fault.loss, DiskLoss::Torn]));
    run.start(occasion, servers, first_loss);
    for &server in servers {
        for point in points {
            add_fault(run, server, *point, fault, draw);
        }
        // The survey has seen neither the repair of a torn write nor the recovery from these crashes, which typically
        // cut a file short or remove what was left over.
        if (points.len() > 1 || *occasion == Occasion::Restart) && !fault.has_error {
            let repairs = [("^resize ", &FileOperation::Resize), ("^remove ", &FileOperation::Remove)];
            for (kind, act) in repairs
                .into_iter()
                .filter(|(_, act)| work.survey.points(occasion).iter().all(|point| point.act != *act))
            {
                add_fault(
                    run,
                    server,
                    Place::Listed(Point { kind, nth: 1 + below(2, draw), act }),
                    fault,
                    draw,
                );
            }
        }
    }
    let attempt_ms = work.survey.duration_ms(occasion) + DOWN_MS + LEAD_MS / 2;
    run.now_ms += attempt_ms * (1 + points.len() as u64);
    if is_retried {
        run.start(occasion, servers, DiskLoss::Nothing);
    } else if *occasion != Occasion::Boot {
        // Writes overlap the activity, and go on after it has failed.
        run.observe(&(from_ms..run.now_ms + if fault.has_error { ERROR_MS / 2 } else { 0 }));
    }
    if fault.has_error {
        run.now_ms += ERROR_MS;
    }
    run.now_ms += run.restart_ms();
}

fn add_fault(run: &mut ShortRun<'_>, server: Target, place: Place<'_>, fault: PointFault, draw: &mut Draw) {
    let crash = ProcessFaultSpec::Crash { target: Target::Actor, loss: fault.loss };
    let point = match place {
        Place::Listed(point) => point,
        Place::NewKind(nth) => {
            let trigger = TriggerSpec { of: Some(server), nth, ..TriggerSpec::first(AFTER_NEW_CRASH_POINT) };
            return run.seed.add(run.now_ms, DOWN_MS, Some(trigger), crash);
        }
    };
    // For a new file, the usual error hits its writes, and the rarer one its creation.
    let is_swapped = fault.has_error && *point.act == FileOperation::Create;
    let event = TriggerEvent::Call { call: point.kind.into(), after: fault.is_after != is_swapped };
    let trigger =
        TriggerSpec { event, of: Some(server), nth: point.nth, ..TriggerSpec::first(AFTER_CRASH_POINT) };
    let error =
        if *point.act == FileOperation::Sync && !fault.is_after { "failed-sync" } else { "disk-full" };
    let (at_ms, seed) = (run.now_ms, &mut run.seed);
    if !(fault.has_error && seed.allows(error)) {
        return seed.add(at_ms, DOWN_MS, Some(trigger), crash);
    }
    seed.add(at_ms, ERROR_MS, Some(trigger.clone()), seed.fault(error, Target::Actor, draw));
    // A disk error ends in a power loss, unless the server is killed first.
    if fault.loss == DiskLoss::Nothing {
        seed.add(at_ms, 1, Some(TriggerSpec { delay_ms: ERROR_MS - 1, ..trigger }), crash);
    }
}
