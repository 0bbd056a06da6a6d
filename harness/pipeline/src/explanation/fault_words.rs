//! Describes a fault in plain English: `n5 is paused for 207 ms`.

use squall_engine::nemesis::{
    Bandwidth, ClockFaultSpec, ClusterFaultSpec, DiskLoss, FaultSpec, LinkFaultSpec, Links,
    PartitionFaultSpec, ProcessFaultSpec, Target,
};
use squall_engine::trial::FaultEpisode;

use super::words::duration;

/// Describes an injected fault. `servers` lists the server names.
pub fn fault_in_words(episode: &FaultEpisode, servers: &[String]) -> String {
    let lasted = episode.end_us.map(|end_us| duration(end_us.saturating_sub(episode.start_us).max(1_000)));
    let time = lasted.map_or("until the end of the run".into(), |lasted| format!("for {lasted}"));
    let words = FaultFormatter { servers, time };
    let own = match &episode.fault {
        Some(FaultSpec::Partition(fault)) => Some(words.partition(fault)),
        Some(FaultSpec::Link(fault)) => Some(words.link(fault)),
        Some(FaultSpec::Process(fault)) => Some(words.process(fault)),
        Some(FaultSpec::Disk(fault)) => fault.in_words(&words.name(fault.target()), &words.time),
        Some(FaultSpec::Cluster(fault)) => Some(request(fault)),
        Some(FaultSpec::Server(fault)) => Some(fault.in_words(&words.name(fault.target()), &words.time)),
        Some(FaultSpec::Clock(fault)) => Some(words.clock(fault)),
        None => None,
    };
    own.unwrap_or_else(|| {
        let line =
            episode.fault.as_ref().map_or(episode.description.clone(), |fault| words.as_in_plans(fault));
        format!("the fault \"{line}\" is active {}", words.time)
    })
}

/// The context shared by all fault descriptions: server names and the fault's duration.
struct FaultFormatter<'a> {
    servers: &'a [String],
    /// The formatted duration of the fault: `for 207 ms`.
    time: String,
}

