//! A system whose nodes and `probe` share a thread-local variable.

use std::cell::Cell;
use std::error::Error;
use std::rc::Rc;

use squall::checker::{ProcessId, Violation};
use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::workloads::{Client, OpError};
use squall::{NodeContext, NodeName, System};

thread_local!(static LEADERS: Cell<u32> = const { Cell::new(0) });

struct AllLead;
struct Idle;

impl System for AllLead {
    type Client = Idle;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(2)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn Error>> {
        squall::host::fs::write("/data/role", "leader").await?;
        LEADERS.set(LEADERS.get() + 1);
        Ok(())
    }

    async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Idle, OpError> {
        Ok(Idle)
    }

    fn probe(&self) -> Result<(), Violation> {
        if LEADERS.get() < 2 { Ok(()) } else { Err(Violation::new("leaders", "two", "two leaders".to_owned())) }
    }
}

impl Client<KvSpec> for Idle {
    async fn invoke(&mut self, _: KvOp) -> Result<KvRet, OpError> {
        std::future::pending().await
    }
}

pub fn main() {
    let outcome = squall::trial(|| AllLead, squall::workloads::register(1)).nemesis("none").duration_ms(100).run();
    println!("{:?}", outcome.violations.iter().map(|violation| &violation.message).collect::<Vec<_>>());
}
