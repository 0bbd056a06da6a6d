//! Provokes each activity. The episodes that are built here have causes, and no faults at their steps yet.

use squall_engine::nemesis::{Action, DiskLoss, FaultSpec, ServerFault, Target};
use squall_workloads::decide::Draw;

use super::faults::{Class, Kind};
use super::outline::{Activity, Episode, Point, Strike};
use super::seed::Seed;
use super::weights::{self, DOWN_MS, LEAD_MS};

/// Makes these servers unavailable for `for_ms`.
pub(super) fn outage(
    seed: &Seed<'_>,
    kind: Kind,
    servers: &[Target],
    for_ms: u64,
    draw: &mut Draw,
) -> Episode {
    let causes = servers.iter().flat_map(|server| kind.strikes(seed, *server, &Point::START, for_ms, draw));
    Episode { causes: causes.collect(), ..Episode::new(Activity::Outage, for_ms) }
}

/// Crashes these servers after some writes, without which their recovery would have nothing to do.
pub(super) fn restart(
    seed: &Seed<'_>,
    crash: Kind,
    servers: &[Target],
    down_ms: u64,
    draw: &mut Draw,
) -> Episode {
    let causes =
        servers.iter().flat_map(|server| crash.strikes(seed, *server, &Point::at(LEAD_MS), down_ms, draw));
    let steps_from_ms = LEAD_MS + down_ms - 1;
    Episode {
        causes: causes.collect(),
        steps_from_ms,
        ..Episode::new(Activity::Restart, steps_from_ms + LEAD_MS)
    }
}

/// Starts a maintenance task or an operator's action on these servers.
pub(super) fn job(seed: &Seed<'_>, job: &ServerFault, servers: &[Target], draw: &mut Draw) -> Episode {
    let for_ms = if matches!(job.action(), None | Some(Action::Transfer)) {
        1
    } else {
        seed.duration_ms(weights::AWAY, draw)
    };
    let activity = Activity::Job(job.clone());
    let surveyed_ms = seed.surveyed(&activity).map_or(0, |surveyed| surveyed.duration_ms);
    let least_ms = if job.action() == Some(Action::Rejoin) && surveyed_ms == 0 {
        weights::MEMBERSHIP_MS
    } else {
        weights::JOB_MS
    };
    let cause = |server: &Target| Point::at(LEAD_MS).strike(on_server(job, *server), for_ms);
    Episode {
        causes: servers.iter().map(cause).collect(),
        steps_from_ms: LEAD_MS,
        ..Episode::new(activity, LEAD_MS + for_ms + surveyed_ms.max(least_ms))
    }
}

/// Returns the fault that runs a job on this server.
pub(crate) fn on_server(job: &ServerFault, server: Target) -> FaultSpec {
    let mut fault = FaultSpec::Server(job.clone());
    fault.targets_mut().into_iter().for_each(|target| *target = server);
    fault
}

/// Returns the server for the nth run of a job within a plan, or `None` if the plan cannot have that many.
pub(super) fn server_of_job(seed: &Seed<'_>, job: &ServerFault, nth: u32, draw: &mut Draw) -> Option<Target> {
    let any = seed.any_server(draw);
    match job.action() {
        None => Some(any),
        Some(Action::Upgrade) => (nth < seed.servers()).then_some(Target::Server(nth)),
        Some(Action::Transfer) => Some(Target::Leader),
        // A second removal could overlap the first one, and discard the data of a majority.
        Some(Action::Rejoin) if nth > 0 => None,
        Some(_) => Some(*draw.pick(&[Target::Leader, any])),
    }
}

/// The servers that restart when the one that has missed the aging load returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Restarted {
    /// The connections and timers of all servers meet the snapshot.
    None,
    Lagging,
    /// The peers restart first, and then hold only the log that follows their latest snapshot.
    All,
}

/// Brings back the server that has missed the aging load.
pub(super) fn return_from_aging(seed: &Seed<'_>, restarted: Restarted, draw: &mut Draw) -> Episode {
    let mut episode = Episode::new(Activity::CatchUp, 0);
    if let Some((lagging, kill)) = seed.lagging_server().zip(seed.crash(DiskLoss::Nothing)) {
        if restarted == Restarted::All {
            let peers: Vec<_> = (0..lagging).map(Target::Server).collect();
            episode.causes = restart(seed, kill, &peers, DOWN_MS, draw).causes;
            episode.steps_from_ms = LEAD_MS + DOWN_MS + seed.restart_ms() + seed.failover_ms;
        }
        if restarted != Restarted::None && seed.allows("isolate") {
            let point = Point::at(episode.steps_from_ms);
            episode.causes.extend(kill.strikes(seed, Target::Server(lagging), &point, 1, draw));
        }
    }
    episode.length_ms = episode.steps_from_ms + seed.restart_ms() + 2 * seed.failover_ms;
    episode
}

/// Keeps a server away through a burst of writes.
pub(super) fn backlog(seed: &Seed<'_>, kind: Kind, server: Target, writes: u64, draw: &mut Draw) -> Episode {
    // Writes that fail at once would use up the burst during an election.
    let from_ms = 2 * seed.unit_ms;
    let for_ms = from_ms + writes * weights::WRITE_MS;
    let mut episode = outage(seed, kind, &[server], for_ms, draw);
    episode.add_burst(writes, from_ms..from_ms);
    Episode {
        activity: Activity::CatchUp,
        steps_from_ms: for_ms - 1,
        length_ms: for_ms + 3 * seed.unit_ms,
        ..episode
    }
}

/// Gives other servers a brief fault while `lasting` affects `server`. One service then fails while another is slow.
pub(super) fn overlap(seed: &Seed<'_>, lasting: &Strike, server: Target, draw: &mut Draw) -> Vec<Strike> {
    let mut strikes = Vec::new();
    let others: Vec<_> = if server == Target::Leader {
        seed.peers(server)
    } else {
        (0..seed.participants()).map(Target::Server).filter(|other| *other != server).collect()
    };
    for other in others {
        let class = *weights::OVERLAPPING_CLASSES.pick(draw);
        if draw.chance(weights::OVERLAPPED_SERVER)
            && let Some(kind) = seed.usual_kind(class)
        {
            let delay_ms = squall_engine::nemesis::log_uniform(draw, 1..=lasting.for_ms.div_ceil(2));
            let for_ms = if class == Class::Reset { 1 } else { seed.brief_ms(draw) };
            strikes.extend(kind.strikes(seed, other, &lasting.point.plus(delay_ms), for_ms, draw));
        }
    }
    strikes
}
