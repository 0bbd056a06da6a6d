//! Passes what a server logs, sends and receives to the parts of a run that watch it.

use std::sync::atomic::Ordering;

use squall_checker::ViolationKind;
use squall_cluster_file::leader::LeaderDetection;
use squall_engine::facts::{Suspicion, SuspicionKind};
use squall_engine::sans_io::Blame;

use super::Machine;
use crate::inspection::replica_comparison::ReplicaComparison;
use crate::running::program_run::now_ms;
use crate::running::progress::lock;
use crate::running::storm::Storm;

impl Machine {
    fn index(&self) -> usize {
        self.number as usize - 1
    }

    /// Reads new lines of a program on the server's machine. Rules apply only to those of a service.
    pub(super) fn note_lines(&mut self, lines: Vec<String>, is_service: bool) {
        let mut is_elected = false;
        let mut log = lock(&self.run.observers.log);
        for line in lines.iter().filter(|_| is_service) {
            is_elected |= log.note_line(self.index(), now_ms() * 1_000, line);
        }
        let has_breach = log.has_breach();
        drop(log);
        if has_breach {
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

    /// Returns the comparison of replicas, if there is one that repeats reads.
    pub(crate) fn comparison_of_reads(&self) -> Option<&ReplicaComparison> {
        self.run.observers.replicas.as_deref().filter(|comparison| comparison.has_client)
    }

    /// Records data received from another node, for coverage and leader detection. Slows down a message storm.
    pub(crate) fn note_bytes(&mut self, from: u64, bytes: &[u8]) {
        self.run.programs.coverage_features.note_message(bytes);
        self.run.hardware.note_payload(self.number, bytes);
        self.run.hardware.note_traffic(from, self.number, bytes.len());
        let (rules, operations) = (&self.run.hardware.rules, lock(&self.run.activity).operations);
        let Some(Storm { received, latency_ms }) =
            self.received.entry(from).or_default().note(bytes, rules, now_ms(), operations)
        else {
            return;
        };
        let from = u32::try_from(from).expect("few nodes");
        let text =
            format!("received {received} from {}, which suggests a message storm", self.cluster().name(from));
        match latency_ms {
            Some(latency_ms) => {
                let message =
                    format!("{} {text}. Squall has slowed that link down", self.cluster().name(self.number));
                self.run.programs.suspicions.add(Suspicion {
                    kind: SuspicionKind::Storm,
                    subject: String::new(),
                    message,
                });
                self.run.hardware.throttle(from, self.number, latency_ms);
            }
            None => {
                let text = format!(
                    "{text}, and more latency did not end it. If this traffic is normal, pass --duration, which lifts the limit"
                );
                self.fail_for(Blame::Bound, ViolationKind::Storm, text);
            }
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
