//! Plants each kind of false statement that explanations have made, next to a similar true one.

use serde_json::{Value, json};
use squall_engine::trial::{Actor, HistoryLine, RunResult};

use super::*;
use crate::observed::roles::{Role, RoleSource};

const VALUE: u32 = 9_000_001;

/// A recording of the servers n1 to n3 and of client 0. Times are in milliseconds.
struct Recording(RunResult);

impl Recording {
    fn new() -> Self {
        Self(RunResult::empty(["n1", "n2", "n3"].map(Into::into).into()))
    }

    fn entry(&mut self, at_ms: u64, (node, what, peer): (&str, &str, &str), text: &str) -> &mut TraceEvent {
        let values = squall_engine::facts::traceable::find(text.as_bytes());
        let content = json!({"datagram": {"excerpt": {"bytes": text.len(), "text": text, "is_cut": false, "values": values}}});
        let entry =
            json!({"time": at_ms * 1_000, "node": node, "what": what, "peer": peer, "content": content});
        self.0.trace.push_mut(serde_json::from_value(entry).unwrap())
    }

    /// Adds a message that takes 1 ms, and returns the claim that it arrives.
    fn message(&mut self, at_ms: u64, from: &str, to: &str, text: &str) -> Claim {
        self.entry(at_ms, (from, "send", to), text);
        Claim::Traced { event: self.entry(at_ms + 1, (to, "receive", from), text).clone().into(), id: None }
    }

    fn event(&mut self, at_ms: u64, server: usize, what: Value) {
        let (what, trace_position) = (serde_json::from_value(what).unwrap(), self.0.trace.len());
        self.0.node_events.push(ServerEvent { time_us: at_ms * 1_000, server, trace_position, what });
    }

    fn election(&mut self, at_ms: u64, server: usize) -> RoleChange {
        self.event(at_ms, server, json!({"log": {"line": "became leader"}}));
        let node = self.0.nodes[server].clone();
        RoleChange { at_us: at_ms * 1_000, node, role: Role::Leader, term: None, source: RoleSource::Log }
    }

    /// Adds an operation that lasts for the whole run.
    fn operation(&mut self, ending: &'static str, value: Value) -> usize {
        for (kind, time) in [("invoke", 0), (ending, 1_000_000_000)] {
            let (index, process, f, value) =
                (self.0.lines.len(), Actor::Process(0), "f".into(), value.clone());
            self.0.lines.push(HistoryLine {
                index,
                time,
                process,
                kind,
                f,
                key: None,
                value,
                node: None,
                error: None,
            });
        }
        self.0.lines.len() - 2
    }

    fn partition(&mut self, id: u32) {
        let fault = json!({"id": id, "family": "partition", "description": "", "targets": [], "start_us": 0, "effective": 1});
        self.0.faults.push(serde_json::from_value(fault).unwrap());
    }

    fn holds(&self, at_ms: u64, claim: &Claim) -> bool {
        ClaimChecker { run: &self.0, clients: 1 }.holds(at_ms * 1_000, claim)
    }
}

#[test]
fn a_leader_answers_only_if_its_message_has_the_result() {
    let mut run = Recording::new();
    let (empty, full) = (run.operation("ok", Value::Null), run.operation("ok", VALUE.into()));
    run.message(10, "n1", "n3", "commit 9000001");
    run.message(11, "n3", "c0", "");
    let answers = |node: &str, operation| Claim::Answers { node: node.into(), operation };
    assert!(run.holds(11, &answers("n3", empty)) && run.holds(10, &answers("n1", full)));
    assert!(!run.holds(10, &answers("n1", empty)));
}

#[test]
fn a_leader_that_has_heard_from_its_successor_may_have_stepped_down() {
    let mut run = Recording::new();
    let claim = Claim::StaleLeader { election: run.election(1, 1), successor: run.election(20, 0) };
    run.message(50, "n1", "n2", "heartbeat");
    assert!(run.holds(40, &claim) && !run.holds(60, &claim));
}

