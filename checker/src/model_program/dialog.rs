//! The query protocol for model programs. Responses are cached, so each query is sent once.
//!
//! States and calls are interned as numbers. No queries are sent after the first failure.

use std::fmt;
use std::sync::Arc;

use super::{Ask, ModelProgramError};
use crate::format::shortened;
use crate::hash::{HashMap, IndexSet};
use crate::json_text::{compact, fields, items, split_value};

/// The maximum number of characters of a query or response shown in an error.
const SHOWN_CHARS: usize = 300;
/// The estimated overhead in bytes of a cached state or response, excluding its text.
const ENTRY_BYTES: usize = 96;

/// The model program's response to the `init` query.
#[derive(Clone, Debug, Default)]
pub(super) struct InitResponse {
    /// The possible initial states.
    pub(super) states: Arc<[u32]>,
    /// True if the program interprets the outputs of failed and indeterminate operations itself.
    pub(super) judges_failures: bool,
    /// True if queries omit the process.
    pub(super) ignores_process: bool,
    /// True if queries omit the times.
    pub(super) ignores_times: bool,
}

/// The state-independent properties of a call, as reported by the model program.
#[derive(Clone, Debug, Default)]
pub(super) struct CallKind {
    pub(super) key: Arc<str>,
    pub(super) is_read_only: bool,
    /// Whether the call is indeterminate, or `None` if the program defers to the recording.
    pub(super) is_indeterminate: Option<bool>,
}

/// The possible states after a call, in ascending order. If there are none, the program may give a reason.
#[derive(Clone, Debug, Default)]
pub(super) struct Successors {
    pub(super) states: Arc<[u32]>,
    pub(super) why: Option<Arc<str>>,
}

/// A connection to a model program, with a cache of its responses.
pub(super) struct Dialog {
    ask: Ask,
    pub(super) calls: IndexSet<String>,
    pub(super) states: IndexSet<String>,
    /// Cached transitions, keyed by state and call.
    steps: HashMap<(u32, u32), Successors>,
    /// The estimated memory used by cached states and responses, in bytes.
    pub(super) bytes: usize,
    pub(super) failure: Option<ModelProgramError>,
}

impl fmt::Debug for Dialog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dialog").field("failure", &self.failure).finish_non_exhaustive()
    }
}

/// Converts an index to a state or call id.
pub(super) fn number(index: usize) -> u32 {
    u32::try_from(index).expect("the memory bound is reached earlier")
}

impl Dialog {
    pub(super) fn new(ask: Ask) -> Self {
        let (calls, states, steps) = Default::default();
        Self { ask, calls, states, steps, bytes: 0, failure: None }
    }

    /// Sends the `init` query. Like all queries, returns `None` after a failure.
    pub(super) fn query_init(&mut self) -> Option<InitResponse> {
        self.exchange(r#"{"init":true}"#, &["states", "failures", "ignores"], |dialog, answer| {
            let states = dialog.states_of(answer)?;
            if states.is_empty() {
                return Err("the model program must respond with the initial state of its model");
            }
            let judges_failures = field(answer, "failures").unwrap_or("false").parse();
            let ignored = items(field(answer, "ignores").unwrap_or("[]"))
                .filter(|names| names.iter().all(|name| [r#""process""#, r#""times""#].contains(name)))
                .ok_or(r#"the field `ignores` of the response must be a list of "process" and "times""#)?;
            Ok(InitResponse {
                states,
                judges_failures: judges_failures
                    .or(Err("the field `failures` of the response must be true or false"))?,
                ignores_process: ignored.contains(&r#""process""#),
                ignores_times: ignored.contains(&r#""times""#),
            })
        })
    }

    /// Queries a call's key and other state-independent properties.
    pub(super) fn kind(&mut self, call: u32) -> Option<CallKind> {
        let question = format!("{{\"key\":{{{}}}}}", self.calls[call as usize]);
        self.exchange(&question, &["key", "read_only", "indeterminate"], |_, answer| {
            let flag = |name: &str| {
                field(answer, name).map(str::parse).transpose().or(Err(
                    "the fields `read_only` and `indeterminate` of the response must be true or false",
                ))
            };
            let key = match field(answer, "key")
                .ok_or(r#"expected {"key": ...}, with null if there are no keys"#)?
            {
                "null" => String::new(),
                // The strings "" and "1" are different keys from null and 1.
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

    /// Returns the possible states after applying `call` to `state`.
    pub(super) fn step(&mut self, state: u32, call: u32, is_read_only: bool) -> Option<Successors> {
        if let Some(known) = self.steps.get(&(state, call)) {
            return Some(known.clone());
        }
        let question = format!("{{\"state\":{},{}}}", self.states[state as usize], self.calls[call as usize]);
        let successors = self.exchange(&question, &["states", "why"], |dialog, answer| {
            let states = dialog.states_of(answer)?;
            if is_read_only && states.iter().any(|next| *next != state) {
                return Err(
                    "the program declared this operation read-only, so it must return the same state or none",
                );
            }
            let why = field(answer, "why").map(serde_json::from_str::<Option<String>>).transpose();
            let why = why
                .or(Err("in the model program's response, the field `why` must be a JSON string"))?
                .flatten();
            Ok(Successors { states, why: why.map(|why| shortened(&why, SHOWN_CHARS).into()) })
        })?;
        self.bytes += ENTRY_BYTES + successors.why.as_ref().map_or(0, |why| why.len());
        self.steps.insert((state, call), successors.clone());
        Some(successors)
    }

    /// Requests a description of a call or state that is known only by id. Unlike other queries, these are not cached.
    pub(super) fn describe(&mut self, object: &str) -> String {
        let text = self.exchange(&format!(r#"{{"describe":{object}}}"#), &["text"], |_, answer| {
            field(answer, "text")
                .and_then(|text| serde_json::from_str(text).ok())
                .ok_or(r#"expected {"text": "..."}"#)
        });
        text.unwrap_or_default()
    }

    /// Interns the states in a response and returns their ids.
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

    /// Sends a query and passes the response's fields to `read`. Any field not in `known` is an error.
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
                Some(_) => Err(wrong(&format!("the fields of this response are: {}", known.join(", ")))),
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

/// Returns true if a string key cannot be confused with another key when written without quotes.
fn is_plain(text: &str) -> bool {
    !text.is_empty() && !split_value(text).is_ok_and(|(_, rest)| rest.is_empty())
}
