//! The query protocol for model programs. Responses are cached, so each query is sent once.
//!
//! States and calls are interned as numbers. No queries are sent after the first failure.

use std::fmt;
use std::sync::Arc;

use super::{Ask, ModelProgramError};
use crate::format::shortened;
use crate::hash::{HashMap, IndexSet};
use crate::json_text::{compact, fields, items, split_value};
use crate::sort::sorted_unique;

/// The maximum number of characters of a query or response shown in an error.
const SHOWN_CHARS: usize = 300;
/// The estimated overhead in bytes of a cached state or response, excluding its text.
const ENTRY_BYTES: usize = 96;
/// The maximum number of calls in one `keys` query.
const KEYS_PER_QUERY: usize = 256;
/// The size up to which a state is sent with further candidates. Beyond it, a needless step costs more than a round trip.
const BATCHED_STATE_BYTES_MAX: usize = 1024;
/// The fields of the response about one call's key.
const KEY_FIELDS: [&str; 3] = ["key", "read_only", "indeterminate"];
/// The fields of the response about one step.
const STEP_FIELDS: [&str; 2] = ["states", "why"];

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
    /// True if the program takes several calls in one query.
    pub(super) takes_batches: bool,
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

/// A call that a query asks about.
#[derive(Clone, Copy, Debug)]
pub(super) struct AskedCall {
    pub(super) number: u32,
    pub(super) is_read_only: bool,
}

