//! The catalogue of selectable faults.
//!
//! A fault kind pairs a name with a random generator. Several kinds may generate the same fault in different ways:
//! `halves` and `random-halves` both generate a split. The meaning of a name never changes.

use std::sync::LazyLock;

use super::aliases::{aliases, fold, without_alias};
use super::draw::{FaultSampler, SampledFault};
use super::families::Family;
use super::fault_spec::FaultSpec;
use super::line::nearest;
use super::model::{Tolerance, TopologySpec};
use crate::systems::Capability;

pub use super::selection::SelectionError;

/// A selectable fault name and its random generator.
#[derive(Clone, Debug)]
pub struct FaultKindSpec {
    /// The name that selects the fault, as in `--nemesis random-halves`.
    pub name: &'static str,
    /// A description of the fault in one line, which `squall list faults` prints.
    pub summary: &'static str,
    /// An example of the generated fault, with default parameters.
    pub fault: FaultSpec,
    /// The minimum cluster size for which the fault is generated.
    pub(super) servers_min: u32,
    /// Generates random parameters and a random duration for the fault.
    pub(super) draw: fn(&mut FaultSampler<'_>) -> SampledFault,
}

/// All fault kinds, grouped by family, in listing order.
pub static CATALOGUE: LazyLock<Vec<FaultKindSpec>> =
    LazyLock::new(|| FaultSpec::one_of_each().iter().flat_map(|fault| fault.definition().kinds()).collect());

impl FaultKindSpec {
    /// Creates a fault kind from its name and generator.
    pub(super) fn new<F: Clone + Into<FaultSpec>>(
        fault: &F,
        name: &'static str,
        servers_min: u32,
        summary: &'static str,
        draw: fn(&mut FaultSampler<'_>) -> SampledFault,
    ) -> Self {
        Self { name, summary, fault: fault.clone().into(), servers_min, draw }
    }

    /// Returns true if the fault can be injected into this cluster, regardless of the fault model.
    pub fn fits(&self, topology: &TopologySpec) -> bool {
        assert!(topology.servers > 0, "a topology has servers");
        let (family, system) = (self.fault.family(), topology.system);
        let has_groups = topology.protocol().has_groups || family != Family::Cluster;
        // Unless clients have hosts of their own, a single server has no links to disrupt.
        let has_links = topology.servers > 1 || system.can(Capability::Hosts) || family == Family::Process;
        topology.servers >= self.servers_min && has_groups && has_links && system.can(self.fault.capability())
    }

    /// Returns true if the fault alone can change what clients observe on this cluster.
    pub(super) fn can_act(&self, topology: &TopologySpec) -> bool {
        self.fault.can_act(topology)
    }

    /// Returns whether, and to what extent, this cluster is guaranteed to tolerate the fault.
    pub(super) fn tolerance(&self, topology: &TopologySpec) -> Tolerance {
        self.fault.definition().tolerance(topology.guarantees())
    }
}

/// Lists the fault families and kinds with one-line summaries, for the CLI.
pub fn list() -> Vec<(&'static str, &'static str)> {
    let with_kinds = |family: Family| {
        let kinds = CATALOGUE.iter().filter(move |kind| kind.fault.family() == family);
        std::iter::once((family.name(), family.summary())).chain(kinds.map(|kind| (kind.name, kind.summary)))
    };
    Family::ALL.into_iter().flat_map(with_kinds).collect()
}

/// Returns the error message for an unknown fault in a plan. It suggests the closest name and the listing command.
pub(super) fn unknown_fault(name: &str) -> String {
    let faults = FaultSpec::one_of_each();
    let own = without_alias(name);
    if let Some(kind) = CATALOGUE.iter().find(|kind| kind.name == own) {
        return format!("{name:?} only selects faults: in a plan, write {}", kind.fault.name());
    }
    if let Some(family) = Family::ALL.into_iter().find(|family| family.name() == own) {
        let is_member =
            |fault: &&FaultSpec| fault.family() == family && !matches!(fault, FaultSpec::Server(_));
        let members: Vec<&str> = faults.iter().filter(is_member).map(FaultSpec::name).collect();
        return format!("{name:?} is a family of faults: in a plan, write one of {}", members.join(", "));
    }
    unknown(name, faults.iter().map(FaultSpec::name))
}

/// Returns the error message for a name that is not among the `known` ones.
pub(super) fn unknown(name: &str, known: impl Iterator<Item = &'static str>) -> String {
    // The input can be arbitrarily long.
    let shown: String = name.chars().take(40).collect();
    if fold(&shown).contains("except") {
        return format!("unknown fault {shown:?}; to exclude faults, write --nemesis all,-crash,-pause");
    }
    let advice = similar(&fold(&shown), known).map(|known| format!("did you mean {known}? "));
    format!("unknown fault {shown:?}; {}`squall list faults` shows all faults", advice.unwrap_or_default())
}

/// Returns the known name that `word` most likely means. Matches misspelled names and aliases, such as `kil`, and words
/// that contain one, such as `kill-node`.
fn similar(word: &str, known: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let spellings: Vec<(&str, &'static str)> = known
        .flat_map(|name| {
            std::iter::once(name).chain(aliases(name).iter().copied()).map(move |one| (one, name))
        })
        .collect();
    let meaning =
        |word: &str| spellings.iter().find(|(spelling, _)| *spelling == word).map(|(_, name)| *name);
    let near = nearest(word, spellings.iter().map(|(spelling, _)| *spelling));
    near.and_then(meaning).or_else(|| word.split(['-', ' ']).find_map(meaning))
}
