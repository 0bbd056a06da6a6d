//! Suggests the nearest name for a misspelled key or value.
//!
//! Serde reports an unknown name only as text, such as "unknown field `prot`, expected one of `nodes`, `port`".

/// Rewords serde's error about an unknown name, so that it suggests the nearest known name instead of listing all of
/// them. Returns any other error unchanged, and also one whose name resembles no known name.
pub(crate) fn with_suggestion(serde_error: &str) -> String {
    suggestion(serde_error).unwrap_or_else(|| serde_error.to_owned())
}

fn suggestion(serde_error: &str) -> Option<String> {
    let (problem, expected) = serde_error.rsplit_once(", expected ")?;
    let quoted =
        problem.strip_prefix("unknown field ").or_else(|| problem.strip_prefix("unknown variant "))?;
    let typed = quoted.strip_circumfix('`', '`')?.to_lowercase();
    let distance = |name: &&str| strsim::damerau_levenshtein(&typed, name);
    let nearest = expected.split('`').skip(1).step_by(2).min_by_key(distance)?;
    (distance(&nearest) <= 1 + nearest.len() / 4).then(|| format!("{problem}; did you mean `{nearest}`?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_similar_name_is_suggested() {
        let error =
            |name: &str| format!("unknown field `{name}`, expected one of `nodes`, `port`, `command`");
        assert_eq!(with_suggestion(&error("prot")), "unknown field `prot`; did you mean `port`?");
        assert_eq!(with_suggestion(&error("NODES")), "unknown field `NODES`; did you mean `nodes`?");
        for unchanged in
            [error("replicas"), error("`, expected `"), "invalid type: `prot`, expected `port`".into()]
        {
            assert_eq!(with_suggestion(&unchanged), unchanged);
        }
    }
}
