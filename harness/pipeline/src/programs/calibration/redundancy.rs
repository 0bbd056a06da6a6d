//! Finds the outages in spite of which a cluster accepts writes, and whether all its servers answer reads, so that seeds
//! require no more than that.
//!
//! A cluster that fails over without quorums is not tested. Its ability to do so depends on state that Squall cannot see,
//! such as whether the backup is up to date, or how long ago the last failover was.

use squall_checker::Verdict;
use squall_engine::nemesis::{DiskLoss, EndingEvent, FaultSpec, ProcessFaultSpec, Target};
use squall_engine::trial::{RunResult, RunSpec};

use super::{CALM_MS, Calibration, DOWN_MS, IN_FLIGHT_US, TIMEOUT_MS, acknowledged_writes, add_fault};
use crate::swarm::system_facts::{Failover, Measurements, Redundancy};

const PURPOSE: &str = "tests which servers may be down (calibration)";
/// Each server takes a run, so only this many are tried.
const SERVERS_MAX: u32 = 7;
/// How long a healthy server may take to answer a read, in milliseconds. Followers that reject reads use all of it.
const ANSWER_MS: u64 = 1_000;

impl Calibration<'_> {
    pub(super) fn measure_redundancy(&self) -> Redundancy {
        let mut servers = 0..self.servers();
        match self.failover() {
            _ if !(2..=SERVERS_MAX).contains(&self.servers()) => Redundancy::Without(Vec::new()),
            Failover::Never => {
                Redundancy::Without(servers.filter(|server| self.is_dispensable(*server)).collect())
            }
            Failover::AfterMs(_)
                if self.servers() > 2
                    && self.facts.monitors == 0
                    && servers.all(|server| self.needs_only_a_quorum(server)) =>
            {
                Redundancy::Quorums
            }
            Failover::AfterMs(_) | Failover::Unknown => Redundancy::Without(Vec::new()),
        }
    }

    /// Returns true if a healthy cluster completes its final reads without failing over.
    pub(super) fn reads_through_every_server(&self) -> bool {
        // Applications have such a round of their own.
        if self.servers() < 2 || self.facts.is_application {
            return false;
        }
        let mut plan = self.idle_plan(CALM_MS);
        let config = &mut plan.config;
        (config.recovery_ms, config.rules.checks.final_reads_ms) = (ANSWER_MS, Some(ANSWER_MS));
        config.rules.checks.every_server_answers = true;
        self.measure("tests whether every server answers (calibration)", &plan, has_passed)
    }

    /// Returns true if a healthy cluster accepts a write while this server is down.
    fn is_dispensable(&self, server: u32) -> bool {
        let mut plan = self.idle_plan(CALM_MS);
        add_outage(&mut plan, EndingEvent::FinalReadsDone, server);
        self.measure(PURPOSE, &plan, has_passed)
    }

    /// Returns true if this server accepts no write on its own, and the others accept one after they have traded places
    /// with it. They must then survive the loss of another server.
    fn needs_only_a_quorum(&self, server: u32) -> bool {
        let mut plan = self.idle_plan(CALM_MS + DOWN_MS);
        plan.config.rules.clients.script_timeout_ms =
            u32::try_from(TIMEOUT_MS).ok().and_then(std::num::NonZeroU32::new);
        for other in (0..self.servers()).filter(|other| *other != server) {
            add_fault(&mut plan, (CALM_MS, DOWN_MS), None, crash(other));
        }
        add_outage(&mut plan, EndingEvent::FaultsEnded, server);
        add_outage(&mut plan, EndingEvent::FinalReadsDone, (server + 1) % self.servers());
        self.measure(PURPOSE, &plan, |outcome| {
            let Some(first) = outcome.faults.first() else { return false };
            let alone = first.start_us + IN_FLIGHT_US..first.end_us.unwrap_or(u64::MAX);
            has_passed(outcome)
                && !acknowledged_writes(outcome).any(|line| alone.contains(&(line.time / 1_000)))
        })
    }
}

fn crash(server: u32) -> FaultSpec {
    ProcessFaultSpec::Crash { target: Target::Server(server), loss: DiskLoss::Nothing }.into()
}

fn add_outage(plan: &mut RunSpec, event: EndingEvent, server: u32) {
    let last_ms = plan.config.duration_ms - 1;
    add_fault(plan, (last_ms, 1), Some(event.trigger()), crash(server));
}

fn has_passed(outcome: &RunResult) -> bool {
    outcome.verdict() < Verdict::Unknown
}