/// A connection to a model program, with a cache of its responses.
pub(super) struct Dialog {
    ask: Ask,
    pub(super) calls: IndexSet<String>,
    pub(super) states: IndexSet<String>,
    /// The calls that were sent in `keys` queries. The program knows them by their index here.
    batched_calls: IndexSet<u32>,
    /// Cached transitions, keyed by state and call.
    steps: HashMap<(u32, u32), Successors>,
    /// Cached descriptions, keyed by the object of their query.
    pub(super) descriptions: HashMap<String, String>,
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
        let (calls, states, batched_calls, steps, descriptions) = Default::default();
        Self { ask, calls, states, batched_calls, steps, descriptions, bytes: 0, failure: None }
    }

    /// Sends the `init` query. Like all queries, returns `None` after a failure.
    pub(super) fn query_init(&mut self) -> Option<InitResponse> {
        self.exchange(r#"{"init":true}"#, &["states", "failures", "ignores", "batches"], |dialog, answer| {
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
                takes_batches: field(answer, "batches")
                    .unwrap_or("false")
                    .parse()
                    .or(Err("the field `batches` of the response must be true or false"))?,
            })
        })
    }

    /// Queries the key and other state-independent properties of each call. Returns fewer after a failure.
    pub(super) fn kinds(&mut self, calls: &[u32], init_response: &InitResponse) -> Vec<CallKind> {
        let mut kinds = Vec::with_capacity(calls.len());
        if !init_response.takes_batches {
            for call in calls {
                let question = format!("{{\"key\":{{{}}}}}", self.calls[*call as usize]);
                kinds.extend(self.exchange(&question, &KEY_FIELDS, |_, answer| kind_of(answer)));
            }
            return kinds;
        }
        self.batched_calls.extend(calls);
        for chunk in calls.chunks(KEYS_PER_QUERY) {
            let texts: Vec<&str> = chunk.iter().map(|call| &*self.calls[*call as usize]).collect();
            let question = format!("{{\"keys\":[{{{}}}]}}", texts.join("},{"));
            self.exchange(&question, &["keys"], |_, answer| {
                let answers = field(answer, "keys").and_then(items).filter(|keys| keys.len() == chunk.len());
                for answer in answers.ok_or(r#"expected {"keys": [...]}, with one response per operation"#)? {
                    kinds.push(kind_of(&batched_fields(answer, &KEY_FIELDS)?)?);
                }
                Ok(())
            });
        }
        kinds
    }

    /// Returns the possible states after applying `call` to `state`. If that needs a query and the program takes batches,
    /// it also asks about the calls that `others` returns.
    pub(super) fn step(
        &mut self,
        state: u32,
        call: AskedCall,
        others: &dyn Fn() -> Vec<AskedCall>,
    ) -> Option<Successors> {
        if !self.steps.contains_key(&(state, call.number)) {
            let text = &self.states[state as usize];
            if self.batched_calls.is_empty() {
                let question = format!("{{\"state\":{text},{}}}", self.calls[call.number as usize]);
                self.exchange(&question, &STEP_FIELDS, |dialog, answer| {
                    dialog.read_step(state, call, answer)
                });
            } else {
                let others = if text.len() <= BATCHED_STATE_BYTES_MAX { others() } else { Vec::new() };
                self.query_steps(state, call, &others);
            }
        }
        self.steps.get(&(state, call.number)).cloned()
    }

    /// Asks a program that takes batches about `call`, and about those of `others` whose step is not cached.
    fn query_steps(&mut self, state: u32, call: AskedCall, others: &[AskedCall]) {
        let mut calls = vec![call];
        for other in others {
            let is_listed = calls.iter().any(|listed| listed.number == other.number);
            if !is_listed && !self.steps.contains_key(&(state, other.number)) {
                calls.push(*other);
            }
        }
        let index = |call: &AskedCall| self.batched_calls.get_index_of(&call.number).expect("it has a key");
        let indices: Vec<String> = calls.iter().map(|call| index(call).to_string()).collect();
        let question =
            format!("{{\"state\":{},\"operations\":[{}]}}", self.states[state as usize], indices.join(","));
        self.exchange(&question, &["steps"], |dialog, answer| {
            let answers = field(answer, "steps")
                .and_then(items)
                .filter(|steps| (1..=calls.len()).contains(&steps.len()));
            let answers = answers.ok_or(r#"expected {"steps": [...]}, with one response per operation"#)?;
            for (call, answer) in calls.iter().zip(answers) {
                dialog.read_step(state, *call, &batched_fields(answer, &STEP_FIELDS)?)?;
            }
            Ok(())
        });
    }

    /// Caches the response about one step.
    fn read_step(
        &mut self,
        state: u32,
        call: AskedCall,
        answer: &[(&str, &str)],
    ) -> Result<(), &'static str> {
        let states = self.states_of(answer)?;
        if call.is_read_only && states.iter().any(|next| *next != state) {
            return Err(
                "the program declared this operation read-only, so it must return the same state or none",
            );
        }
        let why = field(answer, "why").map(serde_json::from_str::<Option<String>>).transpose();
        let why =
            why.or(Err("in the model program's response, the field `why` must be a JSON string"))?.flatten();
        self.remember(state, call.number, states, why.as_deref());
        Ok(())
    }

    /// Adds a step between states that are numeric handles to the cache.
    pub(super) fn learn(&mut self, state: u32, call: u32, next: &[u32], why: Option<&str>) {
        let states = sorted_unique(next.iter().map(|handle| self.intern(handle.to_string()))).into();
        let state = self.intern(state.to_string());
        self.remember(state, call, states, why);
    }

    fn remember(&mut self, state: u32, call: u32, states: Arc<[u32]>, why: Option<&str>) {
        let why: Option<Arc<str>> = why.map(|why| shortened(why, SHOWN_CHARS).into());
        self.bytes += ENTRY_BYTES + size_of_val(&*states) + why.as_ref().map_or(0, |why| why.len());
        self.steps.insert((state, call), Successors { states, why });
    }

    /// Returns the id of a state.
    fn intern(&mut self, state: String) -> u32 {
        let bytes = ENTRY_BYTES + state.len();
        let (index, is_new) = self.states.insert_full(state);
        self.bytes += if is_new { bytes } else { 0 };
        number(index)
    }

    /// Returns the description of a call or state that is known only by id.
    pub(super) fn describe(&mut self, object: &str) -> String {
        if let Some(text) = self.descriptions.get(object) {
            return text.clone();
        }
        let text = self.exchange(&format!(r#"{{"describe":{object}}}"#), &["text"], |_, answer| {
            field(answer, "text")
                .and_then(|text| serde_json::from_str(text).ok())
                .ok_or(r#"expected {"text": "..."}"#)
        });
        self.descriptions.entry(object.to_owned()).or_insert(text.unwrap_or_default()).clone()
    }

    /// Interns the states in a response and returns their ids.
    fn states_of(&mut self, answer: &[(&str, &str)]) -> Result<Arc<[u32]>, &'static str> {
        let texts = field(answer, "states").and_then(items).ok_or(r#"expected {"states": [...]}"#)?;
        Ok(sorted_unique(texts.into_iter().map(|text| self.intern(compact(text)))).into())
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

/// Reads the response about one call's key.
fn kind_of(answer: &[(&str, &str)]) -> Result<CallKind, &'static str> {
    let flag = |name: &str| {
        field(answer, name)
            .map(str::parse)
            .transpose()
            .or(Err("the fields `read_only` and `indeterminate` of the response must be true or false"))
    };
    let key = match field(answer, "key").ok_or(r#"expected {"key": ...}, with null if there are no keys"#)? {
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
}

/// Returns the fields of one response in a batch. Any field not in `known` is an error.
fn batched_fields<'a>(answer: &'a str, known: &[&str]) -> Result<Vec<(&'a str, &'a str)>, &'static str> {
    let is_known = |fields: &Vec<(&str, &str)>| fields.iter().all(|(name, _)| known.contains(name));
    fields(answer).filter(is_known).ok_or("each item must be an object like the response to a single request")
}

fn field<'a>(answer: &[(&str, &'a str)], name: &str) -> Option<&'a str> {
    answer.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
}

/// Returns true if a string key cannot be confused with another key when written without quotes.
fn is_plain(text: &str) -> bool {
    !text.is_empty() && !split_value(text).is_ok_and(|(_, rest)| rest.is_empty())
}
