//! Compares the servers' own copies of the data once the clients are quiet.
//!
//! The comparison proceeds in rounds. In each, every replica answers the same questions. Those on which they disagree
//! are asked again, until the recovery timeout has passed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_clients::calls::{Call, shortened};
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::replicas::Replicas;
use squall_engine::facts::Finding;
use squall_engine::sim::elapsed;
use squall_engine::trial::{FinalHealth, RunResult};

use crate::running::progress::lock;

/// The maximum number of different reads that are repeated on each replica. The latest ones are chosen.
const READS_MAX: usize = 1_000;
/// The pause after the first round. It doubles with each round, up to the maximum.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// How much of their common beginning two answers keep when they are quoted, in characters.
const COMMON_CHARS_MAX: usize = 60;

/// A way to look at a replica.
#[derive(Clone, Debug)]
pub(crate) enum Question {
    Digest,
    Read(Call),
}

impl Question {
    fn key(&self) -> Option<Arc<str>> {
        if let Self::Read(call) = self { call.key().cloned() } else { None }
    }

    fn name(&self) -> String {
        match self {
            Self::Digest => "`digest`".into(),
            Self::Read(call) => match call.key() {
                Some(key) => format!("a local {} of {key}", call.function()),
                None => format!("a local {} {}", call.function(), call.value()),
            },
        }
    }
}

/// A replica's answer, or the reason why it gave none.
pub(crate) type Answer = Result<String, String>;

#[derive(Debug)]
struct Round {
    number: u64,
    due: Duration,
    questions: Vec<Question>,
    /// Each node's answers so far, in the order of the questions.
    answers: BTreeMap<u32, Vec<Answer>>,
}

/// A comparison in progress.
#[derive(Debug)]
struct Attempt {
    round: Round,
    deadline: Duration,
    pause: Duration,
    /// The last time at which any replica answered.
    answered: Duration,
}

#[derive(Debug, Default)]
struct State {
    /// The reads of the keys that clients have used, by name, each with the number of reads before its last use.
    reads: BTreeMap<String, (u64, Call)>,
    read_count: u64,
    attempt: Option<Attempt>,
    rounds: u64,
    has_compared: bool,
    /// Why the replicas could not be compared, if they could not.
    obstacle: Option<String>,
    disputed_key: Option<Arc<str>>,
}

/// The comparison of one run, shared by all its machines.
#[derive(Debug)]
pub(crate) struct ReplicaComparison {
    names: BTreeMap<u32, String>,
    has_digest: bool,
    pub(crate) has_client: bool,
    timeout: Duration,
    /// True if a server may rightly refuse to start, because the plan corrupts its disk.
    may_lack_servers: bool,
    state: Mutex<State>,
}

impl ReplicaComparison {
    pub(crate) fn new(
        cluster: &ClusterFile,
        replicas: &Replicas,
        timeout: Duration,
        may_lack_servers: bool,
    ) -> Arc<Self> {
        Arc::new(Self {
            names: replicas.nodes.iter().map(|node| (*node, cluster.name(*node).to_owned())).collect(),
            has_digest: replicas.digest.is_some(),
            has_client: replicas.client.is_some(),
            timeout,
            may_lack_servers,
            state: Mutex::default(),
        })
    }

    /// Records a call. If it reads stored data, the comparison repeats it on every replica.
    pub(crate) fn note_call(&self, call: &Call) {
        if call.reads_only_stored_data() {
            let mut state = lock(&self.state);
            state.read_count += 1;
            let (name, count) = (Question::Read(call.clone()).name(), state.read_count);
            state.reads.insert(name, (count, call.clone()));
        }
    }

    /// Returns the next question for a node, the number of its round, and the time from which it may be asked.
    pub(crate) fn next_question(&self, node: u32) -> Option<(Question, u64, Duration)> {
        let state = lock(&self.state);
        let round = &state.attempt.as_ref()?.round;
        Some((round.questions.get(round.answers.get(&node)?.len())?.clone(), round.number, round.due))
    }

    pub(crate) fn note_answer(&self, node: u32, round: u64, answer: Answer) {
        if let Some(attempt) =
            lock(&self.state).attempt.as_mut().filter(|attempt| attempt.round.number == round)
        {
            attempt.answered = elapsed();
            attempt.round.answers.entry(node).or_default().push(answer);
        }
    }

    fn new_round(&self, rounds: &mut u64, questions: Vec<Question>, due: Duration) -> Round {
        *rounds += 1;
        Round {
            number: *rounds,
            due,
            questions,
            answers: self.names.keys().map(|node| (*node, Vec::new())).collect(),
        }
    }

