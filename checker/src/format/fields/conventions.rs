//! Habits of a recorder that no single record shows. The first pass over a file collects the evidence. If it finds a habit, the
//! file is read again with it.
//!
//! ```text
//! cas rye oat -> {"swapped": true}
//! cas rye corn -> {}                  only the other record shows that a flag is missing here
//! ```

use std::sync::Arc;

use super::columns::Columns;
use super::names::{Part, Role};
use super::record::{Field, Scope};
use super::words::StatusWord;
use crate::format::doubt::{Choice, Doubt, MapPairs};
use crate::format::error::quote;
use crate::format::syntax::cell;
use crate::hash::{IndexMap, IndexSet};
use crate::value::Value;

/// The largest number of different functions, words or results about which evidence is kept.
const REMEMBERED_MAX: usize = 256;
/// The length of the longest text that may be an outcome in the place of a value, in bytes.
const WORD_BYTES_MAX: usize = 60;

/// Names whose meaning depends on the other operations, as in Java's collections: the name, its meaning, and the names of which the
/// file must have one. The first row that fits counts.
const DEPENDENT_NAMES: [(&str, &str, &[&str]); 8] = [
    ("poll", "dequeue", &["enqueue", "add", "put"]),
    ("take", "dequeue", &["enqueue", "add", "put"]),
    ("remove", "dequeue", &["enqueue"]),
    ("remove", "delete", &["write", "put"]),
    ("add", "enqueue", &["dequeue", "poll", "take"]),
    ("put", "enqueue", &["dequeue", "poll", "take"]),
    ("insert", "write", &["get", "delete"]),
    ("get", "read", &["add", "increment", "inc", "decrement", "dec"]),
];

/// The habits with which a file is read.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Conventions {
    /// Pairs that are added to `--map`, each with the sentence that says so.
    pub(crate) assumed: IndexMap<(&'static str, String), String>,
    /// The functions whose records leave out a flag of success that is false, each with the name of that flag.
    pub(crate) omitted_flags: IndexMap<Arc<str>, String>,
    /// The texts that reads return and no operation writes, and that are words for outcomes.
    pub(crate) outcome_words: IndexSet<Arc<str>>,
    /// True if the two values of a compare-and-set such as `"1:2"` are texts, because writes have such texts.
    pub(crate) swaps_texts: bool,
    /// True if completions leave out the function or the process of their invocation. The file is then read in one part.
    pub(crate) has_short_completions: bool,
}

/// What some records show of the habits of their recorder.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) functions: IndexSet<Arc<str>>,
    /// The unknown functions whose records have an expected value.
    pub(crate) expecting: IndexSet<Arc<str>>,
    /// For each function, the names of its flags that were true. The empty name stands for a record without one.
    flags: IndexMap<Arc<str>, IndexSet<String>>,
    read_words: IndexSet<Arc<str>>,
    writes_words: bool,
    /// True if a write has a text that a cell would have as a number.
    writes_digits: bool,
    pub(crate) splits_swaps: bool,
    /// True if a compare-and-set may expect the empty text.
    pub(crate) expects_empty: bool,
    pub(crate) has_short_completions: bool,
    /// The name and the byte offset of the first field with a result that stands beside another value of its read.
    beside_value: Option<(String, usize)>,
    /// The results of such reads, and those of writes.
    results: [IndexSet<Value>; 2],
}

/// Returns true for a text that may stand for an outcome or for an absent value.
fn is_outcome_word(text: &str) -> bool {
    let may_be_word =
        (1..=WORD_BYTES_MAX).contains(&text.len()) && !text.bytes().any(|byte| byte.is_ascii_digit());
    may_be_word && (cell::is_absent(text) || StatusWord::parse(text).is_some_and(is_outcome))
}

fn is_outcome(word: StatusWord) -> bool {
    !matches!(word, StatusWord::Invoke | StatusWord::Flag(_))
}

fn remember<T: std::hash::Hash + Eq>(set: &mut IndexSet<T>, item: T) {
    if set.len() < REMEMBERED_MAX {
        set.insert(item);
    }
}

impl Evidence {
    /// Adds the name of a function.
    pub(crate) fn add_function(&mut self, function: &Arc<str>) {
        remember(&mut self.functions, Arc::clone(function));
    }

    /// Adds an unknown function that has an expected value.
    pub(crate) fn add_expecting(&mut self, function: &str) {
        remember(&mut self.expecting, function.into());
    }

    /// Adds a completion without an error: the name of its flag of success, or the empty text if it has none.
    pub(crate) fn add_flag(&mut self, function: &Arc<str>, name: &str) {
        match self.flags.get_mut(function) {
            Some(names) if names.contains(name) => {}
            Some(names) => remember(names, name.to_owned()),
            None => drop(self.flags.insert(Arc::clone(function), [name.to_owned()].into_iter().collect())),
        }
    }

