//! Single-server mode: one durable server without replication.
//!
//! Each mutation is persisted before its reply is sent, and a restart replays the records. A server whose disk was
//! wiped or corrupted has lost acknowledged writes, so it permanently rejects all requests.

use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::event::Event;
use crate::explored::Explored;
use crate::ids::{Ballot, Slot};
use crate::message::Message;
use crate::node::{Context, Effects, Input, Micros, Never, Node, NodeId, Stored};
use crate::replies::Replies;
use crate::server_view::ServerView;
use crate::session::{Outcome, Request, Shard};

/// The configuration of the server.
#[derive(Clone, Debug)]
pub struct SingleConfig {
    /// The address of the server.
    pub id: NodeId,
    /// The enabled planted bugs.
    pub bugs: Bugs,
}

/// A record that the server persists to disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SingleRecord {
    /// Identifies the node that owns the disk. Written once, before the first boot.
    Identity {
        /// The address of the node that owns the disk.
        node: NodeId,
    },
    /// An executed mutation.
    Executed(Request),
}

/// Returns the records to write to a new disk before the first boot.
pub fn identity_records(config: &SingleConfig) -> Vec<SingleRecord> {
    assert!(!config.id.is_client(), "the address of a server is below those of clients");
    vec![SingleRecord::Identity { node: config.id }]
}

/// The number of mutations that the planted bug [`Bug::AcceptedBeforeSync`] collects before it writes them.
const DEFERRED_MAX: usize = 3;

/// The state of the server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Single {
    shard: Shard,
    serves: bool,
    deferred: Vec<SingleRecord>,
}

impl Node for Single {
    type Config = SingleConfig;
    type Message = Message;
    type Timer = Never;
    type Record = SingleRecord;
    type Invocation = Never;
    type Answer = Never;
    type Event = Event;

    fn boot(
        config: &SingleConfig,
        incarnation: u64,
        disk: &[Stored<SingleRecord>],
        effects: &mut Effects<Self>,
    ) -> Self {
        let known = disk
            .iter()
            .any(|stored| stored.intact && stored.record == Some(SingleRecord::Identity { node: config.id }));
        let corrupt = disk.iter().any(Stored::is_corrupt);
        let trusted = (known || config.bugs.has(Bug::WipedReplicaVotes))
            && (!corrupt || config.bugs.has(Bug::ChecksumUnchecked));
        let mut single = Self { shard: Shard::default(), serves: trusted, deferred: Vec::new() };
        let context = &mut Context { config, now: Micros(0), effects };
        context.effects.event(Event::Booted {
            incarnation,
            promised: Ballot::ZERO,
            accepted: Vec::new().into(),
            learner: !trusted,
            snapshot: Slot::ZERO,
        });
        if trusted {
            let dropped = usize::from(config.bugs.has(Bug::LastRecordDropped) && disk.len() > 1);
            for stored in &disk[..disk.len() - dropped] {
                if let Some(SingleRecord::Executed(request)) = &stored.record
                    && request.seq > 0
                {
                    single.execute(context, request);
                }
            }
        }
        single
    }

    fn on(&mut self, config: &SingleConfig, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let context = &mut Context { config, now, effects };
        match input {
            Input::Message { from, message: Message::Request(request) } if self.serves => {
                self.on_request(context, from, &request);
            }
            Input::Message { .. } => {}
            Input::Timer(timer) => match timer {},
            Input::Invoke(never) => match never {},
        }
    }
}

impl Single {
    fn on_request(&mut self, context: &mut Context<'_, Self>, from: NodeId, request: &Request) {
        assert!(self.serves, "a server that lost its disk does not serve");
        let version = self.shard.version();
        let Some(outcome) = self.execute(context, request) else { return };
        if self.shard.version() > version {
            self.persist(context, SingleRecord::Executed(request.clone()));
        }
        context.effects.reply(from, request, outcome);
    }

    fn execute(&mut self, context: &mut Context<'_, Self>, request: &Request) -> Option<Outcome> {
        let execution = self.shard.execute(request, context.config.bugs);
        let is_newest = |version| version == self.shard.version();
        assert!(execution.version.is_none_or(is_newest), "the last mutation has the newest version");
        context.effects.executed(request, &execution);
        execution.outcome
    }

    fn persist(&mut self, context: &mut Context<'_, Self>, record: SingleRecord) {
        if context.config.bugs.has(Bug::AcceptedBeforeSync) {
            self.deferred.push(record);
            if self.deferred.len() >= DEFERRED_MAX {
                self.deferred.drain(..).for_each(|record| context.effects.persist(record));
            }
            return;
        }
        context.effects.persist(record);
    }
}

