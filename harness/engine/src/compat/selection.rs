//! The stable types for fault kinds and selections, and their conversions.
//!
//! The stable selection has no variant for exclusions, so they follow a separator in its list of names.

use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use crate::nemesis::catalogue::CATALOGUE;
use crate::nemesis::{
    Family, Fault, FaultKindSpec, FaultName, FaultSelection, Included, SelectionError, Topology,
};

/// A selectable fault name.
#[derive(Clone, Debug)]
pub struct FaultKind {
    /// The name that selects the fault, as in `--nemesis random-halves`.
    pub name: &'static str,
    /// A description of the fault in one line, which `squall list faults` prints.
    pub summary: &'static str,
    /// An example of the generated fault, with default parameters.
    pub fault: Fault,
    spec: &'static FaultKindSpec,
}

/// All fault kinds, grouped by family, in listing order.
pub static KINDS: LazyLock<Vec<FaultKind>> = LazyLock::new(|| {
    let stable = |spec: &'static FaultKindSpec| FaultKind {
        name: spec.name,
        summary: spec.summary,
        fault: spec.fault.clone().into(),
        spec,
    };
    CATALOGUE.iter().map(stable).collect()
});

impl FaultKind {
    /// Returns true if the fault can be injected into this cluster, regardless of the fault model.
    pub fn fits(&self, topology: &Topology) -> bool {
        self.spec.fits(&topology.into())
    }
}

/// The set of faults that a generated plan may contain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Selection {
    /// The run has no faults.
    None,
    /// All faults within the mode's fault model. Each seed uses a random subset.
    #[default]
    All,
    /// The faults that the user listed, by family or individually. This variant also holds a parsed selection with
    /// exclusions, such as `all,-crash`, in an unspecified form.
    Named(Vec<SelectedName>),
}

/// A name that selects a fault or a family of faults, as in `--nemesis partition,crash`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SelectedName {
    /// All faults of a family that are within the mode's fault model.
    Family(Family),
    /// The fault kind with this name, even if it is outside the mode's fault model.
    Kind(&'static str),
}

/// Separates the listed names in [`Selection::Named`] from the excluded ones. If no name precedes it, the selection
/// starts from all faults.
const EXCEPT: SelectedName = SelectedName::Kind("except");

impl From<SelectedName> for FaultName {
    fn from(name: SelectedName) -> Self {
        match name {
            SelectedName::Family(family) => Self::Family(family),
            SelectedName::Kind(name) => Self::Kind(name),
        }
    }
}

impl From<FaultName> for SelectedName {
    fn from(name: FaultName) -> Self {
        match name {
            FaultName::Family(family) => Self::Family(family),
            FaultName::Kind(name) => Self::Kind(name),
        }
    }
}

impl From<&Selection> for FaultSelection {
    fn from(selection: &Selection) -> Self {
        let names = match selection {
            Selection::None => return Self::NONE,
            Selection::All => return Self::ALL,
            Selection::Named(names) => names,
        };
        let mut parts = names.split(|name| *name == EXCEPT);
        let (listed, excluded) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        let start = if listed.is_empty() && !excluded.is_empty() {
            Self::ALL
        } else {
            Self::of(listed.iter().copied().map(FaultName::from).collect())
        };
        excluded.iter().fold(start, |selection, name| selection.without((*name).into()))
    }
}

impl From<&FaultSelection> for Selection {
    fn from(selection: &FaultSelection) -> Self {
        let mut names: Vec<SelectedName> = selection.listed().iter().copied().map(Into::into).collect();
        if !selection.excluded.is_empty() {
            names.push(EXCEPT);
            names.extend(selection.excluded.iter().copied().map(SelectedName::from));
        }
        match selection.included {
            Included::None => Self::None,
            Included::All if names.is_empty() => Self::All,
            Included::All | Included::Listed(_) => Self::Named(names),
        }
    }
}

impl SelectedName {
    /// The name of the fault or the family, as a user writes it.
    pub fn name(&self) -> &'static str {
        FaultName::from(*self).name()
    }
}

impl Selection {
    /// Returns the fault kinds that may be generated for this cluster. Faults outside the fault model are included only
    /// if they are selected individually by name.
    pub fn kinds(&self, topology: &Topology) -> Vec<&'static FaultKind> {
        let selected = FaultSelection::from(self).kinds(&topology.into());
        KINDS.iter().filter(|kind| selected.iter().any(|spec| spec.name == kind.name)).collect()
    }

    /// Returns true if the selection includes faults outside the fault model. The interpreter must then be allowed to
    /// inject such faults, and the verdict reports it.
    pub fn leaves_model(&self, topology: &Topology) -> bool {
        FaultSelection::from(self).leaves_model(&topology.into())
    }

    /// Checks that at least one selected fault applies to this cluster. An empty selection passes.
    pub fn check(&self, topology: &Topology) -> Result<(), SelectionError> {
        FaultSelection::from(self).check(&topology.into())
    }
}

impl FromStr for Selection {
    type Err = SelectionError;

    /// Parses `none`, `all`, or a comma-separated list of families, kinds and aliases. A name that starts with `-` is
    /// excluded, as in `all,-crash`. Case-insensitive.
    fn from_str(text: &str) -> Result<Self, SelectionError> {
        Ok(Self::from(&text.parse::<FaultSelection>()?))
    }
}

impl FromStr for SelectedName {
    type Err = SelectionError;

    fn from_str(typed: &str) -> Result<Self, SelectionError> {
        typed.parse::<FaultName>().map(Self::from)
    }
}

impl fmt::Display for Selection {
    /// Formats the selection as `none`, `all`, or a comma-separated list of names.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FaultSelection::from(self).fmt(f)
    }
}
