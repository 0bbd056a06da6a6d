//! The `[maintenance]` table of a cluster file: housekeeping commands for a running server that have no client-visible
//! effect.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::client_protocol::CommandLine;

/// Maintenance commands, keyed by task name.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Maintenance(BTreeMap<String, CommandLine>);

impl Maintenance {
    pub fn tasks(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    pub fn command(&self, task: &str) -> &CommandLine {
        self.0.get(task).expect("only tasks with commands begin")
    }

    pub fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        self.0.values()
    }

    /// Returns the first task name that is not valid in a plan, with an error message.
    pub fn mistake(&self) -> Option<(String, String)> {
        let is_word = |task: &str| {
            task.starts_with(|first: char| first.is_ascii_alphabetic())
                && task.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
        };
        let task = self.0.keys().find(|task| !is_word(task))?;
        let words = format!(
            "{task:?} is not a valid maintenance task name; begin with a letter, and use letters, \
             digits, - and _"
        );
        Some((task.clone(), words))
    }
}
