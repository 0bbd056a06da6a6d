//! Compares the servers' own copies of the data once the clients are quiet.
//!
//! The comparison proceeds in rounds. In each, every replica answers the same questions. Those on which they disagree
//! are asked again, until the recovery timeout has passed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_clients::calls::{Call, Reply, shortened};
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::replicas::Replicas;
use squall_engine::facts::{AgreeingReplicas, Check, CheckState, Finding, Remedy, traceable};
use squall_engine::sim::elapsed;
use squall_engine::trial::{FinalHealth, RunResult, RunSettings};

use super::replica_evidence::{Answer, Blindness, ReplicaEvidence};
use crate::running::excuses::Excuses;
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

/// How a comparison has ended.
#[derive(Debug)]
enum Conclusion {
    Equal,
    Different,
    /// A replica without an excuse could not be asked, for this reason.
    Unanswered(String),
    /// All replicas but one are excused.
    Excused,
    Blind(Blindness),
}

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
    /// The last time at which any replica answered without an error.
    answered: Duration,
    /// The answers on which the replicas agree so far: the digest, and the local reads by name.
    digest: Option<String>,
    reads: BTreeMap<String, String>,
}

#[derive(Debug, Default)]
struct State {
    /// The reads of the keys that clients have used, by name, each with the number of reads before its last use.
    reads: BTreeMap<String, (u64, Call)>,
    read_count: u64,
    attempt: Option<Attempt>,
    rounds: u64,
    evidence: ReplicaEvidence,
    /// The conclusion of the latest comparison.
    conclusion: Option<Conclusion>,
    disputed_key: Option<Arc<str>>,
    /// The replicas, grouped by their answers to the question on which they differ.
    groups: Vec<AgreeingReplicas>,
}

/// The comparison of one run, shared by all its machines.
#[derive(Debug)]
pub(crate) struct ReplicaComparison {
    names: BTreeMap<u32, String>,
    has_digest: bool,
    has_client: bool,
    timeout: Duration,
    excuses: Arc<Excuses>,
    state: Mutex<State>,
}

impl ReplicaComparison {
    pub(crate) fn new(
        cluster: &ClusterFile,
        replicas: &Replicas,
        settings: &RunSettings,
        excuses: &Arc<Excuses>,
    ) -> Arc<Self> {
        Arc::new(Self {
            names: replicas.nodes.iter().map(|node| (*node, cluster.name(*node).to_owned())).collect(),
            has_digest: replicas.digest.is_some(),
            has_client: replicas.client.is_some(),
            timeout: Duration::from_millis(settings.recovery_ms),
            excuses: Arc::clone(excuses),
            state: Mutex::default(),
        })
    }

    /// Records a call, with the reads that show its effect. The comparison repeats these on every replica, because a written
    /// key must be compared even if no client reads it before a restart repairs it.
    pub(crate) fn note_call(&self, call: &Call, reads_of_its_keys: &[Call]) {
        let mut state = lock(&self.state);
        for read in [call].into_iter().chain(reads_of_its_keys).filter(|read| read.reads_only_stored_data()) {
            let name = Question::Read(read.clone()).name();
            if !call.is_read() {
                state.evidence.forget_read(&name);
            }
            if self.has_client {
                state.read_count += 1;
                let count = state.read_count;
                state.reads.insert(name, (count, read.clone()));
            }
        }
    }

    /// Records the reply to a client's call.
    pub(crate) fn note_reply(&self, call: &Call, reply: &Reply) {
        let Reply::Ok(value) = reply else { return };
        let evidence = &mut lock(&self.state).evidence;
        if call.reads_only_stored_data() {
            evidence.note_read(Question::Read(call.clone()).name(), call, value);
        } else if !call.is_read() {
            evidence.note_write();
        }
    }

    /// Returns true if a node should take the digest now, because no replica has done so before the comparison.
    pub(crate) fn wants_first_digest(&self, node: u32) -> bool {
        let state = lock(&self.state);
        self.has_digest
            && self.names.contains_key(&node)
            && state.rounds == 0
            && !state.evidence.has_first_digest()
    }

