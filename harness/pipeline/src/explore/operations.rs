//! Parses client operations written as `append, read; append`.
//!
//! The operations are converted to workload steps, so the same script can also run in a simulation.

use serde_json::{Value, json};
use squall_workloads::key_value::{Function, KeyValueStep};
use squall_workloads::{ClientScript, ScriptedStep};

/// The functions that clients can call, by name.
const FUNCTIONS: [(&str, Function); 5] = [
    ("read", Function::Read),
    ("write", Function::Write),
    ("append", Function::Append),
    ("cas", Function::Cas),
    ("delete", Function::Delete),
];
/// The maximum total number of operations. Each operation multiplies the number of schedules.
const OPERATIONS_MAX: usize = 12;
/// The maximum number of keys.
const KEYS_MAX: u32 = 5;

/// The error returned when a list of operations cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidOperations {
    /// An operation name is unknown.
    #[error(
        "{0:?} is not an operation; use read, write, append, cas or delete, with the number of a key if there are several, such as read 1"
    )]
    Unknown(String),
    /// A key number is too large.
    #[error("{0:?} refers to a key that does not exist; keys have the numbers 0 to {last}", last = KEYS_MAX - 1)]
    Key(String),
    /// There are too few or too many operations.
    #[error(
        "{0} operations are given; use 1 to {OPERATIONS_MAX}, because each one multiplies the number of interleavings"
    )]
    Count(usize),
}

/// Parses the operations of each client. Clients are separated by semicolons, their operations by commas.
///
/// # Errors
///
/// Returns an error for the first invalid operation.
pub(super) fn parse_operations(text: &str) -> Result<Vec<ClientScript<Value>>, InvalidOperations> {
    let clients: Vec<Vec<&str>> = text
        .split(';')
        .map(|client| client.split(',').map(str::trim).filter(|word| !word.is_empty()).collect())
        .collect();
    let count = clients.iter().map(Vec::len).sum();
    if !(1..=OPERATIONS_MAX).contains(&count) {
        return Err(InvalidOperations::Count(count));
    }
    let step = |word: &str| -> Result<Value, InvalidOperations> {
        let (name, slot) = word.split_once(' ').unwrap_or((word, "0"));
        let function = FUNCTIONS.iter().find(|(known, _)| *known == name);
        let (_, function) = function.ok_or_else(|| InvalidOperations::Unknown(word.to_owned()))?;
        let slot = slot.trim().parse().ok().filter(|slot: &u32| *slot < KEYS_MAX);
        let slot = slot.ok_or_else(|| InvalidOperations::Key(word.to_owned()))?;
        Ok(json!(KeyValueStep { f: *function, slot }))
    };
    let clients = clients.into_iter().filter(|words| !words.is_empty()).collect::<Vec<_>>();
    let (number, mut scripts) = (clients.len(), Vec::new());
    for (client, words) in clients.into_iter().enumerate() {
        let mut steps = Vec::new();
        for (nth, word) in words.into_iter().enumerate() {
            let id = u32::try_from(nth * number + client).expect("few operations");
            steps.push(ScriptedStep { id, pause_ms: 0, step: step(word)? });
        }
        scripts.push(ClientScript { steps });
    }
    Ok(scripts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_read_with_their_clients_and_keys() {
        let script = parse_operations("append, read 1; cas").expect("operations");
        let steps = script.iter().flat_map(|client| &client.steps);
        let steps = steps.map(|step| (step.id, step.step.to_string()));
        assert_eq!(script.iter().map(|client| client.steps.len()).collect::<Vec<_>>(), [2, 1]);
        assert_eq!(
            steps.collect::<Vec<_>>(),
            [
                (0, r#"{"f":"append","slot":0}"#),
                (2, r#"{"f":"read","slot":1}"#),
                (1, r#"{"f":"cas","slot":0}"#)
            ]
            .map(|(id, text)| (id, text.to_owned()))
        );
    }

    #[test]
    fn a_wrong_word_is_named() {
        assert_eq!(parse_operations("append, raed"), Err(InvalidOperations::Unknown("raed".into())));
        assert_eq!(parse_operations("read 9"), Err(InvalidOperations::Key("read 9".into())));
        assert_eq!(parse_operations(" ; "), Err(InvalidOperations::Count(0)));
    }
}
