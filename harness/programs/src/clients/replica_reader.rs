//! Puts the questions of a [`ReplicaComparison`] to one server, one at a time.

use std::sync::Arc;
use std::time::Duration;

use squall_clients::calls::{Call, Reply};
use squall_cluster_file::lifecycle::RetryPolicy;
use squall_engine::sans_io::RequestId;
use squall_engine::sim::elapsed;
use squall_engine::trial::RunSettings;

use super::Callers;
use crate::inspection::replica_comparison::{Question, ReplicaComparison};
use crate::inspection::replica_evidence::{Answer, text_of};
use crate::servers::helper_command::HelperCommand;
use crate::servers::machine::Machine;
use squall_cluster_file::replicas::Replicas;

/// The time limit of the `digest` command.
const DIGEST: RetryPolicy = RetryPolicy { limit: Duration::from_secs(10), pause: Duration::ZERO };

#[derive(Debug)]
pub(crate) struct ReplicaReader {
    comparison: Arc<ReplicaComparison>,
    callers: Option<Callers>,
    digest: HelperCommand,
    /// The question that awaits its answer, and the number of its round. The digest before the workload has no round.
    asked: Option<(Question, Option<u64>)>,
}

impl ReplicaReader {
    pub(crate) fn new(
        comparison: &Arc<ReplicaComparison>,
        replicas: &Replicas,
        settings: &RunSettings,
    ) -> Self {
        let callers = replicas.client.as_ref().map(|protocol| Callers::new(protocol, settings));
        Self { comparison: Arc::clone(comparison), callers, digest: HelperCommand::default(), asked: None }
    }

    /// Asks the next question or collects its answer. Returns true if the server may have work to do.
    pub(crate) fn advance(&mut self, machine: &mut Machine) -> bool {
        let is_new = self.asked.is_none();
        if is_new {
            let next = self.comparison.next_question(machine.number).filter(|(.., due)| *due <= elapsed());
            self.asked = next.map(|(question, round, _)| (question, Some(round)));
            if self.comparison.wants_first_digest(machine.number) && machine.is_cluster_ready() {
                self.asked = Some((Question::Digest, None));
            }
        }
        let Some((question, round)) = self.asked.clone() else { return false };
        let (answer, has_acted) = match question {
            Question::Digest => self.run_digest(machine),
            Question::Read(call) => self.read(&call, is_new, machine),
        };
        let Some(answer) = answer else { return is_new || has_acted };
        match round {
            Some(round) => self.comparison.note_answer(machine.number, round, answer),
            None => self.comparison.note_first_digest(answer),
        }
        self.asked = None;
        true
    }

    fn run_digest(&mut self, machine: &mut Machine) -> (Option<Answer>, bool) {
        let cluster = machine.shared_cluster();
        let command = cluster.replicas.as_ref().and_then(|replicas| replicas.digest.as_ref());
        let ended =
            self.digest.advance(machine, ("digest", command.expect("the question has a command")), DIGEST);
        let answer = ended.map(|result| {
            result?;
            match self.digest.output()?.trim() {
                "" => Err("it printed nothing".into()),
                text => Ok(format!("{text:?}")),
            }
        });
        (answer, std::mem::take(&mut self.digest.has_acted))
    }

    fn read(&mut self, call: &Call, is_new: bool, machine: &mut Machine) -> (Option<Answer>, bool) {
        let callers = self.callers.as_mut().expect("the question has a client");
        if is_new && let Err(reply) = callers.begin(RequestId(0), call.clone(), machine) {
            return (Some(answer_of(call, reply)), true);
        }
        let (mut replies, has_acted) = callers.advance(machine);
        (replies.pop().map(|(.., reply)| answer_of(call, reply)), has_acted)
    }

    /// Returns the next time at which the reader has work without any input.
    pub(crate) fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        match &self.asked {
            Some((Question::Digest, _)) => self.digest.continues_at(machine),
            Some((Question::Read(_), _)) => self.callers.as_ref()?.continues_at(machine),
            None => {
                let (.., due) = self.comparison.next_question(machine.number)?;
                Some(machine.now.steady + due.saturating_sub(elapsed()))
            }
        }
    }
}

fn answer_of(call: &Call, reply: Reply) -> Answer {
    match reply {
        Reply::Ok(value) => Ok(text_of(call, value)),
        Reply::Unusable(complaint) => Err(format!("it has a client that {complaint}")),
        Reply::Fail(error) | Reply::Declined(error) | Reply::Info(error) => {
            Err(format!("the client got {error:?}"))
        }
    }
}
