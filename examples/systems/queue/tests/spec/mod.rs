//! The queue's sequential specification: its operations and their correct results.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Op {
    Add(u32),
    Claim,
}

#[derive(Clone)]
pub struct Jobs;

impl squall::checker::Spec for Jobs {
    type Op = Op;
    type Ret = Option<u32>;
    type State = VecDeque<u32>;

    fn init(&self) -> VecDeque<u32> {
        VecDeque::new()
    }

    /// Returns the next state if the operation can produce `result`, which is `None` if the client received no
    /// response.
    fn step(&self, jobs: &VecDeque<u32>, op: &Op, result: Option<&Option<u32>>) -> Option<VecDeque<u32>> {
        let mut jobs = jobs.clone();
        let expected = match op {
            Op::Add(job) => {
                jobs.push_back(*job);
                None
            }
            Op::Claim => jobs.pop_front(),
        };
        result.is_none_or(|result| *result == expected).then_some(jobs)
    }
}
