//! Finds the secrets in a command or a configuration file.

use std::ops::Range;

use crate::credentials::of_urls;
use crate::fields::{fields, word};
use crate::names::{is_credential, is_plain, is_secret_variable, is_variable};

/// A secret in a command or a file.
#[derive(Debug, PartialEq, Eq)]
pub struct FoundSecret<'a> {
    /// The name of the variable, field or flag.
    pub name: &'a str,
    /// The position of the value, without its quotes.
    pub range: Range<usize>,
    /// False for a variable whose value might be a secret, although nothing shows that it is one.
    pub is_certain: bool,
}

/// Returns the secrets in `text`, in order and without overlaps. References such as `$TOKEN` are no secrets.
pub fn in_settings(text: &str) -> Vec<FoundSecret<'_>> {
    let bytes = text.as_bytes();
    let mut found: Vec<_> =
        of_urls(bytes).map(|range| FoundSecret { name: "URL_PASSWORD", range, is_certain: true }).collect();
    for field in fields(bytes) {
        let (name, range) = (field.name, field.value());
        let Some(value) = text.get(range.clone()) else { continue };
        let is_certain = is_secret_variable(name, value);
        let has_reference = value.contains(['$', '{']);
        if is_certain
            || field.is_assignment() && is_variable(name) && !has_reference && !is_plain(name, value)
        {
            let has_password = of_urls(value.as_bytes()).next().is_some();
            found.push(FoundSecret { name, range, is_certain: is_certain || has_password });
        }
    }
    for (start, _) in text.match_indices("--") {
        let flag = word(bytes, start);
        let value = word(bytes, flag.end + 1);
        if let Some(name) = text.get(flag.clone()).filter(|name| !name.contains('=') && is_credential(name))
            && bytes.get(flag.end) == Some(&b' ')
            && text.get(value.clone()).is_some_and(|value| !value.starts_with('-'))
        {
            found.push(FoundSecret { name, range: value, is_certain: true });
        }
    }
    let is_literal = |value: &str| {
        !value.is_empty()
            && !value.starts_with(['$', '`', '{', '['])
            && !["true", "false", "yes", "no"].contains(&value)
    };
    found.retain(|secret| text.get(secret.range.clone()).is_some_and(is_literal));
    found.sort_by_key(|secret| (secret.range.start, std::cmp::Reverse(secret.range.end)));
    let mut free_from = 0;
    found.retain(|secret| {
        let is_free = secret.range.start >= free_from;
        free_from = free_from.max(secret.range.end);
        is_free
    });
    found
}
