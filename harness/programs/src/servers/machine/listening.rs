//! Detects that a server has started to listen, which is the first condition of its readiness.

use std::sync::Arc;
use std::time::Duration;

use squall_engine::sim::elapsed;

use super::Machine;
use crate::servers::readiness::UnmetCondition;
use squall_cluster_file::ports::PortKind;
use squall_cluster_file::role::Condition;

/// In real-time mode, the interval between connection probes to a server that is not yet known to be up.
const PROBE: Duration = Duration::from_millis(500);
/// The remedy for servers that bind to localhost and cannot be changed.
const SHARE_LOCALHOST: &str =
    ", or remove `port` so that the nodes share localhost, and list their ports in `client_ports`";

impl Machine {
    /// Checks whether the server has started listening, and updates its readiness state.
    pub(crate) fn check_listening(&mut self) {
        if !self.health(|health| {
            health.meets(Condition::Started) && matches!(health.unmet, Some(UnmetCondition::Listener(_)))
        }) {
            return;
        }
        let (run, node) = (Arc::clone(&self.run), self.number);
        let port = run.cluster.serves_clients(node).then(|| run.ports.of(node, PortKind::Client));
        let mut is_listening =
            run.routes(node).has_listened(node, port) || port.is_none() && self.has_reached_others;
        let is_checked = self.role().check.is_some();
        // A role that serves no clients is not required to use the network.
        is_listening |= port.is_none()
            && run.cluster.has_roles
            && (is_checked || self.health(|health| health.has_settled()));
        // Nor is the node of a Rust test, whose clients wait for the first response.
        is_listening |= run.cluster.rust.is_some();
        if run.is_in_real_time() && self.now.steady >= self.probed + PROBE {
            self.probed = self.now.steady;
            is_listening |= self.connect(PortKind::Client).is_ok()
                || port.is_none() && self.connect(PortKind::Peer).is_ok();
        }
        let unmet = match port {
            Some(port) if self.listens_only_on_localhost(port) => format!(
                "listened on {}:{port}, only on localhost; bind 0.0.0.0 or {{host}}{}",
                run.ports.host(node),
                if run.cluster.has_roles { "" } else { SHARE_LOCALHOST }
            ),
            _ if is_listening || port.is_some_and(|port| self.works_without(port)) => {
                return self
                    .health(|health| health.unmet = is_checked.then_some(UnmetCondition::Success(None)));
            }
            Some(port) if !run.cluster.has_roles && run.routes(node).has_listened(node, None) => format!(
                "listened on its client port, {port}, only on another port; if each node has its own client \
                 port, list them in `client_ports`, without `port`"
            ),
            _ => return,
        };
        self.health(|health| health.unmet = Some(UnmetCondition::Listener(unmet)));
    }

    /// Records that the service has started. If it has been ready before, it must show that again: by listening if it has
    /// ever done so, or else by passing its check or by staying up.
    pub(crate) fn note_service_start(&self) {
        let listeners = self.listener_count();
        let repeats_check = listeners == 0 && self.role().check.is_some();
        self.health(|health| {
            health.exits.note_start(elapsed());
            health.note_restart(listeners, repeats_check);
        });
    }

    /// Returns true if the service has been restarted, and has not become ready again.
    pub(crate) fn is_restarting(&self) -> bool {
        let listeners = self.listener_count();
        self.health(|health| health.is_restarting(listeners))
    }

    /// Returns true once every node has been ready, even if the clients do not wait for that.
    pub(crate) fn is_cluster_ready(&self) -> bool {
        self.run.readiness.are_all_ready() && !self.is_cluster_forming()
    }

    fn listener_count(&self) -> u64 {
        self.run.routes(self.number).ask(self.number, |routes| routes.listener_count(self.number))
    }

    /// Returns true if other machines cannot reach `port`, because it is bound to a loopback address.
    fn listens_only_on_localhost(&self, port: u16) -> bool {
        self.run.ports.has_own_addresses()
            && self.run.routes(self.number).ask(port, |routes| routes.is_only_local(port))
    }

    /// Returns true if this machine is up although it has not listened on `port`, which may belong to another role.
    fn works_without(&self, port: u16) -> bool {
        if !self.role().is_port_optional || !self.health(|health| health.has_settled()) {
            return false;
        }
        let has_listened = |node, port| self.run.routes(node).has_listened(node, port);
        match (1..=self.cluster().servers).find(|node| has_listened(*node, Some(port))) {
            Some(owner) => self.cluster().role(owner).name != self.role().name,
            // The role that owns the port may be waiting for this one.
            None => self.has_reached_others || has_listened(self.number, None),
        }
    }
}
