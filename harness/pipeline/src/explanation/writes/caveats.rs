//! Reasons why the response that an observation names may not be the wrong one.

use super::path::Stage;
use super::{WriteTrace, responder, traceable_values};
use crate::explanation::cause::Cause;
use crate::explanation::step::Step;

impl WriteTrace<'_> {
    /// Returns a sentence for each caveat, and adds the steps that support it.
    pub(super) fn caveats(&self, cause: &mut Cause) -> Vec<String> {
        self.possible_proxy().into_iter().chain(self.overlapping_write(cause)).collect()
    }

    /// Detects a server that passed the write on, and then became leader before it responded.
    fn possible_proxy(&self) -> Option<String> {
        let node = self.outcome.node;
        let election = self.leadership(&self.outcome).filter(|_| self.disputed.is_own_witness())?;
        let sent = self.path.first(node, Stage::Sent, election.at_us.checked_sub(1)?)?;
        let peer = sent.message()?.peer.as_ref()?;
        Some(format!(
            "{node} had sent the write to {peer} before it became leader, so it may only have relayed the answer"
        ))
    }

    /// Detects a read that returned the value of a write that was concurrent with the missing one. Either order of the
    /// writes is then possible, and only an earlier read contradicts this one.
    fn overlapping_write(&self, cause: &mut Cause) -> Option<String> {
        let (lines, write) = (&self.run.outcome.lines, self.disputed.write);
        let [returned] = traceable_values(&lines[self.disputed.reader.success?].value)[..] else {
            return None;
        };
        let other = self.run.operations.iter().find(|one| {
            let line = &lines[one.invocation];
            line.f == "write"
                && traceable_values(&line.value) == [returned]
                && returned != self.disputed.value
        })?;
        let overlaps = other.success.is_none() || other.ended_us >= Some(write.invoked_us);
        let earlier = self.disputed.last_seen.filter(|_| overlaps)?;
        let (node, at_us) = responder(self.run, earlier)?;
        cause.steps.push(Step::begins(other));
        for operation in [other, earlier].into_iter().filter(|one| one.success.is_some()) {
            cause
                .steps
                .extend(responder(self.run, operation).map(|place| Step::answer(place, operation, None)));
        }
        Some(format!(
            "{} may have taken effect after that write; the wrong answer would then be that of {node} to client {} at {} ms",
            other.call,
            earlier.client,
            at_us / 1_000
        ))
    }
}
