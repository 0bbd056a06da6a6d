//! Recording conventions that cannot be inferred from a single record. The first pass over a file collects evidence. If
//! it detects a convention, the file is reread with that convention applied.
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
use crate::format::ambiguity::{Ambiguity, Choice, MapPairs};
use crate::format::error::quote;
use crate::format::syntax::cell;
use crate::hash::{IndexMap, IndexSet};
use crate::value::Value;

/// The maximum number of distinct operation names, keywords or results tracked while detecting conventions.
const REMEMBERED_MAX: usize = 256;
/// The maximum length in bytes of a value that may be treated as an outcome keyword.
const WORD_BYTES_MAX: usize = 60;

/// Operation names whose meaning depends on the file's other operations, as with Java collections. Each row holds the
/// name, its meaning, and companion names, at least one of which must occur in the file. The first matching row wins.
const DEPENDENT_NAMES: [(&str, &str, &[&str]); 8] = [
    ("poll", "dequeue", &["enqueue", "add", "put"]),
    ("take", "dequeue", &["enqueue", "add", "put"]),
    ("remove", "dequeue", &["enqueue"]),
    ("remove", "delete", &["write", "put"]),
    ("add", "enqueue", &["dequeue", "poll", "take"]),
    ("put", "enqueue", &["dequeue", "poll", "take"]),
    ("insert", "write", &["get", "delete"]),
    ("get", "read", &["add", "increment", "inc", "decrement", "dec", "add-and-get", "increment-and-get"]),
];

/// The recording conventions applied when reading a file.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Conventions {
    /// The `--map` entries that were inferred, each with a message that states the assumption.
    pub(crate) assumed: IndexMap<(&'static str, String), String>,
    /// Maps an operation name to its success flag, for operations whose records omit the flag when it is false.
    pub(crate) omitted_flags: IndexMap<Arc<str>, String>,
    /// Strings such as `timeout` that reads return but no operation writes, so they denote outcomes rather than values.
    pub(crate) outcome_words: IndexSet<Arc<str>>,
    /// True if the operands of a compare-and-set such as `"1:2"` stay strings, because writes also use numeric strings.
    pub(crate) swaps_texts: bool,
    /// True if completions omit their invocation's function or process. The file must then be read as a single chunk.
    pub(crate) has_short_completions: bool,
}

/// Describes how a file's records are structured.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout<'g> {
    pub(crate) given: &'g Columns,
    pub(crate) conventions: &'g Conventions,
    /// True if each record holds a whole operation rather than one event.
    pub(crate) has_intervals: bool,
    /// True if some of the first records are invocations.
    pub(crate) has_invocations: bool,
    /// True if the input is a nested object, as in Porcupine's JSON.
    pub(crate) is_nested: bool,
    /// True if field values are untyped, as in a CSV table.
    pub(crate) has_cells: bool,
    pub(crate) is_json: bool,
    /// True if a model program receives the results unchanged.
    pub(crate) keeps_fields: bool,
}

impl Layout<'_> {
    /// Returns true if each record is a whole operation that needs no file-wide adjustment.
    pub(crate) fn has_final_rows(self) -> bool {
        self.has_intervals && !self.is_nested
    }
}

/// Evidence about a file's recording conventions, collected from its records.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) functions: IndexSet<Arc<str>>,
    /// For each operation name, the success flags that were seen set to true. `""` stands for a record without a flag.
    flags: IndexMap<Arc<str>, IndexSet<String>>,
    read_words: IndexSet<Arc<str>>,
    writes_words: bool,
    /// True if any write stores a numeric string, such as `"7"`.
    writes_digits: bool,
    pub(crate) splits_swaps: bool,
    /// True if a compare-and-set may expect the empty string.
    pub(crate) expects_empty: bool,
    pub(crate) has_short_completions: bool,
    /// The result field's name and the byte offset of the first read whose result and value fields differ.
    beside_value: Option<(String, usize)>,
    /// Distinct values seen in the result field. Index 0 covers reads with a separate value field, and index 1 covers
    /// writes.
    results: [IndexSet<Value>; 2],
}

