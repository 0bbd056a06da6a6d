//! An example of custom operations. With the planted bug, the server does not fsync a claim.
mod spec;
use spec::{Jobs, Op};
use squall::prelude::*;
use std::{error::Error, rc::Rc, time::Duration};

struct Queue;
impl System for Queue {
    type Client = Session;
    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }
    async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn Error>> {
        Ok(job_queue::serve(!has_bug("claim-not-synced")).await?)
    }
    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
        Ok(Session(node))
    }
}

struct Session(NodeName);
impl Client<Jobs> for Session {
    async fn invoke(&mut self, op: Op) -> Result<Option<u32>, OpError> {
        let stream = job_queue::connect(self.0.as_str()).await.map_err(OpError::definite)?;
        let request = if let Op::Add(job) = op { job.to_string() } else { "claim".into() };
        Ok(job_queue::ask(stream, request).await?.parse().ok())
    }
}
// The adapter ends here.

#[test]
fn queue_hands_out_each_job_once() {
    let draw = |id, draw: &mut Draw| if draw.below(3) == 0 { Op::Add(id) } else { Op::Claim };
    let trial = trial(|| Queue, workloads::custom("jobs", Jobs, draw)).mutants(&["claim-not-synced"]);
    let trial = trial.nemesis("crash,lose-unsynced").clients(3).duration(Duration::from_secs(3)).seeds(0..8);
    trial.assert_valid();
    let flawed = trial.bug("claim-not-synced");
    assert!((0..32).any(|seed| !flawed.clone().seed(seed).run().violations.is_empty()));
}
