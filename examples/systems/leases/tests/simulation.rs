//! A trial that has no clients and checks an invariant instead. With the planted bug, the service times leases with its
//! wall clock.

use std::cell::{Cell, RefCell};
use std::error::Error;
use std::rc::Rc;

use squall::SystemUnderTest;
use squall::prelude::*;
use squall::workloads::NoWorkload;

/// The system under test: the lease service on n1, and two workers.
#[derive(Default)]
struct Leases {
    /// The workers that believe that they hold the lease.
    holders: RefCell<Vec<NodeName>>,
    grants: Cell<u32>,
}

impl System for Leases {
    type Client = ();

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(3)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn Error>> {
        if context.index == 0 {
            return Ok(lease_service::grant(has_bug("wall-clock")).await?);
        }
        let hold = async |time| {
            self.grants.set(self.grants.get() + 1);
            self.holders.borrow_mut().push(context.node.clone());
            tokio::time::sleep(time).await;
            self.holders.borrow_mut().retain(|holder| *holder != context.node);
        };
        Ok(lease_service::work("n1", hold).await?)
    }

    fn probe(&self) -> Result<(), Violation> {
        let [one, other, ..] = &self.holders.borrow()[..] else { return Ok(()) };
        Err(Violation::new("lease", "two-holders", format!("{one} and {other} both hold the lease")))
    }

    /// Requires progress, since a service that grants nothing trivially satisfies the invariant.
    fn settled(&self) -> Result<(), Violation> {
        (self.grants.get() > 1).then_some(()).ok_or(Violation::new("lease", "idle", "no lease was granted"))
    }
}

// The adapter ends here.

fn leases() -> Trial<impl SystemUnderTest<NoWorkload>, NoWorkload> {
    trial(Leases::default, workloads::none())
        .mutants(&["wall-clock"])
        .nemesis("clock-jump,partition,loss,delay")
}

#[test]
fn leases_have_one_holder() {
    leases().seeds(0..8).assert_valid();
}

#[test]
#[should_panic(expected = "both hold the lease")]
fn leases_must_not_expire_by_the_wall_clock() {
    leases()
        .bug("wall-clock")
        .nemesis("clock-jump")
        .shrink_limit(std::time::Duration::from_secs(5))
        .assert_valid();
}
