//! User-defined server names. Internally, servers are numbered and called `n1`, `n2` and so on.

use serde::{Deserialize, Serialize};

/// The custom server names, ordered by server number. A server without one keeps its default name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ServerNames(pub Vec<String>);

impl ServerNames {
    /// Returns true if all servers use their default names.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the name of a server, given its one-based number.
    pub fn of(&self, number: u64) -> String {
        self.own(number).map_or_else(|| format!("n{number}"), str::to_owned)
    }

    fn own(&self, number: u64) -> Option<&str> {
        self.0.get(usize::try_from(number.checked_sub(1)?).ok()?).map(String::as_str)
    }

    /// Looks up a server's number by its custom name.
    pub fn number(&self, name: &str) -> Option<u32> {
        (1..).zip(&self.0).find(|(_, own)| *own == name).map(|(number, _)| number)
    }

    /// Replaces a default name at the start of `text`, as in `n2` or `n2: down`, with the custom name.
    pub fn at_start(&self, text: &str) -> String {
        let (word, rest) = text.split_at(text.find([' ', ',', ':', ')']).unwrap_or(text.len()));
        let own = word.strip_prefix('n').and_then(|number| self.own(number.parse().ok()?));
        format!("{}{rest}", own.unwrap_or(word))
    }

    /// Replaces the default names in a plan line with custom names. Slash-delimited patterns are left unchanged.
    pub fn in_fault(&self, line: &str) -> String {
        let renamed = |text: &str| -> String {
            text.split_inclusive([' ', ',', '(']).map(|word| self.at_start(word)).collect()
        };
        match line.find('/').zip(line.rfind('/')) {
            Some((first, last)) => renamed(&line[..first]) + &line[first..last] + &renamed(&line[last..]),
            None => renamed(line),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_is_replaced_once_and_only_as_a_word() {
        let names = ServerNames(vec!["n2".into(), "db".into()]);
        assert_eq!(
            names.in_fault("on log / n1 / of n2: split n1,n2 | n12 (n1 leads)"),
            "on log / n1 / of db: split n2,db | n12 (n2 leads)"
        );
        assert_eq!(names.at_start("n2 wrote: n1"), "db wrote: n1");
    }
}