/// Returns true if `text` could denote an outcome or an absent value.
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
    /// Records that the operation name `function` occurs in the file.
    pub(crate) fn add_function(&mut self, function: &Arc<str>) {
        remember(&mut self.functions, Arc::clone(function));
    }

    /// Records a completion without an error. `name` is the name of its success flag, or empty if it has none.
    pub(crate) fn add_flag(&mut self, function: &Arc<str>, name: &str) {
        match self.flags.get_mut(function) {
            Some(names) if names.contains(name) => {}
            Some(names) => remember(names, name.to_owned()),
            None => drop(self.flags.insert(Arc::clone(function), [name.to_owned()].into_iter().collect())),
        }
    }

    /// Records the argument of an operation that stores a value.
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

    /// Records a string returned by a read.
    pub(crate) fn add_read(&mut self, text: &Arc<str>) {
        if !self.writes_words && !self.read_words.contains(text) && is_outcome_word(text) {
            remember(&mut self.read_words, Arc::clone(text));
        }
    }

    /// Returns true if reads have returned outcome keywords, and no operation has written one.
    pub(crate) fn has_outcome_words(&self) -> bool {
        !self.writes_words && !self.read_words.is_empty()
    }

    /// Records the result of a read whose result and value fields differ.
    pub(crate) fn add_result_beside_value(&mut self, result: &Field<'_>, offset: usize) {
        self.beside_value.get_or_insert_with(|| (result.name.to_string(), offset));
        remember(&mut self.results[0], result.datum.to_value().unwrap_or_default());
    }

    /// Records a write result that differs from the write's argument.
    pub(crate) fn add_result_of_write(&mut self, result: Value) {
        remember(&mut self.results[1], result);
    }

    /// Merges in the evidence from a later chunk of the file.
    pub(crate) fn merge(&mut self, later: Self) {
        self.functions.extend(later.functions);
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

    /// Updates `conventions` from the evidence. Returns an ambiguity if the evidence also supports the opposite
    /// conclusion.
    pub(crate) fn conclude(&self, conventions: &mut Conventions, given: &Columns) -> Option<Ambiguity> {
        self.add_dependent_names(conventions, given);
        // Transactions have no function in either event.
        conventions.has_short_completions |= self.has_short_completions && !self.functions.is_empty();
        for (function, names) in self.flags.iter().filter(|(_, names)| names.len() > 1) {
            // If both `swapped` and `ok` are present, `swapped` is the flag and `ok` only means that a reply arrived.
            let rank = |name: &&String| match given.role(Scope::Top, name) {
                Role::Holds { rank, .. } => rank,
                Role::Harmless | Role::Position | Role::Unknown => u8::MAX,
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
        self.writes_words.then(|| Ambiguity::new(*offset, question, choices.into()))
    }

    /// Detects a result field that actually contains statuses: outcome keywords, booleans, or values that writes also
    /// return. Returns the field's name and byte offset.
    fn status_field(&self, given: &Columns) -> Option<&(String, usize)> {
        let [of_reads, of_writes] = &self.results;
        let is_status = |result: &Value| match result {
            _ if of_writes.contains(result) => true,
            Value::Text(text) => StatusWord::parse(text).is_some(),
            Value::Literal(literal) => matches!(&**literal, "true" | "false"),
            Value::Nil | Value::Int(_) | Value::List(_) => false,
        };
        let has_statuses = of_reads.iter().all(is_status) && !given.names(Part::Output);
        if has_statuses { self.beside_value.as_ref() } else { None }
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
    /// Returns the inferred `--map` entries.
    pub(crate) fn pairs(&self) -> MapPairs {
        self.assumed.keys().cloned().collect()
    }
}
