//! The seeds in which one bare majority hands over to the next, without any calm between them.
//!
//! A minority is absent in every round, and then trades places with a part of the majority. The two majorities share only
//! the pivot. If it forgets something or acts on old messages, no other server can repair the damage.

use squall_engine::nemesis::{DiskFaultSpec, DiskLoss, Target, log_uniform};
use squall_workloads::decide::Draw;

use super::faults::{Class, Kind};
use super::outline::{Activity, Episode, Point, Start, Strike};
use super::sampled::warm_up;
use super::seed::{Seed, Shape};
use super::steps::Event;
use super::weights;

/// Returns true if the cluster survives the loss of a server, and the selected faults can take one away.
pub(super) fn is_possible(seed: &Seed<'_>) -> bool {
    seed.shape == Shape::Replicated
        && seed.servers() > 1
        // Holders of leases would lose them, and a job that the user has named occurs in every seed.
        && seed.facts.lease_ms.is_none()
        && seed.jobs(false).is_empty()
        && !absences(seed).is_empty()
}

/// Returns the kinds of fault that can keep a server out of a round.
fn absences(seed: &Seed<'_>) -> Vec<(u64, Kind)> {
    let kind = |name: &str| match name {
        "crash" => power_loss(seed),
        // Late messages take a fault for each link.
        "slow-direction" if seed.servers() > weights::LATE_SERVERS_MAX => None,
        _ => seed.kinds.iter().find(|kind| kind.name == name).copied(),
    };
    weights::ABSENCES.into_iter().filter_map(|name| Some((1, kind(name)?))).collect()
}

/// Returns the crash that loses unsynced data, or the nearest one that the selection allows.
fn power_loss(seed: &Seed<'_>) -> Option<Kind> {
    seed.crash(DiskLoss::Unsynced).filter(|kind| kind.name == "crash")
}

/// Returns the nodes that form majorities: the servers, or sometimes the nodes of a role that serves no clients.
fn members(seed: &Seed<'_>, draw: &mut Draw) -> Vec<u32> {
    let role = |node: &u32| seed.facts.roles.get(*node as usize);
    let others: Vec<u32> = (seed.servers()..seed.topology.servers).collect();
    let roles: Vec<_> =
        others.chunk_by(|one, next| role(one) == role(next)).filter(|nodes| nodes.len() > 2).collect();
    if !roles.is_empty() && seed.has(weights::HANDOVER_OF_ROLE) {
        draw.pick(&roles).to_vec()
    } else {
        (0..seed.servers()).collect()
    }
}

/// The choices that one seed makes for all its rounds.
pub(super) struct Handover<'a> {
    seed: &'a Seed<'a>,
    /// The nodes that take turns. Those that are absent come first.
    members: Vec<u32>,
    absences: Vec<Kind>,
    /// The events at which the next minority leaves. With `AnyTime`, it leaves at the end of the round.
    events: Vec<Event>,
    /// The numbers of operations in a round.
    loads: Vec<u64>,
    /// The shares of handovers in which the pivot loses power, and of those that follow their event at once.
    power_loss_ppm: u32,
    at_once_ppm: u32,
    /// The disk error that the pivot has before it loses power.
    error: Option<Kind>,
    draw: Draw,
}

impl<'a> Handover<'a> {
    pub(super) fn new(seed: &'a Seed<'a>) -> Self {
        let (choices, mut draw) = (seed.choices, seed.choices.draw("handover"));
        let mut members = members(seed, &mut draw);
        draw.shuffle(&mut members);
        let mut loads = choices.subset(&weights::ROUND_LOADS, |_| true);
        loads.push(weights::OPERATIONS_PER_PART);
        let class = *draw.pick(&[Class::SyncError, Class::DiskError]);
        Self {
            seed,
            members,
            absences: choices.subset_of("handover.absences", &absences(seed)),
            events: choices.subset(&weights::HANDOVER_EVENTS, |event| event.is_possible(seed)),
            loads,
            power_loss_ppm: choices.subset(&weights::PIVOT_POWER_LOSS, |_| true)[0],
            at_once_ppm: *draw.pick(&weights::AT_ONCE),
            error: if seed.has(weights::PIVOT_ERRORS) { seed.any_kind(class, &mut draw) } else { None },
            draw,
        }
    }