impl Explored for Single {
    fn ignores_incarnation(_config: &SingleConfig) -> bool {
        true
    }
}

impl ServerView for Single {
    fn role(&self) -> &'static str {
        if self.serves { "server" } else { "refusing" }
    }

    fn is_leader(&self) -> bool {
        self.serves
    }

    fn applied(&self) -> Slot {
        Slot(self.shard.version())
    }

    fn state_digest(&self) -> u64 {
        self.shard.digest()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ids::ClientId;
    use crate::key_value::{Operation, Reply};
    use crate::node::Output;

    const CLIENT: NodeId = NodeId(NodeId::FIRST_CLIENT);

    /// Test fixture: a server and its disk. Records are durable immediately.
    struct Script {
        config: SingleConfig,
        disk: Vec<Stored<SingleRecord>>,
        node: Single,
    }

    impl Script {
        fn new(bugs: Bugs) -> Self {
            let config = SingleConfig { id: NodeId(1), bugs };
            let records = identity_records(&config).into_iter();
            let disk: Vec<_> = records.map(Stored::new).collect();
            let node = Single::boot(&config, 1, &disk, &mut Effects::new());
            Self { config, disk, node }
        }

        fn reboot(&mut self) {
            self.node = Single::boot(&self.config, 2, &self.disk, &mut Effects::new());
        }

        fn ask(&mut self, request: &Request) -> Option<Outcome> {
            let mut effects = Effects::new();
            let message = Message::Request(request.clone());
            self.node.on(&self.config, Micros(0), Input::Message { from: CLIENT, message }, &mut effects);
            effects.writes.into_iter().for_each(|write| write.apply(&mut self.disk));
            effects.outputs.into_iter().find_map(|output| match output {
                Output::Send { message: Message::Response { outcome, .. }, .. } => Some(outcome),
                _ => None,
            })
        }
    }

    fn append(client: u64, seq: u64) -> Request {
        let element = i64::try_from(client * 100 + seq).expect("small");
        Request { client: ClientId(client), seq, operation: Operation::Append { key: "k".into(), element } }
    }

    const DONE: Option<Outcome> = Some(Outcome::Reply(Reply::Done));

    #[test]
    fn restart_remembers_data_and_sessions() {
        let mut script = Script::new(Bugs::NONE);
        assert_eq!(script.ask(&append(1, 1)), DONE);
        let before = script.node.clone();
        script.reboot();
        assert_eq!(script.node, before);
        assert_eq!(script.ask(&append(1, 1)), DONE);
        assert_eq!(script.node.shard.version(), 1);
    }

    #[test]
    fn reads_and_retries_write_nothing() {
        let mut script = Script::new(Bugs::NONE);
        script.ask(&append(1, 1));
        script.ask(&append(1, 1));
        script.ask(&Request { client: ClientId(1), seq: 2, operation: Operation::Get { key: "k".into() } });
        assert_eq!(script.disk.len(), 2);
    }

    #[test]
    fn wiped_or_corrupt_server_rejects_requests() {
        let mut script = Script::new(Bugs::NONE);
        script.ask(&append(1, 1));
        script.disk[1].intact = false;
        script.reboot();
        assert_eq!((script.ask(&append(1, 2)), script.node.role()), (None, "refusing"));
        script.disk.clear();
        script.reboot();
        assert_eq!(script.ask(&append(1, 2)), None);
    }

    #[test]
    fn bugs_of_storage_lose_writes() {
        for bug in [Bug::AcceptedBeforeSync, Bug::LastRecordDropped] {
            let mut script = Script::new(Bugs::new(&[bug]));
            assert_eq!(script.ask(&append(1, 1)), DONE);
            script.reboot();
            assert_eq!(script.node.shard.version(), 0, "{bug:?}");
        }
    }

    proptest! {
        /// Restarts and retries do not change the state or the replies.
        #[test]
        fn restarts_and_retries_are_invisible(script in prop::collection::vec((1..4_u64, 0..4_u8), 0..40)) {
            let (mut subject, mut model) = (Script::new(Bugs::NONE), Shard::default());
            let mut seqs = [0_u64; 4];
            for (client, action) in script {
                let index = usize::try_from(client).expect("small");
                match action {
                    0 => subject.reboot(),
                    1 if seqs[index] > 0 => prop_assert_eq!(subject.ask(&append(client, seqs[index])), DONE),
                    _ => {
                        seqs[index] += 1;
                        let request = append(client, seqs[index]);
                        let expected = model.execute(&request, Bugs::NONE).outcome;
                        prop_assert_eq!(subject.ask(&request), expected);
                    }
                }
            }
            prop_assert_eq!(subject.node.shard, model);
        }
    }
}
