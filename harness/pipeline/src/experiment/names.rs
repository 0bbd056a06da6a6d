//! Looks up user-supplied names, and suggests the closest match for an unknown name.

use squall_engine::trial::Simulator;
use squall_model::protocols::Mode;

use super::MODES;

/// The minimum Jaro-Winkler similarity for a name to be suggested.
const SIMILARITY_MIN: f64 = 0.7;

/// The error returned for an unknown name, with a suggestion for the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown {what} {name:?}; {}", advice(self))]
pub struct UnknownName {
    /// The kind of thing that was looked up, for example `workload`.
    pub what: &'static str,
    /// The name that does not exist.
    pub name: String,
    /// The existing name that is most similar, if one is similar enough.
    pub suggestion: Option<String>,
    /// All valid names in the category that was searched.
    pub known: Vec<String>,
}

/// The categories of names that `squall list` can print.
const LISTED: [&str; 7] = ["mode", "workload", "bug", "scenario", "model", "format", "level"];

/// Formats the suggestion and the command that lists all valid names. A short list is printed inline instead.
fn advice(UnknownName { what, suggestion, known, .. }: &UnknownName) -> String {
    let suggestion = suggestion.as_ref().map_or(String::new(), |name| format!("did you mean {name}? "));
    let others = if LISTED.contains(what) && known.len() > 3 {
        format!("`squall list {what}s` shows all {what}s")
    } else {
        format!("use {}", known.join(" or "))
    };
    suggestion + &others
}

impl UnknownName {
    /// Returns the error for a name that is not among `known`.
    pub fn new(what: &'static str, name: &str, known: &[&str]) -> Self {
        assert!(!known.contains(&name), "the name is known");
        let nearest = known
            .iter()
            .map(|candidate| (strsim::jaro_winkler(&name.to_lowercase(), candidate), *candidate))
            .max_by(|(one, _), (other, _)| one.total_cmp(other));
        let suggestion =
            nearest.filter(|(similarity, _)| *similarity >= SIMILARITY_MIN).map(|(_, near)| near.to_owned());
        let known = known.iter().map(|known| (*known).to_owned()).collect();
        Self { what, name: name.to_owned(), suggestion, known }
    }
}

/// Looks up an item by `name`. `what` describes the item type in the error message.
pub(crate) fn find<T: Copy>(
    what: &'static str,
    name: &str,
    items: &[T],
    name_of: impl Fn(T) -> &'static str,
) -> Result<T, UnknownName> {
    let found = items.iter().copied().find(|item| name_of(*item) == name);
    found.ok_or_else(|| {
        UnknownName::new(what, name, &items.iter().map(|item| name_of(*item)).collect::<Vec<_>>())
    })
}

/// Parses the name of a cluster mode.
///
/// # Errors
///
/// Returns an error if `name` is unknown.
pub fn parse_mode(name: &str) -> Result<Mode, UnknownName> {
    find("mode", name, MODES, |(_, name, _)| name).map(|(mode, ..)| mode)
}

/// Returns the simulator with this name.
///
/// # Errors
///
/// Returns an error if `name` is unknown.
pub fn parse_simulator(name: &str) -> Result<Simulator, UnknownName> {
    find("simulator", name, &Simulator::ALL, Simulator::name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_similar_name_is_suggested_and_a_different_one_is_not() {
        let known = ["register", "append", "kv", "set"];
        insta::assert_snapshot!(
            UnknownName::new("workload", "apend", &known),
            @r#"unknown workload "apend"; did you mean append? `squall list workloads` shows all workloads"#
        );
        insta::assert_snapshot!(
            UnknownName::new("workload", "zzz", &known),
            @r#"unknown workload "zzz"; `squall list workloads` shows all workloads"#
        );
    }
}
