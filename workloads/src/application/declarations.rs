//! The operations and checks that a client program declares.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value as Json;

use crate::decide::Draw;

const FUNCTIONS_MAX: usize = 200;
const NAME_CHARS_MAX: usize = 80;
const ARGUMENTS_MAX: usize = 16;
/// The maximum time that a final check may take to hold, in seconds.
const WITHIN_S_MAX: u64 = 600;
/// An argument comes from one of this many latest operations, so that clients often compete for it.
const RECENT: u64 = 4;

/// A client program's response to the `declare` request.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Declarations {
    pub functions: Vec<Function>,
    /// True if the program also answers the queries for a sequential model.
    #[serde(default)]
    pub model: bool,
}

/// A function of a client program.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Function {
    #[serde(rename = "f")]
    pub name: Arc<str>,
    pub kind: FunctionKind,
    /// The relative frequency of an operation or invariant in the clients' scripts.
    #[serde(default = "default_weight")]
    pub(super) weight: u32,
    #[serde(default)]
    read_only: bool,
    #[serde(default)]
    pub(super) args: BTreeMap<String, Generator>,
    /// The time for which a final check is retried, in seconds.
    #[serde(default)]
    pub(super) within_s: u64,
    /// True if the operation is one of a project's existing tests.
    #[serde(skip)]
    pub(super) is_test: bool,
}

fn default_weight() -> u32 {
    1
}

/// The kind of a function, which determines when it is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FunctionKind {
    Setup,
    Operation,
    Invariant,
    FinalCheck,
}

/// The source of an argument's values.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Generator {
    /// An integer that no other argument of the run has.
    Unique,
    Choice(Vec<Json>),
    /// An integer between two inclusive bounds.
    Integer(i64, i64),
    /// The result of a recent successful call of this operation.
    ResultOf(String),
    /// An argument of a recent successful call: the names of the operation and of its argument.
    ArgumentOf(String, String),
}

impl Generator {
    /// Returns true if the values come from a fixed set of at most this size.
    pub(super) fn has_at_most(&self, count: u64) -> bool {
        match self {
            Self::Choice(values) => values.len() as u64 <= count,
            Self::Integer(low, high) => high.abs_diff(*low) < count,
            Self::Unique | Self::ResultOf(_) | Self::ArgumentOf(..) => false,
        }
    }

    /// Returns what a plan stores: a value, or how many calls to go back. Unique values follow from the step's id.
    pub(super) fn draw(&self, draw: &mut Draw, calls_back: u64) -> Option<Json> {
        match self {
            Self::Unique => None,
            Self::Choice(values) => Some(draw.pick(values).clone()),
            Self::Integer(low, high) => {
                Some(low.wrapping_add_unsigned(draw.range(0..=high.abs_diff(*low))).into())
            }
            Self::ResultOf(_) | Self::ArgumentOf(..) => Some(calls_back.into()),
        }
    }
}

impl Function {
    /// Returns true if the function never changes the application's state.
    pub fn is_read(&self) -> bool {
        self.read_only || matches!(self.kind, FunctionKind::Invariant | FunctionKind::FinalCheck)
    }

    /// Returns true if the function may appear in a client's script.
    pub(super) fn is_scripted(&self) -> bool {
        matches!(self.kind, FunctionKind::Operation | FunctionKind::Invariant)
    }

    /// Returns the names of the arguments that get unique values.
    pub(super) fn unique_arguments(&self) -> impl Iterator<Item = &String> {
        self.args.iter().filter(|(_, generator)| **generator == Generator::Unique).map(|(name, _)| name)
    }

    /// Draws the arguments for a plan. Those that refer to the same operation come from the same call of it.
    pub(super) fn draw_arguments(&self, draw: &mut Draw) -> BTreeMap<String, Json> {
        let calls_back = draw.below(RECENT);
        let arguments = self.args.iter();
        arguments.filter_map(|(name, source)| Some((name.clone(), source.draw(draw, calls_back)?))).collect()
    }

    /// Returns a phrase such as "the invariant paid_once".
    pub fn description(&self) -> String {
        let kind = match self.kind {
            _ if self.is_test => "test",
            FunctionKind::Setup => "setup function",
            FunctionKind::Operation => "operation",
            FunctionKind::Invariant => "invariant",
            FunctionKind::FinalCheck => "final check",
        };
        format!("the {kind} {}", self.name)
    }
}

impl Declarations {
    /// Returns the longest time that a final check may take to hold, in milliseconds.
    pub fn longest_within_ms(&self) -> u64 {
        self.functions.iter().map(|function| function.within_s * 1_000).max().unwrap_or(0)
    }

    pub fn find(&self, name: &str) -> Option<&Function> {
        self.functions.iter().find(|function| *function.name == *name)
    }

    pub fn of_kind(&self, kind: FunctionKind) -> impl Iterator<Item = &Function> {
        self.functions.iter().filter(move |function| function.kind == kind)
    }

    /// Returns the first mistake in the declarations, phrased to follow "the client declares".
    pub(super) fn mistake(&self) -> Option<String> {
        if self.functions.len() > FUNCTIONS_MAX {
            return Some(format!("more than {FUNCTIONS_MAX} functions"));
        }
        if !self.of_kind(FunctionKind::Operation).any(|operation| operation.weight > 0) {
            return Some("no operation with a positive weight; mark a method with @operation".into());
        }
        if self.of_kind(FunctionKind::Setup).count() > 1 {
            return Some("more than one setup function; combine them".into());
        }
        self.functions.iter().find_map(|function| {
            Some(format!("{} {}", function.description().escape_debug(), self.mistake_in(function)?))
        })
    }

    fn mistake_in(&self, function: &Function) -> Option<String> {
        let is_word = function.name.chars().all(|letter| letter.is_alphanumeric() || "_-".contains(letter));
        if !is_word || !(1..=NAME_CHARS_MAX).contains(&function.name.chars().count()) {
            return Some(format!("with an invalid name; use 1 to {NAME_CHARS_MAX} letters, digits, _ and -"));
        }
        if self.functions.iter().filter(|other| other.name == function.name).count() > 1 {
            return Some("twice".into());
        }
        if function.within_s > if function.kind == FunctionKind::FinalCheck { WITHIN_S_MAX } else { 0 } {
            return Some(format!(
                "with an invalid within_s; only a final check has one, of up to {WITHIN_S_MAX}"
            ));
        }
        if function.args.len() > if function.kind == FunctionKind::Operation { ARGUMENTS_MAX } else { 0 } {
            return Some(format!(
                "with too many arguments; only an operation has any, up to {ARGUMENTS_MAX}"
            ));
        }
        let source = |name: &str| {
            self.find(name)
                .filter(|other| other.kind == FunctionKind::Operation && other.name != function.name)
        };
        function.args.iter().find_map(|(name, generator)| {
            let problem = match generator {
                Generator::Choice(values) if values.is_empty() => "has no choices".into(),
                Generator::Integer(low, high) if low > high => "has an empty range".into(),
                Generator::ResultOf(of) | Generator::ArgumentOf(of, _) if source(of).is_none() => {
                    format!("refers to {of:?}, which is not another operation")
                }
                Generator::ArgumentOf(of, argument) if !source(of)?.args.contains_key(argument) => {
                    format!("refers to {argument:?}, which is not an argument of {of}")
                }
                _ => return None,
            };
            Some(format!("with an argument {name:?} that {problem}"))
        })
    }
}
