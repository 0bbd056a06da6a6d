//! The episodes in which several servers get different faults at once.
//!
//! A quorum is often lost because one server forgets, another is unreachable, and a third has never heard.

use squall_engine::nemesis::{DiskFaultSpec, DiskLoss, LinkFaultSpec, Links, Target, TriggerSpec};
use squall_workloads::decide::{Draw, PPM_ALWAYS};

use super::faults::{Class, delay};
use super::outline::{Activity, Episode, Point, Strike};
use super::seed::Seed;
use super::steps::Event;
use super::weights;

/// Keeps a minority from receiving writes, so that the servers that hold them are known. One of those has a disk error
/// or loses power, and the others then become unavailable (Alvaro et al., SIGMOD 2015).
pub(super) fn bare_quorum(seed: &Seed<'_>, draw: &mut Draw) -> Episode {
    let unit_ms = seed.unit_ms;
    let weakness = seed.any_kind(*weights::WEAKNESSES.pick(draw), draw).filter(|kind| kind.class.is_error());
    // A server that exits after an error needs time to return, and to take part in further writes.
    let error_ms = unit_ms + if weakness.is_some() { seed.restart_ms() } else { 0 };
    let mut episode = Episode::new(Activity::BareQuorum, error_ms + weights::SUPPORTERS_AWAY_UNITS * unit_ms);
    let mut holders = seed.peers(Target::Leader);
    draw.shuffle(&mut holders);
    let [kill, power_loss] = [DiskLoss::Nothing, DiskLoss::Unsynced]
        .map(|loss| seed.crash(loss).expect("the activity needs crashes"));
    for absent in holders.split_off(holders.len().div_ceil(2)) {
        // After any other outage, the server could receive the writes from a queue.
        episode.causes.extend(kill.strikes(seed, absent, &Point::START, error_ms + unit_ms / 2, draw));
    }
    episode.add_burst(weights::WRITES_PER_SERVER * u64::from(seed.servers()), 2..error_ms * 3 / 4);
    // The leader comes last, because the followers are counted from it.
    holders.push(Target::Leader);
    let forgetful = *draw.pick(&[Target::Leader, holders[0]]);
    let acknowledged =
        Event::Reply.trigger(seed, draw).map(|trigger| TriggerSpec { nth: 1, delay_ms: 0, ..trigger });
    // A correct cluster may acknowledge nothing during an error, and a trigger would then fire in the next episode.
    let point = if weakness.is_some() {
        Point::at(error_ms - unit_ms / 4)
    } else {
        Point { from_ms: 1, trigger: acknowledged }
    };
    if weakness.is_none() && seed.allows("slow-sync") {
        let slow = DiskFaultSpec::SlowSync { target: forgetful, sync_ms: weights::INTERRUPTED_SYNC_MS };
        episode.causes.push(Point::at(1).strike(slow, unit_ms));
    }
    for holder in holders {
        episode.strikes.extend(match weakness {
            Some(error) if holder == forgetful => error.strikes(seed, holder, &Point::at(1), error_ms, draw),
            None if holder == forgetful => {
                power_loss.strikes(seed, holder, &point, seed.brief_ms(draw), draw)
            }
            _ => seed.lasting_kind(draw).strikes(
                seed,
                holder,
                &point,
                weights::SUPPORTERS_AWAY_UNITS * unit_ms,
                draw,
            ),
        });
    }
    episode
}

/// The probabilities with which a seed redraws its links and servers. Nothing about them depends on the protocol.
#[derive(Clone, Copy)]
pub(super) struct Redraw {
    link_ppm: u32,
    /// The share of broken links that deliver late instead of never.
    late_ppm: u32,
    is_symmetric: bool,
    server_ppm: u32,
}

impl Redraw {
    pub(super) fn new(draw: &mut Draw) -> Self {
        Self {
            link_ppm: *draw.pick(&weights::REDRAWN_LINKS),
            late_ppm: *draw.pick(&weights::LATE_LINKS),
            is_symmetric: draw.chance(PPM_ALWAYS / 2),
            server_ppm: *draw.pick(&weights::REDRAWN_SERVERS),
        }
    }

    /// Gives every link and server a new state, and does so again at the next election or reply.
    pub(super) fn episode(self, seed: &Seed<'_>, draw: &mut Draw) -> Episode {
        let for_ms = seed.duration_ms(weights::REDRAWN, draw);
        let mut episode = Episode::new(Activity::Redraw, for_ms);
        episode.causes = self.strikes(seed, &Point::START, for_ms, draw);
        if let Some(event) = [Event::Election, Event::Reply].into_iter().find(|event| event.is_possible(seed))
            && draw.chance(weights::REDRAWN_AT_EVENT)
        {
            let point = Point { from_ms: 0, trigger: event.trigger(seed, draw) };
            episode.strikes = self.strikes(seed, &point, seed.duration_ms(weights::REDRAWN, draw), draw);
        }
        episode
    }

    fn strikes(self, seed: &Seed<'_>, point: &Point, for_ms: u64, draw: &mut Draw) -> Vec<Strike> {
        // The number of links grows with the square of the number of servers.
        let mut servers: Vec<_> = (0..seed.participants()).collect();
        draw.shuffle(&mut servers);
        servers.truncate(weights::REDRAWN_SERVERS_MAX);
        let mut strikes = Vec::new();
        for &one in &servers {
            for &other in servers.iter().filter(|other| one < **other || !self.is_symmetric && one != **other)
            {
                let (is_broken, is_late) = (draw.chance(self.link_ppm), draw.chance(self.late_ppm));
                if !is_broken || !seed.allows(if is_late { "delay" } else { "loss" }) {
                    continue;
                }
                for (from, to) in
                    [(one, other), (other, one)].into_iter().take(1 + usize::from(self.is_symmetric))
                {
                    let links = Links::Between { from: Target::Server(from), to: Target::Server(to) };
                    let cut = LinkFaultSpec::Loss { links, ppm: PPM_ALWAYS, kinds: Vec::new() }.into();
                    strikes.push(
                        point.strike(if is_late { delay(links, for_ms / 2, for_ms) } else { cut }, for_ms),
                    );
                }
            }
            let class = *weights::REDRAWN_CLASSES.pick(draw);
            let kind = if class == Class::Kill { seed.crash(seed.loss) } else { seed.usual_kind(class) };
            if draw.chance(self.server_ppm)
                && let Some(kind) = kind
            {
                let is_brief = class == Class::Kill && draw.chance(weights::BRIEF_REDRAWN_CRASH);
                let for_ms = if is_brief { seed.brief_ms(draw) } else { for_ms };
                strikes.extend(kind.strikes(seed, Target::Server(one), point, for_ms, draw));
            }
        }
        strikes
    }
}
