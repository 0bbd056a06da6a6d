//! Emulates `close_range` so that it skips the time page's descriptor, which is needed after the next `execve`.
//!
//! Simply failing the syscall does not work: libc would fall back to closing everything in `/proc/self/fd` until it is
//! empty, and would loop forever.

use crate::linux::calls::requests::CloseRange;
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::page::DESCRIPTOR;
use crate::linux::tracing::copies::open_numbers;

/// Handles `close_range`.
pub(crate) fn close_range(thread: &mut Thread, range: CloseRange, runner: &mut Runner<'_>) -> Handling {
    let spared = DESCRIPTOR as u32;
    if !(range.first..=range.last).contains(&spared) {
        return Ok(Handled::Continues);
    }
    // Programs then fall back to marking each descriptor individually, as on Linux 5.10.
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
        // When the syscall is reissued, only the other half of the range has open descriptors.
        0 if parts.next().is_some() => thread.call.repeat(thread.id),
        result => thread.call.finish(thread.id, result),
    }
    Ok(Handled::Continues)
}
