//! Detects why a run is inconclusive: a node escaped the simulation, or the test is misconfigured.

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_libc_shim::OWN_PROCESSES;
use squall_model::node::Micros;

use crate::facts::{Finding, GapCause};
use crate::sim::in_place;
use crate::trial::phase::RunPhase;

use super::hosts::RunHosts;

/// The end time of the first simulation step, during which all nodes start.
const FIRST_STEP: Micros = Micros::from_millis(1);

/// Returns the first reason why the run is inconclusive, with a suggested fix. Later reasons usually follow from it.
///
/// `findings` stopped the run in `phase`. `is_own` is true if the user's code starts the nodes, and so may be at fault.
pub(super) fn reason(
    findings: &[Finding],
    is_own: bool,
    phase: RunPhase,
    hosts: &RunHosts,
) -> Option<Finding> {
    if let Some(escape) = squall_libc_shim::escape() {
        let node = escape.node.and_then(|node| hosts.names.get(node)).map_or("the software", String::as_str);
        let (act, place, remedy) = (escape.act, in_place(&escape.place), escape.remedy);
        let words = format!("{node} escapes the simulation: it {act}{place}. {remedy}");
        let cause = if escape.is_of_thread_local { GapCause::ThreadLocal } else { GapCause::Escape };
        return Some(Finding::Gap { cause, words });
    }
    findings.iter().find_map(|finding| match finding.violation() {
        Some(violation) => {
            let words = format!("setup error: {}", mistake(violation, is_own, phase, hosts)?);
            Some(Finding::Gap { cause: GapCause::Setup, words })
        }
        None => finding.is_gap().then(|| finding.clone()),
    })
}

/// Describes the test setup error that a violation indicates, if any.
fn mistake(violation: &Violation, is_own: bool, phase: RunPhase, hosts: &RunHosts) -> Option<String> {
    let Violation { check, kind, message, .. } = violation;
    let is_starting = phase == RunPhase::Start;
    match (CheckKind::named(check), ViolationKind::named(kind)) {
        (Some(CheckKind::Panic), Some(ViolationKind::Error)) if is_own && is_starting => Some(format!(
            "{message}. This happened before the first operation and the first fault: check the \
             paths, ports and names in `serve`"
        )),
        (Some(CheckKind::Panic), _) if is_own && hosts.now() <= FIRST_STEP => Some(format!(
            "{message}. This happened before the first operation and the first fault. If `serve` \
             sets a static variable that an earlier node or run has set, {OWN_PROCESSES}"
        )),
        (_, Some(ViolationKind::Hang)) if is_own && squall_libc_shim::has_met_static_thread() => {
            Some(format!(
                "{message}, but a node may wait for a thread in a static variable. In this program, \
             such a thread received work after the node that started it had stopped. Create it in \
             `serve`, or {OWN_PROCESSES}"
            ))
        }
        (_, Some(ViolationKind::Hang)) => {
            let (server, port) = hosts.world.borrow().unreachable_port()?;
            let node = hosts.names.get(server)?;
            Some(format!(
                "{node} listens on port {port} of a loopback or IPv6-only address, which other hosts cannot reach. Bind 0.0.0.0:{port}"
            ))
        }
        _ => None,
    }
}
