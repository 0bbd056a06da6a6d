//! The questions to a model program, and its answers. Each question is asked once.
//!
//! States and calls have numbers. After the first failure no more questions are asked.

use std::fmt;
use std::sync::Arc;

use super::{Ask, ModelProgramError};
use crate::format::shortened;
use crate::hash::{HashMap, IndexSet};
use crate::json_text::{compact, fields, items, split_value};

/// The number of characters of a question or an answer that an error shows.
const SHOWN_CHARS: usize = 300;
/// The estimated memory of a remembered state or answer in bytes, without its text.
const ENTRY_BYTES: usize = 96;

/// The program's answer to the first question.
#[derive(Clone, Debug, Default)]
pub(super) struct Greeting {
    /// The states before any operation.
    pub(super) states: Arc<[u32]>,
    /// True if the program judges failed and indeterminate operations by their outputs.
    pub(super) judges_failures: bool,
    /// True if questions leave out the process.
    pub(super) ignores_process: bool,
    /// True if questions leave out the times.
    pub(super) ignores_times: bool,
}

/// The program's description of a call. It holds in every state.
#[derive(Clone, Debug, Default)]
pub(super) struct CallKind {
    pub(super) key: Arc<str>,
    pub(super) is_read_only: bool,
    /// `None` if the program leaves it to the recording.
    pub(super) is_indeterminate: Option<bool>,
}

/// The states that may follow a call, in ascending order. Without any, the program may say why.
#[derive(Clone, Debug, Default)]
pub(super) struct Successors {
    pub(super) states: Arc<[u32]>,
    pub(super) why: Option<Arc<str>>,
}

/// A model program with everything that it has answered.
pub(super) struct Dialog {
    ask: Ask,
    pub(super) calls: IndexSet<String>,
    pub(super) states: IndexSet<String>,
    /// The answers by state and call.
    steps: HashMap<(u32, u32), Successors>,
    /// The estimated memory of the states and the answers.
    pub(super) bytes: usize,
    pub(super) failure: Option<ModelProgramError>,
}

impl fmt::Debug for Dialog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dialog").field("failure", &self.failure).finish_non_exhaustive()
    }
}

/// Converts an index to the number of a state or a call.
pub(super) fn number(index: usize) -> u32 {
    u32::try_from(index).expect("the memory bound is reached earlier")
}

impl Dialog {
    pub(super) fn new(ask: Ask) -> Self {
        let (calls, states, steps) = Default::default();
        Self { ask, calls, states, steps, bytes: 0, failure: None }
    }

