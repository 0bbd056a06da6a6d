//! Checks state counts against the single-decree Paxos example from the stateright model checker.
//!
//! There are three servers, and each client writes once and then reads once. As in stateright, a global state includes
//! the full client history, so the counts must match exactly.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;

use squall_explore::{Choice, End, Explorer, Input, Limits, Model, Search, Start, Step};

const SERVERS: usize = 3;

type Ballot = (u32, usize);
/// A request number, the client that sent it, and the value to write.
type Proposal = (usize, usize, char);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Content {
    Put(usize, char),
    PutOk(usize),
    Get(usize),
    GetOk(usize, char),
    Prepare(Ballot),
    Prepared(Ballot, Option<(Ballot, Proposal)>),
    Accept(Ballot, Proposal),
    Accepted(Ballot),
    Decided(Ballot, Proposal),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Envelope {
    from: usize,
    to: usize,
    content: Content,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Server {
    ballot: Ballot,
    proposal: Option<Proposal>,
    promises: BTreeMap<usize, Option<(Ballot, Proposal)>>,
    votes: BTreeSet<usize>,
    accepted: Option<(Ballot, Proposal)>,
    is_decided: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Local {
    Server(Server),
    Client { awaited: Option<usize>, requests: usize },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Fact {
    Invoked,
    Returned(Option<char>),
}

/// Each client's operations. An entry records how many operations every other client had already completed, and the
/// result.
type History = BTreeMap<usize, Vec<(BTreeMap<usize, usize>, Option<Option<char>>)>>;

struct Paxos {
    clients: usize,
}

impl Server {
    fn on(&mut self, own: usize, from: usize, content: &Content) -> Vec<(usize, Content)> {
        let peers = |content: Content| {
            (0..SERVERS).filter(|peer| *peer != own).map(|peer| (peer, content.clone())).collect::<Vec<_>>()
        };
        if self.is_decided {
            return match (content, self.accepted) {
                (Content::Get(request), Some((_, (_, _, value)))) => {
                    vec![(from, Content::GetOk(*request, value))]
                }
                _ => Vec::new(),
            };
        }
        match content {
            Content::Put(request, value) if self.proposal.is_none() => {
                self.proposal = Some((*request, from, *value));
                self.ballot = (self.ballot.0 + 1, own);
                self.promises = [(own, self.accepted)].into();
                self.votes.clear();
                peers(Content::Prepare(self.ballot))
            }
            Content::Prepare(ballot) if self.ballot < *ballot => {
                self.ballot = *ballot;
                vec![(from, Content::Prepared(*ballot, self.accepted))]
            }
            Content::Prepared(ballot, accepted) if *ballot == self.ballot => {
                self.promises.insert(from, *accepted);
                if self.promises.len() != SERVERS / 2 + 1 {
                    return Vec::new();
                }
                let newest = self.promises.values().max().expect("promises").map(|(_, proposal)| proposal);
                let proposal = newest.or(self.proposal).expect("a candidate has a proposal");
                self.proposal = Some(proposal);
                self.accepted = Some((*ballot, proposal));
                self.votes.insert(own);
                peers(Content::Accept(*ballot, proposal))
            }
            Content::Accept(ballot, proposal) if self.ballot <= *ballot => {
                self.ballot = *ballot;
                self.accepted = Some((*ballot, *proposal));
                vec![(from, Content::Accepted(*ballot))]
            }
            Content::Accepted(ballot) if *ballot == self.ballot => {
                self.votes.insert(from);
                if self.votes.len() != SERVERS / 2 + 1 {
                    return Vec::new();
                }
                self.is_decided = true;
                let proposal = self.proposal.expect("a leader has a proposal");
                let mut sent = peers(Content::Decided(*ballot, proposal));
                sent.push((proposal.1, Content::PutOk(proposal.0)));
                sent
            }
            Content::Decided(ballot, proposal) => {
                self.ballot = *ballot;
                self.accepted = Some((*ballot, *proposal));
                self.is_decided = true;
                Vec::new()
            }
            _ => Vec::new(),
        }
    }
}

impl Model for Paxos {
    type Local = Local;
    type Message = Envelope;
    type Observer = History;
    type Fact = Fact;

    fn start(&self) -> Start<Self> {
        let servers = (0..SERVERS).map(|_| Local::Server(Server::default()));
        let clients = SERVERS..SERVERS + self.clients;
        let value = |client: usize| ('A'..).nth(client - SERVERS).expect("few clients");
        let put = |client| Envelope {
            from: client,
            to: client % SERVERS,
            content: Content::Put(client, value(client)),
        };
        let history = clients.clone().map(|client| (client, vec![(BTreeMap::new(), None)])).collect();
        Start {
            locals: servers
                .chain(clients.clone().map(|client| Local::Client { awaited: Some(client), requests: 1 }))
                .collect(),
            messages: clients.map(put).collect(),
            observers: vec![history],
        }
    }

    fn receiver(&self, message: &Envelope) -> usize {
        message.to
    }

    fn sender(&self, message: &Envelope) -> usize {
        message.from
    }

    fn servers(&self) -> usize {
        SERVERS
    }

    fn kind(&self, message: &Envelope) -> String {
        format!("{:?}", std::mem::discriminant(&message.content))
    }

    fn choices(&self, _participant: usize, _local: &Local) -> Vec<Choice> {
        Vec::new()
    }

    fn step(&self, participant: usize, local: &Local, input: Input<'_, Envelope>) -> Step<Self> {
        let Input::Message(Envelope { from, content, .. }) = input else {
            unreachable!("there are no choices")
        };
        let mut local = local.clone();
        let (mut sent, mut facts) = (Vec::new(), Vec::new());
        match (&mut local, content) {
            (Local::Server(server), _) => sent = server.on(participant, *from, content),
            (Local::Client { awaited, requests }, Content::PutOk(request)) if *awaited == Some(*request) => {
                let next = (*requests + 1) * participant;
                sent.push(((participant + *requests) % SERVERS, Content::Get(next)));
                (*awaited, *requests) = (Some(next), *requests + 1);
                facts.extend([Fact::Returned(None), Fact::Invoked]);
            }
            (Local::Client { awaited, requests }, Content::GetOk(request, value))
                if *awaited == Some(*request) =>
            {
                (*awaited, *requests) = (None, *requests + 1);
                facts.push(Fact::Returned(Some(*value)));
            }
            (Local::Client { .. }, _) => {}
        }
        let sent =
            sent.into_iter().map(|(to, content)| Envelope { from: participant, to, content }).collect();
        Step { local, sent, facts }
    }

    fn observe(&self, history: &mut History, participant: usize, fact: &Fact) -> Result<(), String> {
        match fact {
            Fact::Invoked => {
                let is_done = |(_, result): &&(BTreeMap<usize, usize>, Option<_>)| result.is_some();
                let done = |(client, own): (&usize, &Vec<_>)| (*client, own.iter().filter(is_done).count());
                let others = history.iter().filter(|(client, _)| **client != participant).map(done);
                let before = others.filter(|(_, count)| *count > 0).collect();
                history.entry(participant).or_default().push((before, None));
            }
            Fact::Returned(result) => {
                let own = history.get_mut(&participant).and_then(|own| own.last_mut());
                own.expect("a result has an operation").1 = Some(*result);
            }
        }
        Ok(())
    }
}

fn search(clients: usize, threads: usize) -> Search {
    let threads = NonZero::new(threads).expect("a thread");
    let limits = Limits { faults: 0, drops_dead_messages: false, threads, ..Limits::default() };
    Explorer::new(Paxos { clients }).search(limits, &mut |_| true)
}

#[test]
fn two_clients_have_as_many_worlds_as_in_stateright() {
    let result = search(2, 1);
    assert_eq!((&result.end, result.worlds()), (&End::Closed, 16_668));
    assert_eq!(result, search(2, 8), "threads change nothing");
}

#[test]
fn three_clients_have_as_many_worlds_as_in_stateright() {
    assert_eq!(search(3, 1).worlds(), 1_194_428);
}

#[test]
#[ignore = "slow: .ci/run"]
fn four_clients_have_as_many_worlds_as_in_stateright() {
    assert_eq!(search(4, 1).worlds(), 2_372_188);
}
