//! The closing of a range of descriptors, which must spare that of the time page: the next program of the process needs it.
//!
//! The call cannot simply be refused. The C library would then close what `/proc/self/fd` shows until nothing is left, which never
//! happens.

use crate::linux::calls::requests::CloseRange;
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::page::DESCRIPTOR;
use crate::linux::tracing::copies::open_numbers;

/// Handles a call of `close_range`.
pub(crate) fn close_range(thread: &mut Thread, range: CloseRange, runner: &mut Runner<'_>) -> Handling {
    let spared = DESCRIPTOR as u32;
    if !(range.first..=range.last).contains(&spared) {
        return Ok(Handled::Continues);
    }
    // Programs then mark each descriptor by itself, as on Linux 5.10.
    if range.only_marks {
        return Ok(thread.fail(libc::EINVAL));
    }
    let open = open_numbers(thread.id);
    let parts = [range.first..=spared - 1, spared + 1..=range.last];
    let mut parts =
        parts.iter().filter(|part| open.iter().any(|number| part.contains(&number.cast_unsigned())));
    let Some(part) = parts.next() else { return Ok(thread.skip(0)) };
    thread.call.narrow_range(thread.id, part);
    match runner.execute(thread)? {
        // In the next call, only the other part has descriptors.
        0 if parts.next().is_some() => thread.call.repeat(thread.id),
        result => thread.call.finish(thread.id, result),
    }
    Ok(Handled::Continues)
}
