//! The names of operations, and what each takes and returns. Every model knows an operation by one name; recordings have
//! others for it.

use std::borrow::Cow;

/// The names that models know, each with its synonyms.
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

/// Returns the name by which the models know an operation. Unknown names are only changed to lower case.
pub(crate) fn known_name(recorded: &str) -> Cow<'_, str> {
    let name = match recorded.bytes().any(|byte| byte.is_ascii_uppercase()) {
        true => Cow::Owned(recorded.to_ascii_lowercase()),
        false => Cow::Borrowed(recorded),
    };
    let known = SYNONYMS.iter().find(|(_, synonyms)| synonyms.contains(&name.as_ref()));
    known.map_or(name, |(known, _)| Cow::Borrowed(known))
}

/// Returns true for the name of a process that records faults or observations, not operations.
pub(crate) fn is_nemesis(name: &str) -> bool {
    ["nemesis", "monitor"].iter().any(|known| name.trim_start_matches(':').eq_ignore_ascii_case(known))
}

/// The kind of an operation, by its arguments and its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Signature {
    /// Takes nothing and returns what it saw, as `read` and `dequeue` do.
    Query,
    /// Takes a value and returns nothing, as `write` and `enqueue` do.
    Store,
    /// Takes the expected value and the new one, and says whether it has swapped them.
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
    /// Returns the signature of a function with the name that [`known_name`] gives.
    pub(crate) fn from_name(function: &str) -> Self {
        match function {
            "read" | "get" | "r" | "dequeue" | "pop" | "drain" | "poll" | "generate" => Self::Query,
            "write" | "put" | "w" | "append" | "enqueue" | "push" => Self::Store,
            "cas" => Self::Cas,
            "delete" => Self::Delete,
            "add" | "increment" | "inc" | "decrement" | "dec" | "transfer" | "broadcast" => Self::Update,
            "acquire" | "release" => Self::Lock,
            _ => Self::Other,
        }
    }
}