    pub(crate) fn note_first_digest(&self, answer: Answer) {
        lock(&self.state).evidence.note_first_digest(answer);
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
            // A silent replica times out on every question, which must not prolong the round.
            if answer.is_ok() {
                attempt.answered = elapsed();
            }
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
        let deadline = now.max(healed_at) + self.timeout;
        Attempt { round, deadline, pause: PAUSE_MIN, answered: now, digest: None, reads: BTreeMap::new() }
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

    /// Groups the replicas that have answered the nth question of a round by their answers.
    fn groups(&self, round: &Round, nth: usize) -> Vec<AgreeingReplicas> {
        let mut servers: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (name, answer) in self.answers(round, nth).filter_map(|(name, answer)| Some((name, answer.ok()?)))
        {
            servers.entry(answer).or_default().push(name.into());
        }
        let groups = servers.into_iter();
        groups
            .map(|(answer, servers)| AgreeingReplicas { servers, values: traceable::find(answer.as_bytes()) })
            .collect()
    }

    /// Returns the index of the first question to which two replicas gave different answers, and describes them.
    fn difference(&self, round: &Round) -> Option<(usize, String)> {
        round.questions.iter().enumerate().find_map(|(nth, question)| {
            let mut given = self.answers(round, nth).filter_map(|(name, answer)| Some((name, answer.ok()?)));
            let (first, one) = given.next()?;
            let (second, other) = given.find(|(_, other)| *other != one)?;
            let [one, other] = where_they_differ(one, other);
            Some((nth, format!("{} returns {one} on {first}, but {other} on {second}", question.name())))
        })
    }

    /// Drops the answers of a round that do not count: those of a server that is no member, and of one that may be down
    /// and has not answered everything.
    fn drop_excused(&self, round: &mut Round) {
        let count = round.questions.len();
        round.answers.retain(|node, answers| {
            let has_answered = answers.len() == count && answers.iter().all(Result::is_ok);
            self.excuses.is_member(*node) && (has_answered || !self.excuses.may_be_down(*node))
        });
    }

    fn first_error(&self, round: &Round) -> Option<String> {
        round.questions.iter().enumerate().find_map(|(nth, question)| {
            let (name, error) =
                self.answers(round, nth).find_map(|(name, answer)| Some((name, answer.err()?)))?;
            Some(format!("{} failed on {name}, because {error}", question.name()))
        })
    }

    /// Records the answers of a round on which the replicas agree, and returns the other questions.
    fn settle(&self, attempt: &mut Attempt) -> Vec<Question> {
        let Attempt { round, digest, reads, .. } = attempt;
        let mut open = Vec::new();
        for (nth, question) in round.questions.iter().enumerate() {
            match (question, self.answers(round, nth).next()) {
                (Question::Digest, Some((_, Ok(text)))) if self.agree(round, nth) => {
                    *digest = Some(text.into())
                }
                (Question::Read(_), Some((_, Ok(text)))) if self.agree(round, nth) => {
                    reads.insert(question.name(), text.into());
                }
                _ => open.push(question.clone()),
            }
        }
        open
    }

    /// Concludes an attempt whose replicas have shown no difference.
    fn conclusion(&self, attempt: &Attempt, evidence: &ReplicaEvidence) -> Conclusion {
        if attempt.round.answers.len() < 2 {
            return Conclusion::Excused;
        }
        if let Some(error) = self.first_error(&attempt.round) {
            return Conclusion::Unanswered(error);
        }
        let of_digest = attempt.digest.as_ref().map(|digest| evidence.test_digest(digest));
        let of_reads = (!attempt.reads.is_empty()).then(|| evidence.test_reads(&attempt.reads));
        let tests: Vec<_> = of_digest.into_iter().chain(of_reads).collect();
        let is_seen = tests.iter().any(Result::is_ok);
        match tests.into_iter().filter_map(Result::err).max_by_key(|blindness| blindness.is_mistake) {
            Some(blindness) if blindness.is_mistake || !is_seen => Conclusion::Blind(blindness),
            _ => Conclusion::Equal,
        }
    }

    /// Adds to the result whether the replicas were compared. A comparison that cannot work keeps the run from passing.
    pub(crate) fn complete(&self, outcome: &mut RunResult) {
        const REMEDY: &str = "check [replicas] in the cluster file";
        let recorded = lock(&self.state);
        let state = match &recorded.conclusion {
            None => CheckState::unreached(),
            Some(Conclusion::Equal) => CheckState::Held,
            Some(Conclusion::Different) => {
                outcome.findings.add(Finding::Disagreement { groups: recorded.groups.clone() });
                CheckState::Failed
            }
            Some(Conclusion::Excused) => CheckState::not_performed(
                Remedy::MoreSeeds,
                "all replicas but one had a corrupt disk or were removed",
            ),
            Some(Conclusion::Unanswered(reason)) => {
                let words = format!("not all replicas were compared: {reason}; {REMEDY}");
                outcome.findings.add(Finding::Undecided { words });
                CheckState::not_performed(Remedy::Configuration, reason)
            }
            Some(Conclusion::Blind(Blindness { reason, is_mistake: true })) => {
                let words = format!("vacuous: the replicas were not compared: {reason}; {REMEDY}");
                outcome.findings.add(Finding::TooLittle { words });
                CheckState::not_performed(Remedy::Configuration, reason)
            }
            Some(Conclusion::Blind(Blindness { reason, .. })) => {
                CheckState::not_performed(Remedy::MoreSeeds, reason)
            }
        };
        outcome.check_results.set(Check::Replicas, state);
    }
}

impl FinalHealth for ReplicaComparison {
    fn poll(&self, healed_at: Duration) -> Poll<Option<Violation>> {
        let (state, now) = (&mut *lock(&self.state), elapsed());
        let mut attempt = state.attempt.take().unwrap_or_else(|| self.begin(state, healed_at));
        let round = &attempt.round;
        if round.questions.is_empty() {
            let reason = "this workload has no read to repeat, and needs `digest`";
            state.conclusion = Some(Conclusion::Unanswered(reason.into()));
            return Poll::Ready(None);
        }
        let is_complete = round.answers.values().all(|answers| answers.len() == round.questions.len());
        if is_complete || now > attempt.answered.max(round.due) + self.timeout {
            let open = self.settle(&mut attempt);
            // A round that began before the deadline may have asked a replica that has caught up since.
            let deadline = attempt.deadline.max(self.excuses.last_addition() + self.timeout);
            if open.is_empty() || attempt.round.due >= deadline {
                self.drop_excused(&mut attempt.round);
                if let Some((nth, words)) = self.difference(&attempt.round) {
                    let question = &attempt.round.questions[nth];
                    state.groups = self.groups(&attempt.round, nth);
                    (state.disputed_key, state.conclusion) = (question.key(), Some(Conclusion::Different));
                    let message = format!(
                        "the replicas still differ after {:?} without faults or writes: {words}",
                        self.timeout
                    );
                    return Poll::Ready(Some(Violation::of(
                        CheckKind::Settled,
                        ViolationKind::ReplicasDiffer,
                        message,
                    )));
                }
                self.settle(&mut attempt);
                state.conclusion = Some(self.conclusion(&attempt, &state.evidence));
                return Poll::Ready(None);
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
