//! Process faults: server and client crashes, pauses, and slow servers.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use super::{Downtime, FaultDefinition};
use crate::nemesis::FaultKindSpec;
use crate::nemesis::budget::{ELECTION_MS, ServiceImpact, cost_of_one_ms};
use crate::nemesis::draw::{FaultSampler, SHORTEST_MS, SampledFault, small};
use crate::nemesis::fault_spec::FaultSpec;
use crate::nemesis::model::{Guarantees, NOT_GUARANTEED, Tolerance, TopologySpec};
use crate::nemesis::steps::{Endpoints, FaultStep, SurfaceCall, alternate, at_once};
use crate::nemesis::target::Target;
use crate::nemesis::validate::{COST_US_MAX, FaultCheck, PlanError, SPAN_MS_MAX};
use crate::nemesis::words::FaultField;
use crate::systems::{Capability, SystemDescription};

/// The choices for the maximum thread stall in a slow program, in microseconds.
const STALLS_US: [u64; 3] = [3_000, 30_000, 300_000];

/// The records that a server's disk loses in a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskLoss {
    /// No records are lost. The process died but the machine did not, so even unsynced writes survive.
    #[default]
    Nothing,
    /// Unsynced records are lost, although a prefix of them may survive.
    Unsynced,
    /// Like [`Unsynced`](Self::Unsynced), but a torn prefix of the first lost record remains on disk.
    Torn,
}

/// A crash, a pause or a slow server.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum ProcessFaultSpec {
    /// One server crashes, and starts again when the fault ends.
    Crash {
        /// The server that crashes.
        target: Target,
        /// The records that the server's disk loses in the crash.
        loss: DiskLoss,
    },
    /// One client crashes and restarts immediately, losing its state.
    ClientCrash {
        /// The zero-based index of the client that crashes.
        client: u32,
    },
    /// One server crashes and restarts repeatedly.
    CrashLoop {
        /// The server that crashes.
        target: Target,
        /// How long a server stays down after each crash, in milliseconds.
        down_ms: u64,
        /// How long the server runs before it crashes again, in milliseconds.
        up_ms: u64,
        /// The records that the server's disk loses in each crash.
        loss: DiskLoss,
    },
    /// All servers crash at the same time, and start again when the fault ends.
    CrashAll {
        /// The records that each disk loses in the crash.
        loss: DiskLoss,
    },
    /// The servers crash and restart one at a time, evenly spaced over the fault's duration.
    RollingRestart {
        /// How long a server stays down after each crash, in milliseconds.
        down_ms: u64,
        /// The records that the server's disk loses in each crash.
        loss: DiskLoss,
    },
    /// One server is suspended. Its messages and timers are queued until it resumes.
    Pause {
        /// The server that is paused.
        target: Target,
    },
    /// One server takes longer to handle each message and timer. In a program, threads stall at random syscalls
    /// instead.
    Slow {
        /// The server that is slow.
        target: Target,
        /// The extra processing time per message or timer, in microseconds. For programs, the maximum thread stall.
        cost_us: u64,
    },
}

impl FaultDefinition for ProcessFaultSpec {
    fn kinds(&self) -> Vec<FaultKindSpec> {
        let kind =
            |name, servers_min, summary, draw| FaultKindSpec::new(self, name, servers_min, summary, draw);
        vec![match self {
            Self::Crash { .. } => kind("crash", 1, "one server crashes and restarts", |draw| {
                let (target, loss) = draw_target_and_loss(draw);
                draw.lasting(Self::Crash { target, loss }, SHORTEST_MS..=1_500)
            }),
            Self::ClientCrash { .. } => {
                kind("client-crash", 1, "one client crashes and abandons its pending operation", |draw| {
                    draw_target_and_loss(draw);
                    let client = small(draw.random.below(u64::from(draw.topology.clients)));
                    draw.lasting(Self::ClientCrash { client }, SHORTEST_MS..=SHORTEST_MS)
                })
            }
            Self::CrashLoop { .. } => kind("crash-loop", 1, "one server crashes repeatedly", |draw| {
                let (target, loss) = draw_target_and_loss(draw);
                let (down_ms, up_ms) = (draw.length_ms(20..=150), draw.length_ms(50..=400));
                draw.lasting(Self::CrashLoop { target, down_ms, up_ms, loss }, 300..=1_200)
            }),
            Self::CrashAll { .. } => kind("crash-all", 1, "all servers crash at once and restart", |draw| {
                let (_, loss) = draw_target_and_loss(draw);
                draw.lasting(Self::CrashAll { loss }, SHORTEST_MS..=400)
            }),
            Self::RollingRestart { .. } => {
                kind("rolling-restart", 2, "servers crash and restart one at a time", draw_rolling_restart)
            }
            Self::Pause { .. } => {
                kind("pause", 1, "one server is paused, as with SIGSTOP; its messages are queued", |draw| {
                    let (target, _) = draw_target_and_loss(draw);
                    draw.lasting(Self::Pause { target }, SHORTEST_MS..=1_500)
                })
            }
            Self::Slow { .. } => {
                kind("slow", 1, "one server takes longer for each message and timer", |draw| {
                    let (target, _) = draw_target_and_loss(draw);
                    let cost_us = if draw.topology.system.has_programs {
                        *draw.random.pick(&STALLS_US)
                    } else {
                        draw.length_ms(100..=600) << draw.style.doublings
                    };
                    draw.lasting(Self::Slow { target, cost_us }, 200..=4_000)
                })
            }
        }]
    }

