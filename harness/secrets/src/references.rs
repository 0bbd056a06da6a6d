//! Writes shell commands that refer to their secrets instead of containing them.

use std::collections::BTreeMap;

use crate::settings::in_settings;

/// The variables that take the place of secrets in shell commands, with their values.
#[derive(Default)]
pub struct SecretVariables(pub BTreeMap<String, String>);

impl std::fmt::Debug for SecretVariables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl SecretVariables {
    /// Returns `text` as one shell word, in which each secret is `"${NAME:?}"`. A shell that has the variable restores
    /// the text, and any other one stops and names the variable. `quote` quotes the parts in between.
    pub fn word(&mut self, text: &str, quote: fn(&str) -> String) -> String {
        self.word_from(text, 0, quote)
    }

    /// Like [`word`](Self::word) for the words of a command, which are joined by spaces. A secret may follow its flag.
    pub fn words(&mut self, words: &[impl AsRef<str>], quote: fn(&str) -> String) -> String {
        let (mut quoted, mut previous) = (Vec::new(), "");
        for word in words.iter().map(AsRef::as_ref) {
            let flag = if previous.starts_with("--") && !previous.contains('=') { previous } else { "" };
            quoted.push(self.word_from(&format!("{flag} {word}"), flag.len() + 1, quote));
            previous = word;
        }
        quoted.join(" ")
    }

    fn word_from(&mut self, text: &str, start: usize, quote: fn(&str) -> String) -> String {
        let (mut word, mut done) = (String::new(), start);
        for secret in in_settings(text).into_iter().filter(|secret| secret.range.start >= start) {
            if secret.range.start > done {
                word += &quote(&text[done..secret.range.start]);
            }
            done = secret.range.end;
            word += &format!("\"${{{}:?}}\"", self.name_for(secret.name, &text[secret.range]));
        }
        if done < text.len() || word.is_empty() {
            word += &quote(&text[done..]);
        }
        word
    }

    /// Records a value, and returns the name of its variable: `API_TOKEN` for `--api-token`, with a number if necessary.
    fn name_for(&mut self, setting: &str, value: &str) -> String {
        let base = setting.trim_start_matches(|letter: char| !letter.is_ascii_alphabetic()).to_uppercase();
        let base = if base.is_empty() {
            "SECRET".into()
        } else {
            base.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_")
        };
        let names = (1..).map(|number| if number == 1 { base.clone() } else { format!("{base}_{number}") });
        let name = names
            .into_iter()
            .find(|name| self.0.get(name).is_none_or(|known| known == value))
            .expect("some name is free");
        self.0.insert(name.clone(), value.into());
        name
    }
}
