//! The client used in model checking. As in a trial, it sends each request once and follows redirects.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

use squall_model::node::{Effects, Input, Micros, Never, Node, NodeId, Stored};
use squall_workloads::OpError;

use crate::sans_io::message::SansIoMessage;
use crate::sans_io::{OperationOf, RequestId, ResultOf};

use super::Explorable;
use super::history::Ending;
use super::message::{Content, Digested, Message};

/// The time after which a client gives up on an operation.
const TIMEOUT: Micros = Micros::from_millis(1_000);

/// The operation timeout, which is a client's only timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct GiveUp;

/// The settings of a client's connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallerConfig {
    /// A unique connection number. Modulo the server count, it is the index of the server that the client tries first.
    pub(super) process: u32,
    pub(super) servers: u32,
}

#[derive(Clone)]
pub(super) struct Caller<N: Explorable> {
    requests: u64,
    /// The index of the server that the client sends requests to.
    server: u32,
    /// The pending operation and its redirect count.
    open: Option<(Digested<OperationOf<N>>, u32)>,
}

impl<N: Explorable> Node for Caller<N> {
    type Config = CallerConfig;
    type Message = Message<N>;
    type Timer = GiveUp;
    type Record = Never;
    type Invocation = Digested<OperationOf<N>>;
    type Answer = Ending<ResultOf<N>>;
    type Event = Never;

    fn boot(config: &CallerConfig, _: u64, _: &[Stored<Never>], _: &mut Effects<Self>) -> Self {
        Self { requests: 0, server: config.process % config.servers, open: None }
    }

    fn on(&mut self, config: &CallerConfig, _: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let id = |requests| RequestId(u64::from(config.process) << 32 | requests);
        let ending = match (input, &mut self.open) {
            (Input::Invoke(operation), open) => {
                *open = Some((operation, 0));
                effects.arm_after(GiveUp, TIMEOUT);
                None
            }
            (Input::Timer(GiveUp), _) => Some(Ending::Unknown),
            (Input::Message { message, .. }, Some((_, redirections))) => match message.value {
                Content::SansIo(SansIoMessage::Reply(request, result)) if request == id(self.requests) => {
                    match result {
                        Ok(result) => Some(Ending::Returned(Digested::from_data(result))),
                        Err(OpError::NotLeader(leader)) if *redirections < config.servers => {
                            let number = leader.and_then(|name| name.strip_prefix('n')?.parse::<u32>().ok());
                            self.server = number.map_or(self.server + 1, |number| number.wrapping_sub(1))
                                % config.servers;
                            *redirections += 1;
                            None
                        }
                        Err(OpError::Indeterminate(_)) => Some(Ending::Unknown),
                        Err(_) => Some(Ending::Failed),
                    }
                }
                _ => return,
            },
            (Input::Message { .. }, None) => return,
        };
        if let Some(ending) = ending {
            self.open = None;
            effects.cancel(GiveUp);
            effects.answer(ending);
        } else if let Some((operation, _)) = &self.open {
            self.requests += 1;
            let request = SansIoMessage::Request(id(self.requests), operation.value.clone());
            effects.send(NodeId(self.server + 1), Content::SansIo(request).into());
        }
    }
}

impl<N: Explorable> PartialEq for Caller<N> {
    fn eq(&self, other: &Self) -> bool {
        (self.requests, self.server, &self.open) == (other.requests, other.server, &other.open)
    }
}

impl<N: Explorable> Eq for Caller<N> {}

impl<N: Explorable> Hash for Caller<N> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.requests, self.server, &self.open).hash(hasher);
    }
}

impl<N: Explorable> Debug for Caller<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller").field("open", &self.open).finish_non_exhaustive()
    }
}
