//! Selections of faults, such as `--nemesis partition,crash` or `all,-crash`, and their parser.

use std::fmt;

use thiserror::Error;

use super::aliases::{fold, without_alias};
use super::catalogue::{CATALOGUE, FaultKindSpec, list, unknown};
use super::families::Family;
use super::families::server::ServerFault;
use super::fault_spec::FaultSpec;
use super::model::{Tolerance, TopologySpec};

/// The set of faults that a generated plan may contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSelection {
    pub(crate) included: Included,
    /// The names that are ruled out, sorted and without duplicates.
    pub(crate) excluded: Vec<FaultName>,
}

/// The faults that a selection starts from, before its exclusions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Included {
    None,
    /// All faults within the mode's fault model. Each seed uses a random subset.
    All,
    /// The faults that the user listed, by family or individually.
    Listed(Vec<FaultName>),
}

/// A name that selects a fault or a family of faults, as in `--nemesis partition,crash`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultName {
    /// All faults of a family that are within the mode's fault model.
    Family(Family),
    /// The fault kind with this name, even if it is outside the mode's fault model.
    Kind(&'static str),
}

/// An error in a fault selection such as `--nemesis partition,crash`.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SelectionError {
    /// The selection is empty.
    #[error("no fault specified: use none, all, or a list such as partition,crash")]
    Empty,
    /// `none` or `all` is combined with other names.
    #[error("in --nemesis, {word} cannot be combined with other faults")]
    NotAlone {
        /// The keyword that must be used alone: `none` or `all`.
        word: &'static str,
    },
    /// The name matches no fault family or kind.
    #[error("{}", unknown(name, names()))]
    Unknown {
        /// The unknown name.
        name: String,
    },
    /// None of the selected faults applies to this cluster.
    #[error(
        "no fault in `{selection}` applies to this system (mode: {mode}, servers: {servers}); choose other faults"
    )]
    NothingFits {
        /// The selection as the user wrote it.
        selection: String,
        /// The cluster's mode, such as `paxos`, or `tokio` or `turmoil` for a user's system.
        mode: &'static str,
        /// The number of servers in the cluster.
        servers: u32,
    },
}

fn names() -> impl Iterator<Item = &'static str> {
    let of_servers = ServerFault::one_of_each().map(|fault| fault.name());
    list().into_iter().map(|(name, _)| name).chain(of_servers).chain(["none", "all"])
}

impl std::str::FromStr for FaultSelection {
    type Err = SelectionError;

    /// Parses `none`, `all`, or a comma-separated list of families, kinds and aliases. A name that starts with `-` is
    /// excluded, as in `all,-crash`. Case-insensitive.
    fn from_str(text: &str) -> Result<Self, SelectionError> {
        let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
        let (excluded, listed): (Vec<&str>, Vec<&str>) = words.partition(|word| word.starts_with('-'));
        let mut selection = match listed.as_slice() {
            [] if excluded.is_empty() => return Err(SelectionError::Empty),
            [] => Self::ALL,
            [word] if fold(word) == "none" && excluded.is_empty() => Self::NONE,
            [word] if fold(word) == "all" => Self::ALL,
            _ => {
                let mut names = listed.into_iter().map(str::parse).collect::<Result<Vec<FaultName>, _>>()?;
                names.sort_unstable();
                names.dedup();
                Self::of(names)
            }
        };
        for word in excluded {
            selection = selection.without(word[1..].parse()?);
        }
        Ok(selection)
    }
}

impl std::str::FromStr for FaultName {
    type Err = SelectionError;

    fn from_str(typed: &str) -> Result<Self, SelectionError> {
        let folded = fold(typed);
        let name = without_alias(&folded);
        if let Some(word) = ["none", "all"].into_iter().find(|word| *word == name) {
            return Err(SelectionError::NotAlone { word });
        }
        let family = Family::ALL.into_iter().find(|family| family.name() == name).map(Self::Family);
        let kind = || names().find(|known| *known == name).map(Self::Kind);
        family.or_else(kind).ok_or_else(|| SelectionError::Unknown { name: typed.to_owned() })
    }
}

