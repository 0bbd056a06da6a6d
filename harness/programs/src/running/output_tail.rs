//! Keeps the output that explains why a program exited: its last log lines and the start of any panic message.
//!
//! Go and Java print the cause before long stack traces, so the tail alone would not include it.

use std::time::Duration;

use squall_engine::facts::PanicSign;

/// The maximum number of trailing output bytes to show.
const TAIL_BYTES_MAX: usize = 600;
/// The maximum number of bytes to show from the start of a panic message.
const HEAD_BYTES_MAX: usize = 400;
/// A program that is still writing output this long after a panic is considered to have survived it.
const PANIC_MAX: Duration = Duration::from_secs(1);

/// A program's most recent output.
#[derive(Debug, Default)]
pub(crate) struct OutputTail {
    tail: String,
    /// The start of the panic message, its timestamp, and the number of bytes written since.
    panic: Option<(String, Duration, usize)>,
}

impl OutputTail {
    /// Appends output that the program wrote at time `now`.
    pub(crate) fn add(&mut self, bytes: &[u8], now: Duration) {
        if bytes.is_empty() {
            return;
        }
        // Skip stack frames, which Go and Java indent with a tab.
        let text: String = String::from_utf8_lossy(bytes)
            .split_inclusive('\n')
            .filter(|line| !line.starts_with('\t'))
            .collect();
        self.panic.take_if(|(_, began, _)| now > *began + PANIC_MAX);
        let mut rest = &*text;
        if self.panic.is_none()
            && let Some(sign) = PanicSign::start_of_quotation(&text)
        {
            rest = &text[text[..sign].rfind('\n').map_or(0, |end| end + 1)..];
            self.panic = Some((String::new(), now, 0));
        }
        if let Some((head, _, length)) = &mut self.panic {
            let room = HEAD_BYTES_MAX.saturating_sub(*length);
            head.extend(rest.char_indices().take_while(|(at, _)| *at < room).map(|(_, letter)| letter));
            *length += rest.len();
        }
        self.tail += &text;
        let excess = self.tail.len().saturating_sub(TAIL_BYTES_MAX);
        if excess > 0 {
            self.tail.drain(..self.tail.ceil_char_boundary(excess));
            // Drop the truncated first line, unless it is the only line.
            self.tail.drain(..self.tail.trim_end().find('\n').map_or(0, |end| end + 1));
        }
    }

    /// Formats the saved output as a suffix for a message about the program.
    pub(crate) fn text(&self) -> String {
        match (self.tail.trim(), &self.panic) {
            ("", _) => String::new(),
            (tail, Some((head, _, length))) if *length > self.tail.len() => {
                format!("; it wrote: {} [...] and last: {tail}", head.trim())
            }
            (tail, Some((head, ..))) => {
                let start = head.trim().lines().next().and_then(|first| tail.find(first)).unwrap_or(0);
                format!("; it wrote last: {}", &tail[start..])
            }
            (tail, None) => format!("; it wrote last: {tail}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_of_a_stack_do_not_displace_its_cause() {
        let mut words = OutputTail::default();
        words.add(
            format!("Caused by: no snapshot\n{}", "\tat a.b(C.java:91)\n".repeat(99)).as_bytes(),
            Duration::ZERO,
        );
        assert_eq!(words.text(), "; it wrote last: Caused by: no snapshot");
    }

    #[test]
    fn the_head_of_a_panic_is_shown_unless_the_program_has_survived_it() {
        let (mut words, stacks) =
            (OutputTail::default(), "goroutine 7 [séléct]: runtime.gopanic\n".repeat(99));
        words.add(b"started\npanic: lost entry\n", Duration::ZERO);
        assert_eq!(words.text(), "; it wrote last: panic: lost entry");
        words.add(stacks.as_bytes(), Duration::from_millis(5));
        assert!(words.text().starts_with("; it wrote: panic: lost entry\ngoroutine 7"), "{}", words.text());
        assert!(words.text().len() < 1_100);
        words.add(b"bye", Duration::from_secs(2));
        assert!(words.text().starts_with("; it wrote last: ") && words.text().ends_with("bye"));
    }
}
