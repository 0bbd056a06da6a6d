//! The reasons for which a run shows nothing about its system: a node has left the simulation, or the test is set up wrongly.

use squall_checker::{Verdict, Violation};

use crate::sim::SETUP_CHECK;
use crate::trial::config::{HOSTED_MODE, OWN_MODE};
use crate::trial::outcome::Outcome;
use crate::trial::phase::RunPhase;
use crate::trial::simulated_thread::in_place;

use super::Run;

impl Run {
    /// Returns the reason for which the run has no verdict, with its remedy.
    pub(super) fn doubt(&self) -> Option<String> {
        if let Some(escape) = squall_still::escape() {
            let node =
                escape.node.and_then(|node| self.names.get(node)).map_or("the software", String::as_str);
            let (act, place, remedy) = (escape.act, in_place(&escape.place), escape.remedy);
            return Some(format!("{node} leaves the simulation: it {act}{place}. {remedy}"));
        }
        let mistake = self.violations.iter().find_map(|violation| self.mistake(violation))?;
        Some(format!("error in the setup: {mistake}"))
    }

    /// Describes the mistake in the setup that a violation stands for, if it does.
    fn mistake(&self, Violation { check, kind, message, .. }: &Violation) -> Option<String> {
        let is_own = [HOSTED_MODE, OWN_MODE].contains(&self.plan.config.mode.as_str());
        let is_starting = self.phases.last().is_some_and(|(phase, _)| *phase == RunPhase::Start);
        match (check.as_str(), kind.as_str()) {
            (SETUP_CHECK, _) => Some(message.clone()),
            ("panic", "error") if is_own && is_starting => Some(format!(
                "{message}. That was before the first operation and the first fault: check the paths, ports and names in `serve`"
            )),
            (_, "hang") => {
                let (server, port) = self.world.as_ref()?.borrow().unreachable_port()?;
                let node = self.names.get(server)?;
                Some(format!(
                    "{node} listens on port {port} of a loopback address, which other hosts cannot reach. Bind 0.0.0.0:{port}"
                ))
            }
            _ => None,
        }
    }
}

/// Takes the verdict of a run away. What the checks have found may be a consequence of the doubt.
pub(super) fn make_unknown(outcome: &mut Outcome, doubt: String) {
    (outcome.verdict, outcome.remarks) = (Verdict::Unknown, vec![doubt]);
    outcome.violations.clear();
    outcome.checks.clear();
}
