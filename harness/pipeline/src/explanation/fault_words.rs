//! Describes a fault in plain English: `n5 is paused for 207 ms`.

use squall_engine::nemesis::{
    ClientSide, ClusterFault, DiskFault, DiskLoss, Fault, FaultSpec, LinkFault, Links, PartitionFault,
    ProcessFault, Target,
};
use squall_engine::trial::FaultEpisode;

use super::words::duration;

/// Describes an injected fault. `servers` lists the server names.
pub fn fault_in_words(episode: &FaultEpisode, servers: &[String]) -> String {
    let lasted = episode.end_us.map(|end_us| duration(end_us.saturating_sub(episode.start_us).max(1_000)));
    let time = lasted.map_or("until the end of the run".into(), |lasted| format!("for {lasted}"));
    let words = FaultFormatter { servers, time };
    let own = match &episode.fault {
        Some(FaultSpec::Common(Fault::Partition(fault))) => Some(words.partition(fault)),
        Some(FaultSpec::Common(Fault::Link(fault))) => words.link(fault),
        Some(FaultSpec::Common(Fault::Process(fault))) => Some(words.process(fault)),
        Some(FaultSpec::Common(Fault::Disk(fault))) => words.disk(fault),
        Some(FaultSpec::Common(Fault::Cluster(fault))) => Some(request(fault)),
        Some(FaultSpec::Server(fault)) => Some(fault.in_words(&words.name(fault.target()), &words.time)),
        Some(FaultSpec::Common(Fault::Clock(_))) | None => None,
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

    fn partition(&self, fault: &PartitionFault) -> String {
        let time = &self.time;
        match fault {
            PartitionFault::Isolate { target, .. } => {
                format!("{} and the other servers cannot reach each other {time}", self.name(*target))
            }
            PartitionFault::Mute { target, .. } => {
                format!("the other servers receive nothing from {} {time}", self.name(*target))
            }
            PartitionFault::Deaf { target, .. } => {
                format!("{} receives nothing from the other servers {time}", self.name(*target))
            }
            PartitionFault::Split { left, right, .. } => {
                format!(
                    "partition {time}: {} and {} cannot reach each other",
                    self.side(left),
                    self.side(right)
                )
            }
            PartitionFault::Flapping { target, .. } => {
                format!("{} is repeatedly isolated from the other servers {time}", self.name(*target))
            }
            PartitionFault::Ring { .. } => {
                format!("partition {time}: each server reaches only its neighbours in a ring")
            }
            PartitionFault::Bridge { over, .. } => format!(
                "partition {time}: two halves of the cluster cannot reach each other, but both reach {}",
                self.name(*over)
            ),
            PartitionFault::ClientCut { clients, server } => {
                let named: Vec<String> = clients.iter().map(|client| format!("client {client}")).collect();
                let clients = if named.is_empty() { "all clients".into() } else { named.join(", ") };
                format!(
                    "{clients} and {} cannot reach each other {time}",
                    server.map_or("all servers".into(), |server| self.name(server))
                )
            }
        }
    }

    fn link(&self, fault: &LinkFault) -> Option<String> {
        let (time, percent) = (&self.time, |ppm: &u32| format!("{:.0}%", f64::from(*ppm) / 10_000.0));
        Some(match fault {
            LinkFault::Delay { links, min_ms, max_ms, kinds } => {
                format!("{} take {min_ms} to {max_ms} ms longer {time}", self.messages(*links, kinds))
            }
            LinkFault::Duplication { links, ppm, kinds } => {
                format!("{} of the {} arrive twice {time}", percent(ppm), self.messages(*links, kinds))
            }
            LinkFault::Loss { links, ppm, kinds } => {
                format!("{} of the {} are lost {time}", percent(ppm), self.messages(*links, kinds))
            }
            LinkFault::Reordering { links, ppm, kinds } => {
                format!("{} of the {} are reordered {time}", percent(ppm), self.messages(*links, kinds))
            }
            LinkFault::Swizzle { cut, restore, .. } => {
                let plain = LinkFault::Swizzle {
                    cut: cut.clone(),
                    restore: restore.clone(),
                    clients: ClientSide::Follow,
                };
                format!("the fault \"{}\" is active {time}", FaultSpec::from(plain))
            }
            LinkFault::Corruption { .. } | LinkFault::Filter { .. } => return None,
        })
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

    fn process(&self, fault: &ProcessFault) -> String {
        let time = &self.time;
        match *fault {
            ProcessFault::Pause { target } => format!("{} is paused {time}", self.name(target)),
            ProcessFault::Crash { target, loss: DiskLoss::Nothing } => {
                format!("{} crashes, and is down {time}", self.name(target))
            }
            ProcessFault::Crash { target, .. } => {
                format!("{} crashes, loses its unsynced writes, and is down {time}", self.name(target))
            }
            ProcessFault::CrashAll { loss: DiskLoss::Nothing } => {
                format!("all servers crash, and are down {time}")
            }
            ProcessFault::CrashAll { .. } => {
                format!("all servers crash, lose their unsynced writes, and are down {time}")
            }
            ProcessFault::RollingRestart { loss: DiskLoss::Nothing, .. } => {
                format!("the servers crash and restart one after another {time}")
            }
            ProcessFault::RollingRestart { .. } => {
                format!("the servers restart one after another {time}, losing their unsynced writes")
            }
            ProcessFault::CrashLoop { target, .. } => {
                format!("{} crashes repeatedly {time}", self.name(target))
            }
            ProcessFault::Slow { target, .. } => format!("{} runs slowly {time}", self.name(target)),
            ProcessFault::ClientCrash { client } => format!("client {client} crashes"),
        }
    }

    fn disk(&self, fault: &DiskFault) -> Option<String> {
        let time = &self.time;
        Some(match *fault {
            DiskFault::BitFlip { target } => format!("one bit on the disk of {} flips", self.name(target)),
            DiskFault::Wipe { target } => format!("{} loses everything on its disk", self.name(target)),
            DiskFault::DiskFull { target } => format!("the disk of {} is full {time}", self.name(target)),
            DiskFault::LoseUnsynced { target, .. } => {
                format!("{} has slow fsyncs {time}, and a power loss half-way", self.name(target))
            }
            DiskFault::TornWrite { target, .. } => format!(
                "{} has slow fsyncs {time}, and a power loss half-way during a write",
                self.name(target)
            ),
            DiskFault::SlowSync { target, .. } => format!("{} has slow fsyncs {time}", self.name(target)),
            DiskFault::FailedSync { target } => format!("an fsync on {} may fail {time}", self.name(target)),
            DiskFault::LyingSync { .. } | DiskFault::Truncate { .. } => return None,
        })
    }
}

fn request(fault: &ClusterFault) -> String {
    let changes = match fault {
        ClusterFault::Reconfigure { change } => std::slice::from_ref(change),
        ClusterFault::Storm { changes } => changes,
    };
    format!("the admin requests: {}", changes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "))
}
