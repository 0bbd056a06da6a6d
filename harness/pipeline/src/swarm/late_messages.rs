//! Messages that arrive after newer ones, or twice.
//!
//! A late message does harm if its receiver has moved on, or if its sender fails before it can repair the damage. Holds
//! therefore start shortly before the seed's other faults. They end just before that fault, or after the next election.

use std::ops::Range;

use squall_engine::nemesis::validate::SPAN_MS_MAX;
use squall_engine::nemesis::{Family, LinkFaultSpec, Links, Target, TriggerSpec};
use squall_workloads::decide::Draw;

use super::seed::{Seed, below};
use super::weights;

/// The choices for the share of datagrams that arrive twice.
const DUPLICATES_PPM: [u32; 3] = [100_000, 300_000, 1_000_000];
/// The maximum number of holds in a run, and the latest message that one selects.
const HOLDS_MAX: usize = 8;
const NTH_MAX: u32 = 3;

/// Adds the seed's duplicates and holds within a period. Call this after all other faults have been added.
pub(super) fn add(seed: &mut Seed<'_>, period: &Range<u64>) {
    let mut draw = seed.choices.draw("swarm.late-messages");
    if seed.allows("hold") && (seed.has(weights::HOLDS) || seed.faults.is_empty()) {
        let outages = seed.faults.iter().filter(|planned| {
            planned.on.is_none() && matches!(planned.fault.family(), Family::Partition | Family::Process)
        });
        let mut times: Vec<u64> =
            outages.map(|planned| planned.at_ms).filter(|at_ms| *at_ms > period.start).collect();
        times.dedup();
        times.extend([(); 2].map(|()| draw.range(period.start..=period.end - 1)));
        draw.shuffle(&mut times);
        for outage_ms in times.into_iter().take(HOLDS_MAX) {
            add_hold(seed, period.start, outage_ms, &mut draw);
        }
    }
    if seed.allows("duplication") && seed.topology.servers > 1 && seed.has(weights::DUPLICATES) {
        let fault = LinkFaultSpec::Duplication {
            links: Links::Servers,
            ppm: *draw.pick(&DUPLICATES_PPM),
            kinds: Vec::new(),
        };
        seed.add(period.start, period.end - period.start, None, fault);
    }
}

/// Adds a hold that starts before `outage_ms`, but not before `first_ms`.
fn add_hold(seed: &mut Seed<'_>, first_ms: u64, outage_ms: u64, draw: &mut Draw) {
    let at_ms = outage_ms.saturating_sub(seed.duration_ms(15..=100, draw)).max(first_ms);
    let one = if seed.has_followers() { Target::Leader } else { seed.any_participant(draw) };
    let other = *draw.pick(&seed.peers(one));
    let links = *draw.pick(&[
        Links::Servers,
        Links::Between { from: one, to: other },
        Links::Between { from: other, to: one },
    ]);
    let (for_ms, until) = if draw.chance(500_000) {
        (outage_ms - at_ms, None)
    } else {
        let delay_ms = seed.duration_ms(1..=100, draw).min(SPAN_MS_MAX);
        let election = TriggerSpec { delay_ms, ..TriggerSpec::first("leader-elected") };
        (outage_ms - at_ms + 2 * seed.unit_ms, Some(election.into()))
    };
    seed.add(
        at_ms,
        for_ms,
        None,
        LinkFaultSpec::Hold { nth: 1 + below(NTH_MAX, draw), links, kinds: Vec::new(), until },
    );
}