    /// Asks the first question. `None` after a failure, as for all questions.
    pub(super) fn greet(&mut self) -> Option<Greeting> {
        self.exchange(r#"{"init":true}"#, &["states", "failures", "ignores"], |dialog, answer| {
            let states = dialog.states_of(answer)?;
            if states.is_empty() {
                return Err("the model program must answer with the initial state of its model");
            }
            let judges_failures = field(answer, "failures").unwrap_or("false").parse();
            let ignored = items(field(answer, "ignores").unwrap_or("[]"))
                .filter(|names| names.iter().all(|name| [r#""process""#, r#""times""#].contains(name)))
                .ok_or(r#"the field `ignores` of the answer must be a list of "process" and "times""#)?;
            Ok(Greeting {
                states,
                judges_failures: judges_failures
                    .or(Err("the field `failures` of the answer must be true or false"))?,
                ignores_process: ignored.contains(&r#""process""#),
                ignores_times: ignored.contains(&r#""times""#),
            })
        })
    }

    /// Asks for the key of a call.
    pub(super) fn kind(&mut self, call: u32) -> Option<CallKind> {
        let question = format!("{{\"key\":{{{}}}}}", self.calls[call as usize]);
        self.exchange(&question, &["key", "read_only", "indeterminate"], |_, answer| {
            let flag = |name: &str| {
                field(answer, name)
                    .map(str::parse)
                    .transpose()
                    .or(Err("the fields `read_only` and `indeterminate` of the answer must be true or false"))
            };
            let key = match field(answer, "key")
                .ok_or(r#"expected {"key": ...}, with null if there are no keys"#)?
            {
                "null" => String::new(),
                // The texts "" and "1" are other keys than null and 1.
                key => serde_json::from_str(key)
                    .ok()
                    .filter(|text: &String| is_plain(text))
                    .unwrap_or_else(|| compact(key)),
            };
            Ok(CallKind {
                key: key.into(),
                is_read_only: flag("read_only")?.unwrap_or(false),
                is_indeterminate: flag("indeterminate")?,
            })
        })
    }

    /// Returns the states that may follow a call.
    pub(super) fn step(&mut self, state: u32, call: u32, is_read_only: bool) -> Option<Successors> {
        if let Some(known) = self.steps.get(&(state, call)) {
            return Some(known.clone());
        }
        let question = format!("{{\"state\":{},{}}}", self.states[state as usize], self.calls[call as usize]);
        let successors = self.exchange(&question, &["states", "why"], |dialog, answer| {
            let states = dialog.states_of(answer)?;
            if is_read_only && states.iter().any(|next| *next != state) {
                return Err("the program had called this operation read-only, so it must return the same state or none");
            }
            let why = field(answer, "why").map(serde_json::from_str::<Option<String>>).transpose();
            let why = why.or(Err("in the answer of the model program, the field `why` must be a JSON string"))?.flatten();
            Ok(Successors { states, why: why.map(|why| shortened(&why, SHOWN_CHARS).into()) })
        })?;
        self.bytes += ENTRY_BYTES + successors.why.as_ref().map_or(0, |why| why.len());
        self.steps.insert((state, call), successors.clone());
        Some(successors)
    }

    /// Asks for the words for a call or a state that is only a number. Unlike other questions, these may be repeated.
    pub(super) fn describe(&mut self, object: &str) -> String {
        let text = self.exchange(&format!(r#"{{"describe":{object}}}"#), &["text"], |_, answer| {
            field(answer, "text")
                .and_then(|text| serde_json::from_str(text).ok())
                .ok_or(r#"expected {"text": "..."}"#)
        });
        text.unwrap_or_default()
    }

    /// Numbers the states of an answer.
    fn states_of(&mut self, answer: &[(&str, &str)]) -> Result<Arc<[u32]>, &'static str> {
        let texts = field(answer, "states").and_then(items).ok_or(r#"expected {"states": [...]}"#)?;
        let mut states = Vec::with_capacity(texts.len());
        for text in texts {
            let (index, is_new) = self.states.insert_full(compact(text));
            self.bytes += size_of::<u32>() + if is_new { ENTRY_BYTES + text.len() } else { 0 };
            states.push(number(index));
        }
        states.sort_unstable();
        states.dedup();
        Ok(states.into())
    }

    /// Asks a question. `read` gets the fields of the answer, which has no others than the `known` ones.
    fn exchange<T>(
        &mut self,
        question: &str,
        known: &[&str],
        read: impl FnOnce(&mut Self, &[(&str, &str)]) -> Result<T, &'static str>,
    ) -> Option<T> {
        if self.failure.is_some() {
            return None;
        }
        let result = (self.ask)(question).and_then(|line| {
            let wrong =
                |remedy: &str| format!("answered `{}`; {remedy}", shortened(line.trim(), SHOWN_CHARS));
            let object = split_value(&line).ok().filter(|(_, rest)| rest.is_empty());
            let answer = object
                .and_then(|(object, _)| fields(object))
                .ok_or_else(|| wrong("expected one JSON object on one line; write other output to stderr"))?;
            if let Some(error) = field(&answer, "error") {
                return Err(format!("reported the error {}", shortened(error, SHOWN_CHARS)));
            }
            match answer.iter().find(|(name, _)| !known.contains(name)) {
                Some(_) => Err(wrong(&format!("the fields of this answer are: {}", known.join(", ")))),
                None => read(self, &answer).map_err(wrong),
            }
        });
        let failure = |cause| ModelProgramError::Answer { question: shortened(question, SHOWN_CHARS), cause };
        result.map_err(|cause| self.failure = Some(failure(cause))).ok()
    }
}

fn field<'a>(answer: &[(&str, &'a str)], name: &str) -> Option<&'a str> {
    answer.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
}

/// Returns true for a text that cannot be mistaken for another key when it is written without its quotes.
fn is_plain(text: &str) -> bool {
    !text.is_empty() && !split_value(text).is_ok_and(|(_, rest)| rest.is_empty())
}