    fn fields(&mut self) -> Vec<FaultField<'_>> {
        use FaultField as Field;
        match self {
            Self::Crash { target, loss } => vec![Field::Target(target), Field::DiskLoss(loss)],
            Self::ClientCrash { client } => vec![Field::Client(client)],
            Self::CrashLoop { target, down_ms, up_ms, loss } => vec![
                Field::Target(target),
                Field::Word("down"),
                Field::Time(down_ms),
                Field::Word("up"),
                Field::Time(up_ms),
                Field::DiskLoss(loss),
            ],
            Self::CrashAll { loss } => vec![Field::EveryServer, Field::DiskLoss(loss)],
            Self::RollingRestart { down_ms, loss } => {
                vec![Field::EveryServer, Field::Word("down"), Field::Time(down_ms), Field::DiskLoss(loss)]
            }
            Self::Pause { target } => vec![Field::Target(target)],
            Self::Slow { target, cost_us } => vec![Field::Target(target), Field::ByCost(cost_us)],
        }
    }

    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError> {
        match self {
            Self::Crash { .. } | Self::CrashAll { .. } | Self::Pause { .. } => Ok(()),
            Self::ClientCrash { client } => check.client(*client),
            Self::CrashLoop { down_ms, up_ms, .. } => {
                check.time("down_ms", *down_ms, 1)?;
                check.time("up_ms", *up_ms, 1)?;
                check.repetitions(down_ms + up_ms)
            }
            Self::RollingRestart { down_ms, .. } => {
                let each_ms = check.planned.for_ms / u64::from(check.topology.servers);
                check.number("down_ms", *down_ms, 1, each_ms.min(SPAN_MS_MAX))
            }
            Self::Slow { cost_us, .. } => check.number("cost_us", *cost_us, 1, COST_US_MAX),
        }
    }

    fn tolerance(&self, guarantees: Guarantees) -> Tolerance {
        // The primary and the backup keep their state in memory: it is lost when both are down.
        let loses_state = SystemDescription::of_protocol(guarantees.mode).has_diskless_replicas
            && matches!(self, Self::CrashAll { .. });
        if loses_state { Tolerance::Never(NOT_GUARANTEED) } else { Tolerance::Always }
    }

    fn impact(&self, for_ms: u64, topology: &TopologySpec) -> ServiceImpact {
        match self {
            Self::Crash { target, .. } | Self::CrashLoop { target, .. } | Self::Pause { target } => {
                ServiceImpact::total(cost_of_one_ms(Some(*target), for_ms, topology))
            }
            Self::ClientCrash { .. } => ServiceImpact::NONE,
            Self::CrashAll { .. } => ServiceImpact::total(for_ms + ELECTION_MS),
            Self::RollingRestart { .. } => ServiceImpact::total(for_ms * 3 / 4),
            Self::Slow { cost_us, .. } => {
                let servers = u64::from(topology.servers);
                // Only a small fraction of a program's system calls stall.
                let is_program = topology.system.has_programs;
                let cost_us = if is_program { cost_us / 100 } else { *cost_us };
                ServiceImpact::slows(for_ms * (cost_us / 20).min(100) / 100 / servers.div_ceil(2))
            }
        }
    }

    fn steps(&self, for_ms: u64, endpoints: &Endpoints) -> Vec<FaultStep> {
        at_once([match self {
            Self::Crash { target, loss } => SurfaceCall::Crash { server: target.server(), loss: *loss },
            Self::ClientCrash { client } => SurfaceCall::CrashClient { client: *client as usize },
            Self::Pause { target } => SurfaceCall::Pause { server: target.server() },
            Self::Slow { target, cost_us } => {
                SurfaceCall::Slow { server: target.server(), cost_us: *cost_us }
            }
            Self::CrashLoop { target, down_ms, up_ms, loss } => {
                let server = target.server();
                let crash = [SurfaceCall::Crash { server, loss: *loss }];
                return alternate(for_ms, (*down_ms, &crash), (*up_ms, &[SurfaceCall::Start { server }]));
            }
            Self::CrashAll { loss } => {
                let crash = |server| SurfaceCall::Crash { server, loss: *loss };
                return at_once((0..endpoints.servers).map(crash));
            }
            Self::RollingRestart { down_ms, loss } => {
                return rolling_restart(*down_ms, *loss, for_ms, endpoints.servers);
            }
        }])
    }

    fn downtime(&self) -> Option<(Target, Downtime)> {
        match self {
            Self::Crash { target, .. } => Some((*target, Downtime::Full)),
            Self::CrashLoop { target, .. } => Some((*target, Downtime::Partial)),
            Self::Pause { target } => Some((*target, Downtime::Paused)),
            Self::ClientCrash { .. }
            | Self::CrashAll { .. }
            | Self::RollingRestart { .. }
            | Self::Slow { .. } => None,
        }
    }

    fn capability(&self) -> Capability {
        if matches!(self, Self::Pause { .. } | Self::Slow { .. }) {
            Capability::Hosts
        } else {
            Capability::Basic
        }
    }

    fn for_whole_run(&self) -> Option<FaultSpec> {
        let Self::Slow { target, cost_us } = self else { return None };
        Some(Self::Slow { target: *target, cost_us: (*cost_us).min(500) }.into())
    }

    fn milder(&self) -> Vec<FaultSpec> {
        match self {
            Self::Crash { target, loss: DiskLoss::Nothing } => vec![Self::Pause { target: *target }.into()],
            Self::CrashLoop { target, loss, .. } => {
                [vec![Self::Crash { target: *target, loss: *loss }.into()], self.with_milder_losses()]
                    .concat()
            }
            Self::Crash { .. } | Self::CrashAll { .. } | Self::RollingRestart { .. } => {
                self.with_milder_losses()
            }
            Self::ClientCrash { .. } | Self::Pause { .. } | Self::Slow { .. } => Vec::new(),
        }
    }
}

