//! The words with which programs and their runtimes report that they are crashing.

use super::PythonTraceback;

/// What a pattern in a program's output proves, if the program then exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PanicSign {
    /// A CPU trap, or an equivalent check of a runtime or a sanitizer. It is always a bug.
    Trap,
    /// A panic or a failed assertion. It is a bug unless a disk error explains it.
    Panic,
    /// Nothing, because a program also writes this when it rightly gives up. The reason for the exit starts there.
    LastWords,
}

const PANIC_PATTERNS: [(&str, PanicSign); 20] = [
    ("panic: runtime error", PanicSign::Trap),
    ("Sanitizer:", PanicSign::Trap),
    ("SIGSEGV", PanicSign::Trap),
    ("got signal 11", PanicSign::Trap),
    ("fatal error: concurrent map", PanicSign::Trap),
    ("panic: ", PanicSign::Panic),
    ("panicked at", PanicSign::Panic),
    ("Assertion", PanicSign::Panic),
    ("ASSERTION", PanicSign::Panic),
    ("assertion failed", PanicSign::Panic),
    ("Check failed", PanicSign::Panic),
    (PythonTraceback::HEADER, PanicSign::LastWords),
    ("Exception in thread", PanicSign::LastWords),
    ("panic", PanicSign::LastWords),
    ("PANIC", PanicSign::LastWords),
    ("fatal", PanicSign::LastWords),
    ("Fatal", PanicSign::LastWords),
    ("FATAL", PanicSign::LastWords),
    ("terminate called", PanicSign::LastWords),
    ("got signal", PanicSign::LastWords),
];
/// Signs at which no quotation starts. A quotation can become part of a history, and so of a digest.
const NOT_QUOTED: [&str; 3] = ["SIGSEGV", "assertion failed", "Check failed"];

impl PanicSign {
    /// Returns true if `text` has a pattern of this kind.
    pub fn is_in(self, text: &str) -> bool {
        PANIC_PATTERNS.iter().any(|(pattern, sign)| *sign == self && text.contains(pattern))
    }

    /// Returns true if `text` has a pattern of any kind.
    pub fn is_any_in(text: &str) -> bool {
        PANIC_PATTERNS.iter().any(|(pattern, _)| text.contains(pattern))
    }

    /// Returns the byte offset of the first pattern at which a program's output is quoted.
    pub fn start_of_quotation(text: &str) -> Option<usize> {
        let patterns = PANIC_PATTERNS.iter().filter(|(pattern, _)| !NOT_QUOTED.contains(pattern));
        patterns.filter_map(|(pattern, _)| text.find(pattern)).min()
    }
}
