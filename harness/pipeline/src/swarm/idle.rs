//! Leaves a cluster without clients for some seconds, so that its timers clean up, and then restarts it and writes again.
//!
//! These episodes come before a seed's own, except for its first boot. A client pauses from the end of its last
//! operation, so after faults and timeouts, its operations would be too late to leave any time free.

use squall_engine::nemesis::{DiskLoss, ServerFault, Target, log_uniform};
use squall_workloads::decide::Draw;

use super::activities::on_server;
use super::costs::Rates;
use super::faults::Kind;
use super::outline::{Activity, Episode, Outline, Point, Start};
use super::seed::Seed;
use super::weights::{self, DOWN_MS, LEAD_MS, OPERATIONS_PER_PART, SETTLE_MS};

/// The work that leaves something for a timer to do.
enum Work {
    Task(ServerFault),
    Restart,
    Load,
}

/// Begins an outline with idle episodes, if the seed with this number is due to have them. It must choose its own size.
pub(super) fn prepend(seed: &Seed<'_>, outline: &mut Outline, rates: Rates, number: u64) {
    if !seed.for_shape(weights::IDLE).include(number) || !is_possible(seed, outline) {
        return;
    }
    let mut planner = Planner {
        seed,
        loss: outline.ending.restart_loss().unwrap_or(seed.loss),
        draw: seed.choices.draw("swarm.idle"),
    };
    let tasks = seed.jobs(true).into_iter().filter(|job| job.action().is_none());
    let mut works: Vec<_> = tasks.map(Work::Task).chain([Work::Restart, Work::Load]).collect();
    planner.draw.shuffle(&mut works);
    let (mut episodes, mut affordable_ms) = (Vec::new(), rates.idle_ms(weights::IDLE_STOPS));
    let (shortest_ms, longest_ms) = weights::IDLE_MS.into_inner();
    for work in works.iter().take(seed.for_shape(weights::IDLE_EPISODES)) {
        // Even a cluster that is busy with itself gets one episode, long enough for the quickest timers.
        let idle_ms =
            log_uniform(&mut planner.draw, shortest_ms..=affordable_ms.clamp(2 * shortest_ms, longest_ms));
        episodes.push(planner.episode(work, idle_ms));
        affordable_ms = affordable_ms.saturating_sub(idle_ms);
        if affordable_ms < shortest_ms {
            break;
        }
    }
    let booted = outline.episodes.iter().take_while(|episode| episode.activity == Activity::Boot).count();
    outline.episodes.splice(booted..booted, episodes);
}

fn is_possible(seed: &Seed<'_>, outline: &Outline) -> bool {
    let can_wait = match outline.start {
        Start::FirstBoot | Start::Fresh => true,
        // A compaction is about to begin, or a server must stay away until its own episode.
        Start::Aged(_) => {
            seed.lagging_server().is_none()
                && outline.episodes.iter().all(|episode| episode.activity != Activity::Compaction)
        }
    };
    // A holder must keep renewing its lease.
    let is_wanted = seed.settings.nemesis.starts_from_all() && seed.facts.lease_ms.is_none();
    can_wait && is_wanted
}

struct Planner<'a> {
    seed: &'a Seed<'a>,
    /// The data that the seed's crashes lose.
    loss: DiskLoss,
    draw: Draw,
}

impl Planner<'_> {
    /// Returns writes, some work, idle time, in half of the cases a restart, further writes, and a restart.
    fn episode(&mut self, work: &Work, idle_ms: u64) -> Episode {
        let mut episode = Episode::new(Activity::Idle, 0);
        write(&mut episode);
        match work {
            Work::Task(task) => {
                let start = Point::at(episode.length_ms);
                let servers = (0..self.seed.servers()).map(Target::Server);
                episode.causes.extend(servers.map(|server| start.strike(on_server(task, server), 1)));
                let surveyed = self.seed.surveyed(&Activity::Job(task.clone()));
                episode.length_ms += surveyed.map_or(0, |surveyed| surveyed.duration_ms) + weights::JOB_MS;
            }
            Work::Restart => self.restart(&mut episode),
            Work::Load => {
                episode.add_burst(weights::WRITES_PER_PAGE, episode.length_ms..episode.length_ms);
                episode.length_ms += SETTLE_MS;
            }
        }
        episode.length_ms += idle_ms;
        if self.draw.chance(weights::RESTART_WHILE_IDLE) {
            self.restart(&mut episode);
        }
        write(&mut episode);
        self.restart(&mut episode);
        episode
    }

    /// Restarts the servers, as far as the selection allows that, and waits until they serve again.
    fn restart(&mut self, episode: &mut Episode) {
        let (seed, draw) = (self.seed, &mut self.draw);
        let is_graceful = !seed.stoppable().is_empty() && draw.chance(weights::GRACEFUL_WHILE_IDLE);
        let kind = if is_graceful { Some(Kind::SHUTDOWN) } else { seed.crash(self.loss) };
        let Some(kind) = kind else { return };
        // A replica that keeps running would repair the others.
        let servers = if seed.allows("crash-all") && !is_graceful {
            (0..seed.servers()).map(Target::Server).collect()
        } else {
            vec![seed.any_server(draw)]
        };
        for server in servers {
            episode.causes.extend(kind.strikes(seed, server, &Point::at(episode.length_ms), DOWN_MS, draw));
        }
        episode.length_ms += DOWN_MS + LEAD_MS + seed.restart_ms() + 2 * seed.failover_ms;
    }
}

/// Adds a few operations, and waits until the slowest client has finished them.
fn write(episode: &mut Episode) {
    episode.add_operations(OPERATIONS_PER_PART, episode.length_ms..episode.length_ms + LEAD_MS);
    episode.length_ms += SETTLE_MS;
}
