//! A node panic or a transient invariant violation makes a run invalid, and the history is preserved.
//!
//! Tokio catches panics in spawned tasks, so without this check such a run could be reported as valid.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value, Verdict, Violation};
use squall::workloads::{Client, OpError, append};
use squall::{NodeContext, NodeName, System, trial};

/// A store in shared memory. Its only node panics after some time, in a spawned task or in its main task.
#[derive(Debug, Default)]
struct Fragile {
    data: Rc<RefCell<BTreeMap<String, Vec<i64>>>>,
    /// True if the panic happens in a spawned task.
    in_a_task: bool,
    /// True if the node briefly violates an invariant instead of panicking.
    breaks_invariant: bool,
}

impl System for Fragile {
    type Client = Memory;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: Rc<Self>, _context: NodeContext) -> Result<(), Box<dyn std::error::Error>> {
        let fuse = async {
            tokio::time::sleep(std::time::Duration::from_millis(700)).await;
            panic!("the fuse has blown");
        };
        if self.breaks_invariant {
            std::future::pending().await
        } else if self.in_a_task {
            tokio::task::spawn_local(fuse);
            std::future::pending().await
        } else {
            fuse.await
        }
    }

    async fn connect(self: Rc<Self>, _node: NodeName, _process: ProcessId) -> Result<Memory, OpError> {
        Ok(Memory(Rc::clone(&self.data)))
    }

    fn probe(&self) -> Result<(), Violation> {
        let elements: usize = self.data.borrow().values().map(Vec::len).sum();
        if !self.breaks_invariant || elements != 10 {
            return Ok(());
        }
        Err(Violation {
            check: "probe".into(),
            kind: "ten".into(),
            key: None,
            message: "there are ten elements".into(),
            operations: Vec::new(),
            edges: Vec::new(),
            steps: Vec::new(),
            longest_order: Vec::new(),
        })
    }
}

#[derive(Debug)]
struct Memory(Rc<RefCell<BTreeMap<String, Vec<i64>>>>);

impl Client<KvSpec> for Memory {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        tokio::time::sleep(std::time::Duration::from_millis(3)).await;
        let mut data = self.0.borrow_mut();
        match op {
            KvOp::Get { key } => Ok(KvRet::Value(data.get(&*key).cloned().map_or(Value::Nil, Value::list))),
            KvOp::Append { key, value: Value::Int(element) } => {
                data.entry(key.to_string()).or_default().push(element);
                Ok(KvRet::Done)
            }
            _ => Err(OpError::Definite("not supported".into())),
        }
    }
}

fn outcome(in_a_task: bool) -> squall::Outcome {
    trial(move || Fragile { in_a_task, ..Fragile::default() }, append(1))
        .nemesis("none")
        .duration(Duration::from_secs(2))
        .run()
}

#[test]
fn a_panic_of_a_spawned_task_is_found() {
    let outcome = outcome(true);
    assert_eq!(outcome.verdict, Verdict::Invalid);
    assert_eq!(outcome.violations[0].check, "panic");
    assert!(
        outcome.violations[0].message.contains("the fuse has blown"),
        "{}",
        outcome.violations[0].message
    );
    assert!(outcome.violations[0].message.contains("tests/rust/panics.rs"), "the message names the file");
    assert!(outcome.operations.ok > 10, "the history so far is kept");
}

#[test]
fn a_panic_of_the_main_task_is_found() {
    let outcome = outcome(false);
    assert_eq!(outcome.verdict, Verdict::Invalid);
    assert!(outcome.violations[0].message.contains("the fuse has blown"));
}

#[test]
fn an_invariant_that_is_broken_for_a_moment_is_noticed() {
    let store = || Fragile { breaks_invariant: true, ..Fragile::default() };
    let outcome = trial(store, append(1)).nemesis("none").duration(Duration::from_secs(2)).run();
    assert_eq!(outcome.verdict, Verdict::Invalid);
    assert_eq!(outcome.violations.len(), 1, "{:?}", outcome.violations);
    assert_eq!(outcome.violations[0].check, "probe");
    assert!(outcome.operations.ok > 20, "the run continues");
}
