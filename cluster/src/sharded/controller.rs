//! The shard controller: a replicated state machine that creates configurations and keeps their full history.
//!
//! Its replies are cached in client sessions, so a retried change takes effect only once. By default, clients read
//! configurations through the log. Because configurations are immutable, any replica may also send one from its local
//! state to a group or client that only needs to track them.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::bugs::Bugs;
use crate::configuration::{Administration, Configuration, Refusal};
use crate::digest::Digest;
use crate::key_value::{Operation, Reply};
use crate::node::NodeId;
use crate::replica::Machine;
use crate::session::{Execution, Outcome, Request, Shard};

pub use squall_model::sharding::SHARDS;

/// All configurations, and the sessions of the clients that changed them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Controller {
    history: Vec<Arc<Configuration>>,
    sessions: Shard,
}

impl Default for Controller {
    fn default() -> Self {
        Self {
            history: Vec::from([Arc::new(Configuration::empty(SHARDS as usize))]),
            sessions: Shard::default(),
        }
    }
}

impl Controller {
    /// Returns the configuration with the number `num`, or the latest for `None`.
    pub fn configuration(&self, num: Option<u64>) -> Option<&Arc<Configuration>> {
        match num {
            None => self.history.last(),
            Some(num) => self.history.get(usize::try_from(num).ok()?),
        }
    }

    /// Returns the latest configuration.
    ///
    /// # Panics
    ///
    /// Never panics, because configuration 0 always exists.
    pub fn latest(&self) -> &Arc<Configuration> {
        self.history.last().expect("there is always configuration 0")
    }

    fn administer(&mut self, administration: &Administration, bugs: Bugs, replica: NodeId) -> Reply {
        match administration {
            Administration::Query { num } => self.answer(*num),
            Administration::Change(change) => match self.latest().changed(change, bugs, replica) {
                Ok(next) => {
                    assert_eq!(next.num, self.latest().num + 1, "numbers grow by one");
                    self.history.push(Arc::new(next));
                    Reply::Done
                }
                Err(refusal) => Reply::Refused(refusal),
            },
        }
    }

    fn answer(&self, num: Option<u64>) -> Reply {
        match self.configuration(num) {
            Some(configuration) => Reply::Configuration(Arc::clone(configuration)),
            None => Reply::Refused(Refusal::UnknownConfiguration),
        }
    }
}

impl Machine for Controller {
    fn execute(&mut self, request: &Request, bugs: Bugs, replica: NodeId) -> Execution {
        let Operation::Administer(administration) = &request.operation else {
            return Execution { outcome: Some(Outcome::WrongGroup), version: None, evicted: None };
        };
        if let Some(outcome) = self.sessions.stored(request, bugs) {
            return Execution { outcome, version: None, evicted: None };
        }
        let outcome = Outcome::Reply(self.administer(administration, bugs, replica));
        let version = self.sessions.commit(request, &outcome, &[], true, true);
        Execution { outcome: Some(outcome), version, evicted: None }
    }

    fn evaluate(&self, operation: &Operation) -> Reply {
        match operation {
            Operation::Administer(Administration::Query { num }) => self.answer(*num),
            _ => Reply::Done,
        }
    }

    fn sessions(&self) -> &Shard {
        &self.sessions
    }

    fn sessions_mut(&mut self) -> &mut Shard {
        &mut self.sessions
    }

    fn digest(&self) -> u64 {
        let latest = self.latest().digest();
        Digest::new(27).word(self.history.len() as u64).word(latest).word(self.sessions.digest()).finish()
    }

    fn without_sessions(&self) -> Self {
        Self { sessions: self.sessions.without_sessions(), ..self.clone() }
    }
}
