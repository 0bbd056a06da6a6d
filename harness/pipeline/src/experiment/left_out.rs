//! The faults that a user has selected and that cannot happen. Every run names them, so that no verdict seems to cover them.

use squall_engine::nemesis::catalogue::SelectedName;

use squall_engine::nemesis::{Family, Fault, Selection, SystemKind};
use squall_engine::trial::RunConfig;

/// Returns true if the fault can happen to programs in real time.
pub(super) fn happens_in_real_time(fault: &Fault) -> bool {
    !matches!(fault.family(), Family::Disk | Family::Clock)
}

/// The names of a selection under which no fault is drawn.
#[derive(Debug)]
pub(super) struct LeftOut {
    /// A sentence that gives the names and the reason.
    pub(super) remark: String,
    /// True if no other name is selected.
    pub(super) is_everything: bool,
}

impl LeftOut {
    /// Finds the names that are left out of a run. `None` if there is none.
    pub(super) fn find(config: &RunConfig, is_in_real_time: bool) -> Option<Self> {
        let Ok(Selection::Named(names)) = config.nemesis.parse() else { return None };
        let topology = config.topology();
        let is_drawn = |name: &&SelectedName| {
            let kinds = Selection::Named(vec![**name]).kinds(&topology);
            kinds.iter().any(|kind| !is_in_real_time || happens_in_real_time(&kind.fault))
        };
        let left_out: Vec<&str> =
            names.iter().filter(|name| !is_drawn(name)).map(SelectedName::name).collect();
        left_out.first()?;
        let system = match (topology.system, topology.servers) {
            (SystemKind::Program, 1) => "1 Maelstrom node".into(),
            (SystemKind::Program, nodes) => format!("{nodes} Maelstrom nodes"),
            (_, 1) => format!("1 server in mode {}", config.mode),
            (_, servers) => format!("{servers} servers in mode {}", config.mode),
        };
        let time = if is_in_real_time { " in real time" } else { "" };
        let remark =
            format!("the faults {} are selected, but cannot happen to {system}{time}", left_out.join(", "));
        Some(Self { remark, is_everything: left_out.len() == names.len() })
    }
}