impl ProcessFaultSpec {
    /// Returns this fault with each milder disk loss, the mildest first.
    fn with_milder_losses(&self) -> Vec<FaultSpec> {
        let with_loss = |milder: DiskLoss| {
            let mut fault = self.clone();
            let (Self::Crash { loss, .. }
            | Self::CrashLoop { loss, .. }
            | Self::CrashAll { loss }
            | Self::RollingRestart { loss, .. }) = &mut fault
            else {
                return None;
            };
            (milder < std::mem::replace(loss, milder)).then(|| fault.into())
        };
        [DiskLoss::Nothing, DiskLoss::Unsynced].into_iter().filter_map(with_loss).collect()
    }
}

fn rolling_restart(down_ms: u64, loss: DiskLoss, for_ms: u64, servers: usize) -> Vec<FaultStep> {
    let count = servers as u64;
    // A fault that fires late is shorter than planned. Each server must be up again before the next one crashes.
    let down_ms = down_ms.min((for_ms / count).max(1));
    let mut steps = Vec::new();
    for (nth, server) in (0..).zip(0..servers) {
        let begin_ms = for_ms * nth / count;
        steps.push((begin_ms, SurfaceCall::Crash { server, loss }));
        steps.push((begin_ms + down_ms, SurfaceCall::Start { server }));
    }
    steps.sort_by_key(|(at_ms, _)| *at_ms);
    steps
}

/// Samples a target server and a disk loss mode. Every process fault samples these first, even if unused.
fn draw_target_and_loss(draw: &mut FaultSampler<'_>) -> (Target, DiskLoss) {
    let losses = [DiskLoss::Nothing, DiskLoss::Unsynced, DiskLoss::Unsynced, DiskLoss::Torn];
    (draw.target(), *draw.random.pick(&losses))
}

fn draw_rolling_restart(draw: &mut FaultSampler<'_>) -> SampledFault {
    let (_, loss) = draw_target_and_loss(draw);
    let down_ms = draw.length_ms(30..=200);
    let servers = u64::from(draw.topology.servers);
    let for_ms = draw.fault_ms(servers * 60..=servers * 350);
    // Each server's share of the duration may be shorter than the sampled downtime.
    let down_ms = down_ms.min((for_ms / servers).max(1));
    (ProcessFaultSpec::RollingRestart { down_ms, loss }.into(), for_ms)
}
