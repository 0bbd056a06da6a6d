//! A protocol-independent client that sends each request to one server, and retries with the next server on timeout.

use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use squall_model::node::{Effects, Input, Micros, Never, Node, NodeId, Stored};

/// Trait alias for the messages that clients and servers exchange.
pub(super) trait Content: Clone + Ord + Hash + Debug + 'static {}
impl<M: Clone + Ord + Hash + Debug + 'static> Content for M {}

/// Trait alias for operations and replies.
pub(super) trait Data: Clone + Eq + Hash + Debug + 'static {}
impl<D: Clone + Eq + Hash + Debug + 'static> Data for D {}

/// The timer that makes a client retry with the next server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Retry;

/// The minimum and maximum time before a client retries with the next server.
const RETRY_MIN: Micros = Micros::from_millis(60);
const RETRY_MAX: Micros = Micros::from_millis(120);

/// The settings of a client.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallerConfig<M, O, R> {
    pub(super) servers: u32,
    /// The index of the server that the client tries first.
    pub(super) home: usize,
    pub(super) request: fn(u64, &O) -> M,
    pub(super) answer: fn(&M) -> Option<(u64, R)>,
}

/// The state of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Caller<M, O, R> {
    /// The sequence number of the latest operation.
    number: u64,
    /// The pending operation, and the index of the last server tried.
    open: Option<(O, usize)>,
    types: PhantomData<(M, R)>,
}

impl<M: Content, O: Data, R: Data> Node for Caller<M, O, R> {
    type Config = CallerConfig<M, O, R>;
    type Message = M;
    type Timer = Retry;
    type Record = Never;
    type Invocation = O;
    type Answer = R;
    type Event = Never;

    fn boot(_: &Self::Config, _: u64, _: &[Stored<Never>], _: &mut Effects<Self>) -> Self {
        Self { number: 0, open: None, types: PhantomData }
    }

    fn on(&mut self, config: &Self::Config, _now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        match input {
            Input::Invoke(operation) => {
                self.number += 1;
                self.open = Some((operation, config.home));
            }
            Input::Timer(Retry) => {
                let Some((_, server)) = &mut self.open else { return };
                *server = (*server + 1) % config.servers as usize;
            }
            Input::Message { message, .. } => {
                let answer = (config.answer)(&message).filter(|(number, _)| *number == self.number);
                if let Some((_, reply)) = answer
                    && self.open.take().is_some()
                {
                    effects.cancel(Retry);
                    effects.answer(reply);
                }
                return;
            }
        }
        let (operation, server) = self.open.as_ref().expect("an operation is open");
        let server = NodeId(u32::try_from(*server).expect("few servers") + 1);
        effects.send(server, (config.request)(self.number, operation));
        effects.arm(Retry, RETRY_MIN..=RETRY_MAX);
    }
}
