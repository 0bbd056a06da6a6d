//! Passes what a server logs, sends and receives to the parts of a run that watch it.

use std::sync::atomic::Ordering;

use squall_checker::ViolationKind;
use squall_cluster_file::leader::LeaderDetection;
use squall_engine::facts::{Suspicion, SuspicionKind};
use squall_engine::sans_io::Blame;
use squall_engine::sim::StormSign;

use super::Machine;
use crate::inspection::replica_comparison::ReplicaComparison;
use crate::running::program_run::now_ms;
use crate::running::progress::lock;
use crate::running::storm::Storm;

impl Machine {
    fn index(&self) -> usize {
        self.number as usize - 1
    }

    /// Reads new lines of a program on the server's machine. Rules see only the `whole_lines` of a service.
    pub(super) fn note_lines(&mut self, lines: Vec<String>, whole_lines: &[Option<String>]) {
        let mut is_elected = false;
        let mut log = lock(&self.run.observers.log);
        for line in whole_lines {
            match line {
                Some(line) => is_elected |= log.note_line(self.index(), now_ms() * 1_000, line),
                None => log.note_long_line(),
            }
        }
        let ends_run = log.ends_run();
        drop(log);
        if ends_run {
            self.fail_for(Blame::Elsewhere, ViolationKind::Output, "logged a line that breaks a rule".into());
        }
        match self.cluster().leader_detection(self.number) {
            Some(LeaderDetection::Text(text)) if lines.iter().any(|line| line.contains(text)) => {
                self.win_election()
            }
            None if is_elected => self.run.hardware.note_election(self.number),
            _ => {}
        }
        self.run.hardware.note_lines(self.number, lines);
    }

    /// Records that the server has sent data to another machine, or replied to a client.
    pub(crate) fn note_output(&self) {
        lock(&self.run.observers.log).note_output(self.index(), now_ms() * 1_000);
    }

    pub(super) fn update_durability(&self) {
        lock(&self.run.observers.log).advance(
            self.index(),
            now_ms() * 1_000,
            self.run.hardware.last_delay_us(self.number),
        );
    }

    /// Records that the server's process has ended, if it had started.
    pub(crate) fn note_stop(&self) {
        self.update_durability();
        lock(&self.run.observers.log).note_stop(self.index());
    }

    /// Records that the server starts. The rules forget its earlier lines if its disk may have lost synced data.
    pub(super) fn note_restart_in_log(&self) {
        self.note_stop();
        if self.run.hardware.excuses.note_start(self.number) {
            lock(&self.run.observers.log).forget(self.index());
        }
    }

    pub(crate) fn replica_comparison(&self) -> Option<&ReplicaComparison> {
        self.run.observers.replicas.as_deref()
    }

    /// Records data received from another node, for coverage and leader detection. Reports a message storm.
    pub(crate) fn note_bytes(&mut self, from: u64, bytes: &[u8]) {
        self.run.programs.coverage_features.note_message(bytes);
        self.run.hardware.note_payload(self.number, bytes);
        self.run.hardware.note_traffic(from, self.number, bytes.len());
        let (rules, operations) = (&self.run.hardware.rules, lock(&self.run.activity).operations);
        let Some(Storm { received, is_overrun }) =
            self.received.entry(from).or_default().note(bytes, rules, now_ms(), operations)
        else {
            return;
        };
        let [to, from] =
            [self.number, u32::try_from(from).expect("few nodes")].map(|node| self.cluster().name(node));
        let message = format!("{to} received {received} from {from}, which suggests a message storm");
        let kind = SuspicionKind::Storm;
        self.run.programs.suspicions.add(Suspicion {
            kind,
            subject: String::new(),
            message: message.clone(),
        });
        if self.run.observers.ends_at_storm {
            self.fail_for(Blame::Elsewhere, ViolationKind::Storm, format!("received {received} from {from}"));
        } else {
            self.run.hardware.note_storm(self.number, StormSign { message, is_overrun });
        }
    }

    /// Returns true if this server was the most recent one to report becoming the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.election > 0 && self.election == self.run.elections.load(Ordering::Relaxed)
    }

    /// Records whether the server claims to be the leader.
    pub(crate) fn set_leading(&mut self, is_leading: bool) {
        if !is_leading {
            self.election = 0;
        } else if !self.is_leader() {
            self.win_election();
        }
    }

    fn win_election(&mut self) {
        self.election = self.run.elections.fetch_add(1, Ordering::Relaxed) + 1;
        lock(&self.run.activity).note_leader(self.number);
    }
}