    /// Adds the argument of an operation that stores something.
    #[inline]
    pub(crate) fn add_written(&mut self, value: &Value) {
        match value {
            Value::Text(text) => {
                self.writes_words = self.writes_words || is_outcome_word(text);
                self.writes_digits = self.writes_digits || cell::number(text).is_some();
            }
            Value::List(pair) if pair.len() == 2 => {
                let is_word = |item: &Value| matches!(item, Value::Text(text) if is_outcome_word(text));
                self.writes_words = self.writes_words || is_word(&pair[1]);
                self.expects_empty |= matches!(&pair[0], Value::Text(text) if text.is_empty());
            }
            _ => {}
        }
    }

    /// Adds a text that a read has returned.
    pub(crate) fn add_read(&mut self, text: &Arc<str>) {
        if !self.writes_words && !self.read_words.contains(text) && is_outcome_word(text) {
            remember(&mut self.read_words, Arc::clone(text));
        }
    }

    /// Adds the result of a read that has another value in its field for values.
    pub(crate) fn add_result_beside_value(&mut self, result: &Field<'_>, offset: usize) {
        self.beside_value.get_or_insert_with(|| (result.name.to_string(), offset));
        remember(&mut self.results[0], result.datum.to_value().unwrap_or_default());
    }

    /// Adds a result of a write that is not its argument.
    pub(crate) fn add_result_of_write(&mut self, result: Value) {
        remember(&mut self.results[1], result);
    }

    /// Adds the evidence of a later part of the file.
    pub(crate) fn merge(&mut self, later: Self) {
        self.functions.extend(later.functions);
        self.expecting.extend(later.expecting);
        for (function, names) in later.flags {
            self.flags.entry(function).or_default().extend(names);
        }
        self.read_words.extend(later.read_words);
        self.writes_words |= later.writes_words;
        self.writes_digits |= later.writes_digits;
        self.splits_swaps |= later.splits_swaps;
        self.expects_empty |= later.expects_empty;
        self.has_short_completions |= later.has_short_completions;
        self.beside_value = self.beside_value.take().or(later.beside_value);
        self.results.iter_mut().zip(later.results).for_each(|(results, later)| results.extend(later));
    }

    /// Adds the habits that the evidence shows. Returns a doubt if it also allows the opposite of one.
    pub(crate) fn conclude(&self, conventions: &mut Conventions, given: &Columns) -> Option<Doubt> {
        self.add_dependent_names(conventions, given);
        // Transactions have no function in either event.
        conventions.has_short_completions |= self.has_short_completions && !self.functions.is_empty();
        for (function, names) in self.flags.iter().filter(|(_, names)| names.len() > 1) {
            // Of `swapped` and `ok`, the first is the flag, and the second says that there was a reply.
            let rank = |name: &&String| match given.role(Scope::Top, name) {
                Role::Holds { rank, .. } => rank,
                Role::Harmless | Role::Unknown => u8::MAX,
            };
            let flag = names.iter().filter(|name| !name.is_empty()).min_by_key(rank);
            conventions.omitted_flags.extend(flag.map(|flag| (Arc::clone(function), flag.clone())));
        }
        conventions.swaps_texts |= self.splits_swaps && self.writes_digits;
        let Some((name, offset)) = self.status_field(given) else {
            conventions.outcome_words.extend(self.read_words.iter().filter(|_| !self.writes_words).cloned());
            return None;
        };
        let sentence =
            format!("the field {} holds the status, because reads have their value beside it", quote(name));
        conventions.assumed.insert(("status", name.clone()), sentence);
        let choices = ["status", "output"].map(|part| Choice::new(vec![(part, name.clone())]));
        let question = format!("the field {} may hold the status or the value that was read", quote(name));
        self.writes_words.then(|| Doubt::new(*offset, question, choices.into()))
    }

    /// Returns the field for results if it holds statuses: words for outcomes, flags, or what writes return too.
    fn status_field(&self, given: &Columns) -> Option<&(String, usize)> {
        let [of_reads, of_writes] = &self.results;
        let is_status = |result: &Value| match result {
            _ if of_writes.contains(result) => true,
            Value::Text(text) => StatusWord::parse(text).is_some(),
            Value::Literal(literal) => matches!(&**literal, "true" | "false"),
            Value::Nil | Value::Int(_) | Value::List(_) => false,
        };
        let has_statuses = of_reads.iter().all(is_status) && !given.names(Part::Output);
        self.beside_value.as_ref().filter(|_| has_statuses)
    }

    fn add_dependent_names(&self, conventions: &mut Conventions, given: &Columns) {
        let has = |name: &&str| self.functions.contains(*name);
        let mut named = IndexSet::default();
        for (name, function, companions) in DEPENDENT_NAMES {
            let is_free = given.function(name).is_none() && !has(&"send");
            if let Some(companion) = companions.iter().find(|it| has(it) && has(&name) && is_free)
                && named.insert(name)
            {
                let sentence = format!("{name} is {function}, because the file also has {companion}");
                conventions.assumed.insert((function, name.to_owned()), sentence);
            }
        }
    }
}

impl Conventions {
    /// Returns the pairs that are added to `--map`.
    pub(crate) fn pairs(&self) -> MapPairs {
        self.assumed.keys().cloned().collect()
    }
}
