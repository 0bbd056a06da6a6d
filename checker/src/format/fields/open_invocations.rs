//! Copies the operation name and process from an invocation to a completion that omits them. The meaning of an outcome
//! depends on the operation:
//!
//! ```text
//! {"id": 7, "type": "invoke", "worker": 1, "op": "get", "key": "x"}
//! {"id": 7, "type": "return", "error": "not found"}        a read has observed that x is absent; a write would have failed
//! ```

use std::borrow::Cow;

use crate::format::assembly::events::Process;
use crate::hash::HashMap;

/// An operation name as recorded.
type Function<'a> = Option<Cow<'a, str>>;

/// The operation names of outstanding invocations, keyed by id hash and then by process.
#[derive(Default)]
pub(crate) struct OpenInvocations<'a>(HashMap<u64, HashMap<Process<'a>, Function<'a>>>);

impl<'a> OpenInvocations<'a> {
    /// Records an invocation, or fills in a completion's missing function and process.
    pub(crate) fn fill_in(
        &mut self,
        is_invocation: bool,
        id: u64,
        process: &mut Process<'a>,
        function: &mut Function<'a>,
    ) {
        let open = self.0.entry(id).or_default();
        if is_invocation {
            open.insert(process.clone(), function.clone());
            return;
        }
        if *process == Process::UNNAMED && open.len() == 1 {
            *process = open.keys().next().expect("one process").clone();
        }
        *function = function.take().or(open.remove(process).flatten());
        if open.is_empty() {
            self.0.remove(&id);
        }
    }
}