impl fmt::Display for FaultSelection {
    /// Formats the selection as `none`, `all`, or a comma-separated list of names.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.included == Included::None {
            f.write_str("none")?;
        } else if self.starts_from_all() {
            f.write_str("all")?;
        }
        let listed: Vec<&str> = self.listed().iter().map(FaultName::name).collect();
        f.write_str(&listed.join(","))?;
        self.excluded.iter().try_for_each(|name| write!(f, ",-{}", name.as_excluded()))
    }
}

impl FaultName {
    /// The name of the fault or the family, as a user writes it.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Family(family) => family.name(),
            Self::Kind(name) => name,
        }
    }

    /// Returns the name to print in an exclusion, where `lose-unsynced` stands for every power loss.
    pub fn as_excluded(&self) -> &'static str {
        match self.name() {
            "lose-unsynced" => "power-loss",
            name => name,
        }
    }
}

impl FaultSelection {
    /// No faults.
    pub const NONE: Self = Self { included: Included::None, excluded: Vec::new() };
    /// All faults within the mode's fault model.
    pub const ALL: Self = Self { included: Included::All, excluded: Vec::new() };

    /// Returns the selection of the listed faults and families.
    pub fn of(names: Vec<FaultName>) -> Self {
        Self { included: Included::Listed(names), excluded: Vec::new() }
    }

    /// Returns true for `all`, with or without exclusions.
    pub fn starts_from_all(&self) -> bool {
        self.included == Included::All
    }

    /// Returns the names that the user has listed for injection.
    pub fn listed(&self) -> &[FaultName] {
        if let Included::Listed(names) = &self.included { names } else { &[] }
    }

    /// Returns this selection with one more exclusion.
    #[must_use]
    pub fn without(mut self, name: FaultName) -> Self {
        if self.included != Included::None
            && let Err(position) = self.excluded.binary_search(&name)
        {
            self.excluded.insert(position, name);
        }
        self
    }

    /// Returns the fault kinds that may be generated for this cluster. Faults outside the fault model are included only
    /// if they are selected individually by name.
    pub fn kinds(&self, topology: &TopologySpec) -> Vec<&'static FaultKindSpec> {
        let is_expected = |kind: &FaultKindSpec| match kind.tolerance(topology) {
            _ if kind.fault.definition().is_opt_in(topology.system) => false,
            Tolerance::Always => topology.system.survives_restarts || !kind.fault.restarts_servers(),
            Tolerance::Minority => {
                let is_guaranteed =
                    topology.system.is_protocol_known || topology.survives.contains(kind.name);
                is_guaranteed && topology.minority() > 0
            }
            Tolerance::Never(_) => false,
        };
        let is_selected = |kind: &&FaultKindSpec| {
            if self.starts_from_all() {
                return is_expected(kind);
            }
            self.listed().iter().any(|name| match name {
                FaultName::Family(family) => kind.fault.family() == *family && is_expected(kind),
                FaultName::Kind(name) => kind.name == *name,
            })
        };
        let is_possible = |kind: &&FaultKindSpec| kind.fits(topology) && !self.excludes(&kind.fault);
        CATALOGUE.iter().filter(is_selected).filter(is_possible).collect()
    }

    /// Returns the selected operator faults, with default parameters.
    pub fn named_server_faults(&self) -> Vec<ServerFault> {
        ServerFault::one_of_each()
            .filter(|fault| self.listed().contains(&FaultName::Kind(fault.name())))
            .filter(|fault| !self.excludes(&FaultSpec::Server(fault.clone())))
            .collect()
    }

    /// Returns true if the selection includes faults outside the fault model. The interpreter must then be allowed to
    /// inject such faults, and the verdict reports it.
    pub fn leaves_model(&self, topology: &TopologySpec) -> bool {
        self.kinds(topology).iter().any(|kind| matches!(kind.tolerance(topology), Tolerance::Never(_)))
    }

    /// Checks that at least one selected fault applies to this cluster. An empty selection passes.
    pub fn check(&self, topology: &TopologySpec) -> Result<(), SelectionError> {
        let has_fault_of_servers = topology.system.has_machines && !self.named_server_faults().is_empty();
        if self.included == Included::None || has_fault_of_servers || !self.kinds(topology).is_empty() {
            return Ok(());
        }
        let mode = topology.system.label;
        let servers = topology.servers;
        Err(SelectionError::NothingFits { selection: self.to_string(), mode, servers })
    }
}