#[test]
fn a_forwarder_need_not_keep_a_write_that_nobody_acknowledged() {
    let mut run = Recording::new();
    let [acknowledged, open] = ["ok", "info"].map(|ending| Claim::Accepted {
        node: "n2".into(),
        value: VALUE,
        operation: run.operation(ending, VALUE.into()),
    });
    assert!(run.holds(9, &acknowledged) && !run.holds(9, &open));
}

#[test]
fn a_server_that_is_down_receives_nothing() {
    let mut run = Recording::new();
    let received = |has| Claim::HasReceived { node: "n2".into(), value: VALUE, has };
    run.event(5, 1, json!({"crash": {"loss": "nothing", "has_files": true}}));
    let missed = run.message(10, "n1", "n2", "9000001");
    run.event(15, 1, json!({"boot": {}}));
    let delivered = run.message(20, "n1", "n2", "9000001");
    assert!(!run.holds(11, &missed) && !run.holds(11, &received(true)) && run.holds(11, &received(false)));
    assert!(run.holds(21, &delivered) && run.holds(21, &received(true)) && !run.holds(21, &received(false)));
}

#[test]
fn a_flapping_link_that_carries_messages_is_not_partitioned() {
    let mut run = Recording::new();
    run.partition(7);
    run.entry(10, ("n1", "send", "n2"), "").faults.push(7);
    run.message(50, "n1", "n2", "");
    let partitioned = |peer: &str| Claim::Partitioned { node: "n1".into(), peer: peer.into() };
    assert!(run.holds(20, &partitioned("n2")));
    assert!(!run.holds(52, &partitioned("n2")) && !run.holds(20, &partitioned("n3")));
}

#[test]
fn a_run_with_many_faults_does_not_consist_of_four() {
    let mut run = Recording::new();
    (0..31).for_each(|id| run.partition(id));
    assert!(run.holds(1, &Claim::FaultCount(31)) && !run.holds(1, &Claim::FaultCount(4)));
}

#[test]
fn messages_that_differ_after_their_quote_are_no_repetition() {
    let (mut run, long) = (Recording::new(), format!("9000001 {}", "x".repeat(200)));
    for (at_ms, end) in [(10, "a"), (20, "b"), (30, "a")] {
        run.message(at_ms, "n1", "n2", &format!("{long}{end}"));
    }
    let claim = Claim::Repeats { id: VALUE.to_string(), first_us: 10_000 };
    assert!(!run.holds(10, &claim) && !run.holds(20, &claim) && run.holds(30, &claim));
    let silent = Claim::Silent { node: "n1".into(), id: Some(VALUE.to_string()), to_us: u64::MAX };
    assert!(!run.holds(20, &silent) && run.holds(30, &silent));
}

#[test]
fn a_file_claim_needs_the_right_file_and_the_right_change() {
    let mut run = Recording::new();
    let changes = json!({"changes": [
        {"time_us": 1_000, "server": 0, "by": "program", "values": {"file": "wal", "added": [VALUE], "removed": []}},
        {"time_us": 9_000, "server": 0, "by": "power-loss", "values": {"file": "wal", "added": [], "removed": [VALUE]}},
    ]});
    run.0.stored_values = serde_json::from_value(changes).unwrap();
    let file =
        |file: &str, change| Claim::File { node: "n1".into(), value: VALUE, file: file.into(), change };
    assert!(run.holds(1, &file("wal", FileChange::Written)) && run.holds(9, &file("wal", FileChange::Lost)));
    assert!(
        !run.holds(1, &file("log", FileChange::Written)) && !run.holds(9, &file("wal", FileChange::Removed))
    );
    let holds = Claim::Holds { node: "n1".into(), value: VALUE, files: vec!["wal".into()] };
    assert!(run.holds(5, &holds) && !run.holds(10, &holds));
    run.event(9, 0, json!({"crash": {"loss": "unsynced", "has_files": true}}));
    run.event(9, 0, json!({"boot": {}}));
    let restarts = |files| Claim::Restarts { node: "n1".into(), value: VALUE, files };
    assert!(run.holds(9, &restarts(Vec::new())) && !run.holds(9, &restarts(vec!["wal".into()])));
}
