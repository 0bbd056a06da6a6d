//! Compares the contents of a user's replicas and reports where they differ.

/// The number of characters that are shown on each side of the first difference.
const CONTEXT: usize = 30;

/// Describes the first difference between the first replica and any other, given `(name, contents)` pairs. Returns
/// `None` if all contents are equal.
pub(crate) fn first_difference(replicas: &[(String, String)]) -> Option<String> {
    let ((name, contents), others) = replicas.split_first()?;
    let (other_name, other) = others.iter().find(|(_, other)| other != contents)?;
    let equal = contents.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
    let excerpt = |text: &str| {
        let (first, end) = (equal.saturating_sub(CONTEXT), equal + CONTEXT);
        let shown: String = text.chars().take(end).skip(first).collect();
        let dots = |is_cut| if is_cut { "…" } else { "" };
        format!("`{}{shown}{}`", dots(first > 0), dots(text.chars().count() > end))
    };
    Some(format!("{name} has {}, and {other_name} has {}", excerpt(contents), excerpt(other)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_contents_are_shown_around_their_first_difference() {
        let replicas = |middles: [&str; 3]| {
            let contents = middles.map(|middle| format!("{}{middle}{}", "ä".repeat(99), "z".repeat(99)));
            first_difference(
                &["n1", "n2", "n3"].map(String::from).into_iter().zip(contents).collect::<Vec<_>>(),
            )
        };
        assert_eq!(replicas(["1", "1", "1"]), None);
        let (before, after) = ("ä".repeat(30), "z".repeat(29));
        let expected = format!("n1 has `…{before}1{after}…`, and n3 has `…{before}2{after}…`");
        assert_eq!(replicas(["1", "1", "2"]), Some(expected));
    }
}
