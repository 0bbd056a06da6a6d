//! Operation names and signatures. Models use one canonical name per operation; recordings may use synonyms.

use std::borrow::Cow;

use crate::value::Value;

/// The canonical operation names, each with its synonyms.
const SYNONYMS: [(&str, &[&str]); 13] = [
    ("read", &["load", "lookup"]),
    ("write", &["set", "store"]),
    (
        "cas",
        &[
            "compare-and-set",
            "compare_and_set",
            "compareandset",
            "compare-and-swap",
            "compare_and_swap",
            "compareandswap",
        ],
    ),
    ("delete", &["del"]),
    ("enqueue", &["offer", "enq"]),
    ("dequeue", &["deq"]),
    ("acquire", &["lock"]),
    ("release", &["unlock"]),
    ("send", &["produce", "publish"]),
    ("poll", &["consume", "fetch"]),
    ("txn", &["transaction"]),
    // An account is a counter whose reads return the balance.
    ("increment", &["incr", "incrby", "credit", "deposit"]),
    ("decrement", &["decr", "decrby", "debit", "withdraw"]),
];

/// Returns the canonical name of an operation. Unknown names are only lowercased.
pub(crate) fn known_name(recorded: &str) -> Cow<'_, str> {
    let name = match recorded.bytes().any(|byte| byte.is_ascii_uppercase()) {
        true => Cow::Owned(recorded.to_ascii_lowercase()),
        false => Cow::Borrowed(recorded),
    };
    let known = SYNONYMS.iter().find(|(_, synonyms)| synonyms.contains(&name.as_ref()));
    known.map_or(name, |(known, _)| Cow::Borrowed(known))
}

/// Returns true if `name` is a process that records faults or observations rather than operations.
pub(crate) fn is_nemesis(name: &str) -> bool {
    ["nemesis", "monitor"].iter().any(|known| name.trim_start_matches(':').eq_ignore_ascii_case(known))
}

/// Returns true if `function` returns the next element of a queue or stack.
pub(crate) fn returns_next_element(function: &str) -> bool {
    matches!(function, "dequeue" | "pop" | "peek" | "poll")
}

/// Returns true if the name of a counter's operation says that it returns the total.
pub(crate) fn returns_total(function: &str) -> bool {
    matches!(
        function,
        "add-and-get" | "increment-and-get" | "incr-and-get" | "decrement-and-get" | "decr-and-get"
    )
}

/// Returns true if a successful operation of unknown meaning may have returned data, so that leaving it out could hide a
/// violation. `result` is `None` if its type is unsupported. Even nil is data if the name says that the operation reads.
pub(crate) fn may_return_data(function: &str, result: Option<&Value>) -> bool {
    let is_acknowledgement = match result {
        Some(Value::Nil) => true,
        Some(Value::Text(word)) => {
            ["ok", "done", "success"].iter().any(|it| word.trim_start_matches(':').eq_ignore_ascii_case(it))
        }
        _ => false,
    };
    let mut words = function.split(|c: char| !c.is_alphanumeric());
    !is_acknowledgement || words.any(|word| Signature::from_name(&known_name(word)) == Signature::Query)
}

/// Classifies an operation by its arguments and result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Signature {
    /// Takes no argument and returns an observed value, like `read` and `dequeue`.
    Query,
    /// Takes a value and returns nothing, as `write` and `enqueue` do.
    Store,
    /// Takes an expected and a new value, and reports whether the swap happened.
    Cas,
    /// Takes nothing and returns nothing.
    Delete,
    /// May take a value and may return one, as `increment` does.
    Update,
    /// May take the name of a lock and may return a token.
    Lock,
    /// Anything else, such as a transaction.
    Other,
}

impl Signature {
    /// Returns the signature for a canonical function name, as returned by [`known_name`].
    pub(crate) fn from_name(function: &str) -> Self {
        match function {
            "read" | "get" | "r" | "dequeue" | "pop" | "peek" | "drain" | "poll" | "generate" => Self::Query,
            "write" | "put" | "w" | "append" | "enqueue" | "push" => Self::Store,
            "cas" => Self::Cas,
            "delete" => Self::Delete,
            "add" | "increment" | "inc" | "decrement" | "dec" | "transfer" | "broadcast" => Self::Update,
            _ if returns_total(function) => Self::Update,
            "acquire" | "release" => Self::Lock,
            _ => Self::Other,
        }
    }
}