impl FaultFormatter<'_> {
    fn name(&self, target: Target) -> String {
        let name = if let Target::Server(index) = target { self.servers.get(index as usize) } else { None };
        name.cloned().unwrap_or_else(|| target.to_string())
    }

    /// Formats a fault in plan syntax, using the run's actual server names.
    fn as_in_plans(&self, fault: &FaultSpec) -> String {
        squall_engine::nemesis::ServerNames(self.servers.to_vec()).in_fault(&fault.to_string())
    }

    fn side(&self, targets: &[Target]) -> String {
        let names: Vec<String> = targets.iter().map(|target| self.name(*target)).collect();
        match &names[..] {
            [] => "the other servers".into(),
            [one] => one.clone(),
            many => format!("({})", many.join(", ")),
        }
    }

    fn partition(&self, fault: &PartitionFaultSpec) -> String {
        let time = &self.time;
        match fault {
            PartitionFaultSpec::Isolate { target, .. } => {
                format!("{} and the other servers cannot reach each other {time}", self.name(*target))
            }
            PartitionFaultSpec::Mute { target, .. } => {
                format!("the other servers receive nothing from {} {time}", self.name(*target))
            }
            PartitionFaultSpec::Deaf { target, .. } => {
                format!("{} receives nothing from the other servers {time}", self.name(*target))
            }
            PartitionFaultSpec::Split { left, right, .. } => {
                format!(
                    "partition {time}: {} and {} cannot reach each other",
                    self.side(left),
                    self.side(right)
                )
            }
            PartitionFaultSpec::Flapping { target, .. } => {
                format!("the links between {} and the other servers flap {time}", self.name(*target))
            }
            PartitionFaultSpec::Ring { .. } => {
                format!("partition {time}: each server reaches only its neighbours in a ring")
            }
            PartitionFaultSpec::Bridge { over, .. } => format!(
                "partition {time}: two halves of the cluster cannot reach each other, but both reach {}",
                self.name(*over)
            ),
            PartitionFaultSpec::ClientCut { clients, server } => {
                let named: Vec<String> = clients.iter().map(|client| format!("client {client}")).collect();
                let clients = if named.is_empty() { "all clients".into() } else { named.join(", ") };
                format!(
                    "{clients} and {} cannot reach each other {time}",
                    server.map_or("all servers".into(), |server| self.name(server))
                )
            }
        }
    }

    fn link(&self, fault: &LinkFaultSpec) -> String {
        let (time, percent) = (&self.time, |ppm: &u32| format!("{:.0}%", f64::from(*ppm) / 10_000.0));
        match fault {
            LinkFaultSpec::Hold { links, kinds, .. } => {
                let each = if matches!(links, Links::Between { .. }) { "" } else { "on each link, " };
                format!("{each}one of the {} can be held back {time}", self.messages(*links, kinds))
            }
            LinkFaultSpec::Delay { links, min_ms, max_ms, kinds } if min_ms == max_ms => {
                format!("{} take {max_ms} ms longer {time}", self.messages(*links, kinds))
            }
            LinkFaultSpec::Delay { links, min_ms, max_ms, kinds } => {
                format!("{} take {min_ms} to {max_ms} ms longer {time}", self.messages(*links, kinds))
            }
            LinkFaultSpec::Duplication { links, ppm, kinds } => {
                format!("{} of the {} arrive twice {time}", percent(ppm), self.messages(*links, kinds))
            }
            LinkFaultSpec::Loss { links, ppm, kinds } => {
                format!("{} of the {} are lost {time}", percent(ppm), self.messages(*links, kinds))
            }
            LinkFaultSpec::Reordering { links, ppm, kinds } => {
                format!("{} of the {} are reordered {time}", percent(ppm), self.messages(*links, kinds))
            }
            LinkFaultSpec::Swizzle { cut, restore, .. } => {
                let [cut, restore] = [cut, restore].map(|servers| {
                    servers
                        .iter()
                        .map(|server| self.name(Target::Server(*server)))
                        .collect::<Vec<_>>()
                        .join(", ")
                });
                format!(
                    "{time}, servers are cut off in the order {cut}, and reconnected in the order {restore}"
                )
            }
            LinkFaultSpec::Reset { links } => {
                format!("the connections that carry {} are reset", self.messages(*links, &[]))
            }
            LinkFaultSpec::ResetOne { links, .. } => {
                format!("one of the {} can be lost in a connection reset {time}", self.messages(*links, &[]))
            }
            LinkFaultSpec::Slice { pieces, links } => {
                let messages = self.messages(*links, &[]);
                format!("{messages} arrive in {pieces} pieces {time}, so one read may return only a part")
            }
            LinkFaultSpec::Bandwidth { bytes_per_second, links } => {
                let (messages, limit) = (self.messages(*links, &[]), Bandwidth(*bytes_per_second));
                format!("{messages} are limited to {limit} per connection {time}")
            }
            LinkFaultSpec::Corruption { links, ppm, kinds } => {
                format!("{} of the {} are corrupted {time}", percent(ppm), self.messages(*links, kinds))
            }
            LinkFaultSpec::Filter { links, kinds } => {
                format!("all {} are lost {time}", self.messages(*links, kinds))
            }
        }
    }

    fn clock(&self, fault: &ClockFaultSpec) -> String {
        let time = &self.time;
        let offset = |by_ms: i64| {
            let direction = if by_ms < 0 { "behind" } else { "ahead" };
            format!("{} {direction}", duration(by_ms.unsigned_abs().max(1).saturating_mul(1_000)))
        };
        match *fault {
            ClockFaultSpec::ClockJump { target, by_ms } => {
                format!("the clock of {} is {} {time}", self.name(target), offset(by_ms))
            }
            ClockFaultSpec::ClockDrift { target, ppm } => {
                let (percent, pace) =
                    (f64::from(ppm.unsigned_abs()) / 10_000.0, if ppm < 0 { "slow" } else { "fast" });
                format!("the clock of {} runs {percent}% too {pace} {time}", self.name(target))
            }
            ClockFaultSpec::ClockStrobe { target, by_ms, period_ms } => {
                format!(
                    "the clock of {} jumps {} and back every {period_ms} ms {time}",
                    self.name(target),
                    offset(by_ms)
                )
            }
        }
    }

    /// Describes the messages that a fault affects: `messages to n2 (accept)`.
    fn messages(&self, links: Links, kinds: &[String]) -> String {
        let links = match links {
            Links::All => "messages".into(),
            Links::Servers => "messages between servers".into(),
            Links::Requests => "requests".into(),
            Links::Replies => "replies".into(),
            Links::From(target) => format!("messages from {}", self.name(target)),
            Links::To(target) => format!("messages to {}", self.name(target)),
            Links::Between { from, to } => format!("messages from {} to {}", self.name(from), self.name(to)),
        };
        if kinds.is_empty() { links } else { format!("{links} ({})", kinds.join(", ")) }
    }

    fn process(&self, fault: &ProcessFaultSpec) -> String {
        let time = &self.time;
        match *fault {
            ProcessFaultSpec::Pause { target } => format!("{} is paused {time}", self.name(target)),
            ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing } => {
                format!("{} crashes, and is down {time}", self.name(target))
            }
            ProcessFaultSpec::Crash { target, .. } => {
                format!("{} crashes, loses its unsynced writes, and is down {time}", self.name(target))
            }
            ProcessFaultSpec::CrashAll { loss: DiskLoss::Nothing } => {
                format!("all servers crash, and are down {time}")
            }
            ProcessFaultSpec::CrashAll { .. } => {
                format!("all servers crash, lose their unsynced writes, and are down {time}")
            }
            ProcessFaultSpec::RollingRestart { loss: DiskLoss::Nothing, .. } => {
                format!("the servers crash and restart one after another {time}")
            }
            ProcessFaultSpec::RollingRestart { .. } => {
                format!("the servers restart one after another {time}, losing their unsynced writes")
            }
            ProcessFaultSpec::CrashLoop { target, .. } => {
                format!("{} crashes repeatedly {time}", self.name(target))
            }
            ProcessFaultSpec::Slow { target, .. } => format!("{} runs slowly {time}", self.name(target)),
            ProcessFaultSpec::ClientCrash { client } => format!("client {client} crashes"),
        }
    }
}

fn request(fault: &ClusterFaultSpec) -> String {
    let changes = match fault {
        ClusterFaultSpec::Reconfigure { change } => std::slice::from_ref(change),
        ClusterFaultSpec::Storm { changes } => changes,
    };
    let requests = changes.chunk_by(PartialEq::eq).map(|same| match same {
        [one] => one.to_string(),
        _ => format!("{} ({} times)", same[0], same.len()),
    });
    format!("the admin requests: {}", requests.collect::<Vec<_>>().join(", then "))
}