    fn begin(&self, state: &mut State, healed_at: Duration) -> Attempt {
        let mut reads: Vec<_> = state.reads.values().collect();
        reads.sort_unstable_by_key(|(count, _)| u64::MAX - count);
        let reads = reads.into_iter().take(READS_MAX).map(|(_, call)| Question::Read(call.clone()));
        let questions = reads.chain(self.has_digest.then_some(Question::Digest)).collect();
        let (now, round) = (elapsed(), self.new_round(&mut state.rounds, questions, elapsed()));
        Attempt { round, deadline: now.max(healed_at) + self.timeout, pause: PAUSE_MIN, answered: now }
    }

    /// Returns each replica's name with its answer to the nth question of a round.
    fn answers<'a>(
        &'a self,
        round: &'a Round,
        nth: usize,
    ) -> impl Iterator<Item = (&'a str, Result<&'a str, &'a str>)> {
        round.answers.iter().map(move |(node, answers)| {
            let answer = answers
                .get(nth)
                .map_or(Err("it did not respond"), |answer| answer.as_deref().map_err(String::as_str));
            (self.names[node].as_str(), answer)
        })
    }

    fn agree(&self, round: &Round, nth: usize) -> bool {
        let first = self.answers(round, nth).next().map(|(_, answer)| answer);
        self.answers(round, nth).all(|(_, answer)| answer.is_ok() && Some(answer) == first)
    }

    /// Returns the first question of a round to which two replicas gave different answers, and describes them.
    fn difference<'a>(&self, round: &'a Round) -> Option<(&'a Question, String)> {
        round.questions.iter().enumerate().find_map(|(nth, question)| {
            let mut given = self.answers(round, nth).filter_map(|(name, answer)| Some((name, answer.ok()?)));
            let (first, one) = given.next()?;
            let (second, other) = given.find(|(_, other)| *other != one)?;
            let [one, other] = where_they_differ(one, other);
            Some((question, format!("{} returns {one} on {first}, but {other} on {second}", question.name())))
        })
    }

    fn first_error(&self, round: &Round) -> Option<String> {
        round.questions.iter().enumerate().find_map(|(nth, question)| {
            let (name, error) =
                self.answers(round, nth).find_map(|(name, answer)| Some((name, answer.err()?)))?;
            Some(format!(
                "{} failed on {name}, because {error}; check [replicas] in the cluster file",
                question.name()
            ))
        })
    }

    /// Adds to the result whether the replicas were compared.
    pub(crate) fn complete(&self, outcome: &mut RunResult) {
        let state = lock(&self.state);
        outcome.activity.get_or_insert_default().has_compared_replicas = Some(state.has_compared);
        if let Some(obstacle) = &state.obstacle {
            let words = format!("not all replicas were compared: {obstacle}");
            outcome.findings.add(if self.may_lack_servers {
                Finding::note(words)
            } else {
                Finding::Undecided { words }
            });
        }
    }
}

impl FinalHealth for ReplicaComparison {
    fn poll(&self, healed_at: Duration) -> Poll<Option<Violation>> {
        let (state, now) = (&mut *lock(&self.state), elapsed());
        let mut attempt = state.attempt.take().unwrap_or_else(|| self.begin(state, healed_at));
        let round = &attempt.round;
        if round.questions.is_empty() {
            state.obstacle = Some("this workload has no read to repeat; set `digest` in [replicas]".into());
            return Poll::Ready(None);
        }
        let is_complete = round.answers.values().all(|answers| answers.len() == round.questions.len());
        if is_complete || now > attempt.answered.max(round.due) + self.timeout {
            let open = (0..round.questions.len()).filter(|nth| !self.agree(round, *nth));
            let open: Vec<Question> = open.map(|nth| round.questions[nth].clone()).collect();
            // A round that began before the deadline may have asked a replica that has caught up since.
            if open.is_empty() || round.due >= attempt.deadline {
                let difference = self.difference(round);
                state.obstacle = self.first_error(round).filter(|_| difference.is_none());
                state.has_compared |= state.obstacle.is_none();
                state.disputed_key = difference.as_ref().and_then(|(question, _)| question.key());
                return Poll::Ready(difference.map(|(_, words)| {
                    let message = format!(
                        "the replicas still differ after {:?} without faults or writes: {words}",
                        self.timeout
                    );
                    Violation::of(CheckKind::Settled, ViolationKind::ReplicasDiffer, message)
                }));
            }
            attempt.round = self.new_round(&mut state.rounds, open, now + attempt.pause);
            attempt.pause = PAUSE_MAX.min(2 * attempt.pause);
        }
        state.attempt = Some(attempt);
        Poll::Pending
    }

    fn disputed_key(&self) -> Option<Arc<str>> {
        lock(&self.state).disputed_key.clone()
    }
}

/// Shortens two different answers so that both show the first difference.
fn where_they_differ(one: &str, other: &str) -> [String; 2] {
    let common = one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
    let skipped = common.saturating_sub(COMMON_CHARS_MAX);
    [one, other].map(|answer| {
        let rest: String = answer.chars().skip(skipped).collect();
        format!("{}{}", if skipped > 0 { "…" } else { "" }, shortened(&rest))
    })
}
