//! Reads plans of schema 1, which encode in names what later schemas store in fields.
//!
//! | What | Its form in schema 1 |
//! |---|---|
//! | The settings of a workload | They follow its name, after a colon. |
//! | Write-once keys | They are implied by the key count. |
//! | A node that is exempt from a planted bug | `BUG except NODE` |
//! | A trigger with a pattern | The event name `log /PATTERN/` |
//! | An operator action | A delay of the message kind `operator-NAME`, and then of the name of a maintenance task |

use squall_model::node::NodeId;
use squall_workloads::choice::WorkloadChoice;

use crate::nemesis::{
    Action, FaultSpec, LinkFaultSpec, Links, PlannedFaultSpec, ServerFault, TriggerEvent, TriggerSpec,
};
use crate::trial::{EnabledBug, RunSettings, RunSpec};

/// The key count in mode `servers`, unless the keys are write-once.
const SERVER_KEYS: u32 = 3;
const ACTION_PREFIX: &str = "operator-";

impl RunSettings {
    /// Migrates settings from schema 1.
    fn migrated(mut self) -> Self {
        if self.workload_settings.is_empty() {
            let choice = WorkloadChoice::parse(&self.workload);
            self = self.with_workload(choice);
        }
        if self.system().has_machines && self.workload == "register" && self.keys > SERVER_KEYS {
            self.workload_settings.write_once_from = Some(SERVER_KEYS);
        }
        for bug in self.bugs.iter_mut().filter(|bug| bug.except.is_none()) {
            *bug = decoded_bug(&bug.name);
        }
        self
    }
}

impl<T> RunSpec<T> {
    /// Migrates a plan from schema 1.
    pub(crate) fn migrated(self) -> Self {
        Self {
            config: self.config.migrated(),
            faults: self.faults.into_iter().map(decoded).collect(),
            ..self
        }
    }
}

/// Parses a node name: `n2` for server 2, `c5` for client 5.
fn parse_node(text: &str) -> Option<NodeId> {
    let number = |digits: &str| digits.parse::<u32>().ok().filter(|number| *number < NodeId::FIRST_CLIENT);
    if let Some(client) = text.strip_prefix('c') {
        return number(client).map(|client| NodeId(NodeId::FIRST_CLIENT + client));
    }
    number(text.strip_prefix('n')?).filter(|server| *server > 0).map(NodeId)
}

/// Parses a planted bug from its schema 1 name.
fn decoded_bug(text: &str) -> EnabledBug {
    let sparing =
        |(name, node): (&str, &str)| Some(EnabledBug { name: name.into(), except: Some(parse_node(node)?) });
    text.split_once(" except ").and_then(sparing).unwrap_or_else(|| EnabledBug::everywhere(text))
}

/// Decodes a trigger from its schema 1 encoding.
fn decoded_trigger(trigger: TriggerSpec) -> TriggerSpec {
    let parts = trigger.event.name().and_then(|name| name.strip_suffix('/')?.split_once(" /"));
    match parts.and_then(|(word, pattern)| TriggerEvent::with_pattern(word, pattern)) {
        Some(event) => TriggerSpec { event, ..trigger },
        None => trigger,
    }
}

/// Decodes a planned fault and its trigger from their schema 1 encoding.
fn decoded(planned: PlannedFaultSpec) -> PlannedFaultSpec {
    PlannedFaultSpec { on: planned.on.map(decoded_trigger), fault: decoded_fault(planned.fault), ..planned }
}

/// Returns the operator action that a fault encodes, or else the fault itself.
fn decoded_fault(fault: FaultSpec) -> FaultSpec {
    let FaultSpec::Link(LinkFaultSpec::Delay { links: Links::From(target), kinds, .. }) = &fault else {
        return fault;
    };
    let operator = match kinds.as_slice() {
        [kind, task] if kind.strip_prefix(ACTION_PREFIX) == Some("maintain") => {
            Some(ServerFault::Maintain { target: *target, task: task.clone() })
        }
        [kind] => Action::ALL
            .into_iter()
            .find(|action| kind.strip_prefix(ACTION_PREFIX) == Some(action.name()))
            .map(|action| action.targeting(*target)),
        _ => None,
    };
    operator.map_or(fault, FaultSpec::Server)
}
