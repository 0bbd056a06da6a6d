//! The handles of operations and annotations that have begun. Dropping one ends it.

use std::fmt;

use serde::Serialize;
use squall_checker::{Completion, Value};

use super::events::SharedLog;
use super::values::to_value;

/// Records the end of an operation, with the reason if it has failed.
type EndOperation<R> = Box<dyn FnOnce(Completion<R>, Option<String>) + Send + Sync>;

/// An operation in a [`Recorder`](crate::Recorder) that has begun, and whose result has the type `R`.
///
/// If it is dropped, the operation is indeterminate. That is right after a timeout or a lost connection, and is always
/// safe.
#[must_use = "an operation that is dropped is indeterminate; call `complete` once it has returned"]
#[non_exhaustive]
pub struct PendingOperation<R> {
    end: Option<EndOperation<R>>,
}

impl<R: 'static> PendingOperation<R> {
    /// Records the invocation of `op`. `convert` turns its result into that of the specification.
    pub(super) fn begin<Op: Send + 'static, Ret: Send + 'static>(
        log: &SharedLog<Op, Ret>,
        op: Op,
        convert: fn(R) -> Ret,
    ) -> Self {
        Self::of(log.clone(), log.invoke(op), convert)
    }

    /// Returns the handle of the operation that has this index in the log.
    pub(super) fn of<Op: Send + 'static, Ret: Send + 'static>(
        log: SharedLog<Op, Ret>,
        index: usize,
        convert: fn(R) -> Ret,
    ) -> Self {
        let end = move |completion, error| {
            let completion = match completion {
                Completion::Ok(result) => Completion::Ok(convert(result)),
                Completion::Fail => Completion::Fail,
                Completion::Info => Completion::Info,
            };
            log.end_operation(index, completion, error);
        };
        Self { end: Some(Box::new(end)) }
    }
}

impl<R> PendingOperation<R> {
    /// Records that the operation took effect and returned `result`.
    pub fn complete(mut self, result: R) {
        self.end(Completion::Ok(result), None);
    }

    /// Records that the operation definitely had no effect and never will, for example because the connection was
    /// refused. Never call this for a timeout, or if an earlier attempt may have arrived: drop the operation instead.
    pub fn fail(mut self, reason: impl fmt::Display) {
        self.end(Completion::Fail, Some(reason.to_string()));
    }

    fn end(&mut self, completion: Completion<R>, error: Option<String>) {
        if let Some(end) = self.end.take() {
            end(completion, error);
        }
    }
}

impl<R> Drop for PendingOperation<R> {
    fn drop(&mut self) {
        self.end(Completion::Info, None);
    }
}

impl<R> fmt::Debug for PendingOperation<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingOperation").finish_non_exhaustive()
    }
}

/// A [read](crate::Recorder::read) of a key that has begun. If it is dropped, it has observed nothing.
#[derive(Debug)]
#[must_use = "a read that is dropped observes nothing; call `complete` with its value"]
#[non_exhaustive]
pub struct PendingRead(pub(super) PendingOperation<Value>);

impl PendingRead {
    /// Records that the read returned `value`. If the key was absent or the queue empty, pass `None` or `()`, even if your client reports
    /// that as an error.
    ///
    /// # Panics
    ///
    /// Panics if JSON cannot represent the value.
    #[track_caller]
    pub fn complete(self, value: impl Serialize) {
        self.0.complete(to_value(value));
    }

    /// Records that the read was rejected, and so has observed nothing.
    pub fn fail(self, reason: impl fmt::Display) {
        self.0.fail(reason);
    }
}

/// An [interval](crate::Recorder::annotation) in a report, such as a partition. It ends when it is dropped.
#[must_use = "the interval ends when this is dropped; `annotate` marks a single event"]
#[non_exhaustive]
pub struct Annotation {
    end: Box<dyn Fn() + Send + Sync>,
}

impl Annotation {
    pub(super) fn begin<Op: Send + 'static, Ret: Send + 'static>(
        log: &SharedLog<Op, Ret>,
        text: String,
    ) -> Self {
        let (index, log) = (log.annotate(text, false), log.clone());
        Self { end: Box::new(move || log.end_annotation(index)) }
    }
}

impl Drop for Annotation {
    fn drop(&mut self) {
        (self.end)();
    }
}

impl fmt::Debug for Annotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Annotation").finish_non_exhaustive()
    }
}