    /// Returns a warm-up and all rounds.
    pub(super) fn episodes(mut self) -> Vec<Episode> {
        let seed = self.seed;
        // A round is of no use unless its majority can take over, so it waits even for a slow failover.
        let unit_ms = if seed.chooses_size() { seed.unit_ms.max(seed.failover_ms) } else { seed.unit_ms };
        let mut episodes = vec![warm_up(seed, &Start::Fresh, &mut self.draw)];
        let (rounds, last_ms) = (self.draw.range(weights::ROUNDS), weights::LAST_ROUND_UNITS * unit_ms);
        let mut absence = *self.draw.pick(&self.absences);
        for nth in 0.. {
            let elapsed_ms: u64 = episodes.iter().map(|episode| episode.length_ms).sum();
            let is_over = if seed.chooses_size() {
                nth == rounds
            } else {
                nth > 0 && elapsed_ms + last_ms >= seed.topology.horizon_ms
            };
            if is_over {
                break;
            }
            let length_ms = unit_ms * self.draw.range(weights::ROUND) / 100;
            let operations = *self.draw.pick(&self.loads);
            let mut round = self.round(absence, length_ms, operations);
            absence = *self.draw.pick(&self.absences);
            round.strikes = self.hand_over(absence, length_ms);
            episodes.push(round);
        }
        // The last majority has time to show what it has lost.
        episodes.push(self.round(absence, last_ms, weights::OPERATIONS_PER_PART));
        episodes
    }

    /// Returns the number of members that are absent. Of two servers, a monitor decides which one goes on.
    fn minority(&self) -> usize {
        ((self.members.len() - 1) / 2).max(1)
    }

    fn round(&mut self, absence: Kind, length_ms: u64, operations: u64) -> Episode {
        let mut round = Episode::new(Activity::Handover, length_ms);
        round.causes = self.take_minority_away(absence, &Point::START, length_ms);
        round.add_operations(operations, 0..length_ms);
        round
    }

    fn take_minority_away(&mut self, absence: Kind, point: &Point, for_ms: u64) -> Vec<Strike> {
        let absent = &self.members[..self.minority()];
        let strikes =
            |node: &u32| absence.strikes(self.seed, Target::Server(*node), point, for_ms, &mut self.draw);
        absent.iter().flat_map(strikes).collect()
    }

    /// Chooses the next minority from the current majority. Returns the faults that occur before its round begins.
    fn hand_over(&mut self, absence: Kind, length_ms: u64) -> Vec<Strike> {
        let (seed, minority) = (self.seed, self.minority());
        self.draw.shuffle(&mut self.members[minority..]);
        self.members.rotate_left(minority);
        let mut trigger = self.draw.pick(&self.events).trigger(seed, &mut self.draw);
        if let Some(trigger) = &mut trigger {
            let is_at_once = self.draw.chance(self.at_once_ppm);
            trigger.nth = 1;
            trigger.delay_ms =
                if is_at_once { 0 } else { seed.duration_ms(weights::HANDOVER_DELAY, &mut self.draw) };
        }
        let mut strikes = Vec::new();
        let point = if trigger.is_some() { Point { from_ms: 0, trigger } } else { Point::at(length_ms) };
        if point.trigger.is_some() {
            strikes = self.take_minority_away(absence, &point, length_ms);
        }
        if self.draw.chance(self.power_loss_ppm) {
            for pivot in self.pivots() {
                strikes.extend(self.make_forget(Target::Server(pivot), &point, length_ms));
            }
        }
        strikes
    }

    /// Returns the nodes that both majorities rely on: their common members, or else one that serves no clients.
    fn pivots(&mut self) -> Vec<u32> {
        let common = &self.members[self.minority()..self.members.len() - self.minority()];
        let mut monitors: Vec<u32> = (self.seed.servers()..self.seed.topology.servers).collect();
        monitors.retain(|node| !self.members.contains(node));
        if !monitors.is_empty() && (common.is_empty() || self.draw.chance(weights::MONITOR_AS_PIVOT)) {
            vec![*self.draw.pick(&monitors)]
        } else {
            common.to_vec()
        }
    }

    fn make_forget(&mut self, pivot: Target, point: &Point, length_ms: u64) -> Vec<Strike> {
        let (seed, draw) = (self.seed, &mut self.draw);
        if let Some(error) = self.error {
            return error.strikes(seed, pivot, &Point::at(length_ms / 2), length_ms / 2, draw);
        }
        let Some(power_loss) = power_loss(seed) else { return Vec::new() };
        let down_ms = log_uniform(draw, weights::PIVOT_DOWN_MS);
        let mut strikes = power_loss.strikes(seed, pivot, point, down_ms, draw);
        if seed.allows("slow-sync") && seed.has(weights::SLOW_PIVOT) {
            let sync_ms = log_uniform(draw, weights::PIVOT_SYNC_MS);
            strikes.push(Point::START.strike(DiskFaultSpec::SlowSync { target: pivot, sync_ms }, length_ms));
        }
        strikes
    }
}
