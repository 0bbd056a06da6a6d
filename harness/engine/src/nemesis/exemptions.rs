//! Keeps faults away from the servers that are exempt from them.
//!
//! This happens during the run, because a plan may aim at the leader, or at the server that reaches a trigger.

use super::fault_spec::FaultSpec;
use super::selection::FaultSelection;
use super::steps::SurfaceCall;
use super::surface::Endpoint;

/// The servers that are exempt from all faults, or from some kinds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Exemptions {
    /// If set, the servers from this index on, and all clients, are exempt from all faults.
    pub(crate) spared: Option<usize>,
    /// The faults that each server may get, by index.
    pub(crate) selections: Vec<FaultSelection>,
}

impl Exemptions {
    /// Returns how many of the servers faults can reach.
    pub(super) fn reached(&self, servers: usize) -> usize {
        self.spared.unwrap_or(servers)
    }

    /// Limits what a resolved fault's crashes lose, or returns the reason for withholding it.
    pub(super) fn restrict(&self, mut fault: FaultSpec, servers: usize) -> Result<FaultSpec, String> {
        let reached = self.reached(servers);
        let affected = match fault.targets()[..] {
            [target] if target.server() >= reached => return Err(format!("no fault reaches {target}")),
            [target] => target.server()..target.server() + 1,
            _ if fault.restarts_servers() => 0..reached,
            // A side of a partition may include exempt servers, whose links stay up.
            _ => 0..0,
        };
        for server in affected {
            let Some(selection) = self.selections.get(server) else { continue };
            if selection.excludes(&fault) {
                return Err(format!("the role of {} excludes this fault", Endpoint::Server(server)));
            }
            if let Some(loss) = fault.loss_mut() {
                *loss = selection.limit_loss(*loss);
            }
        }
        Ok(fault)
    }

    /// Returns false if a step of the fault concerns an exempt client, or a link of an exempt server.
    pub(super) fn allows(&self, fault: &FaultSpec, call: &SurfaceCall) -> bool {
        let is_exempt = |end: &Endpoint| {
            let Endpoint::Server(server) = *end else { return false };
            self.spared.is_some_and(|first| server >= first)
                || self.selections.get(server).is_some_and(|selection| selection.excludes(fault))
        };
        match call {
            SurfaceCall::Cut { from, to }
            | SurfaceCall::Link { from, to, .. }
            | SurfaceCall::Shape { from, to, .. }
            | SurfaceCall::Reset { from, to }
            | SurfaceCall::ResetAtMessage { from, to, .. } => !is_exempt(from) && !is_exempt(to),
            SurfaceCall::CrashClient { .. } => self.spared.is_none(),
            _ => true,
        }
    }
}
