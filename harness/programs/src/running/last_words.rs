//! The part of a program's output that explains its end: the last characters, and the head of a panic.
//!
//! Go and Java write the cause first and then many stacks, so the last characters alone do not show it.

use std::time::Duration;

/// The most bytes that are shown of the end, and of the head of a panic.
const TAIL_BYTES_MAX: usize = 600;
const HEAD_BYTES_MAX: usize = 400;
/// The time after which a program that goes on writing has survived its panic.
const PANIC_MAX: Duration = Duration::from_secs(1);
/// The words by which the first line of a panic is found.
const SIGNS: [&str; 12] = [
    "Traceback (most recent call last)",
    "Sanitizer:",
    "panic",
    "PANIC",
    "fatal",
    "Fatal",
    "FATAL",
    "Exception in thread",
    "Assertion",
    "ASSERTION",
    "terminate called",
    "got signal",
];

/// The last output of a program.
#[derive(Debug, Default)]
pub(crate) struct LastWords {
    tail: String,
    /// The beginning of a panic, its time, and the number of bytes since then.
    panic: Option<(String, Duration, usize)>,
}

impl LastWords {
    /// Adds what the program has written at this time.
    pub(crate) fn add(&mut self, bytes: &[u8], now: Duration) {
        if bytes.is_empty() {
            return;
        }
        // Go and Java indent the frames of a stack by a tab.
        let text: String = String::from_utf8_lossy(bytes)
            .split_inclusive('\n')
            .filter(|line| !line.starts_with('\t'))
            .collect();
        self.panic.take_if(|(_, began, _)| now > *began + PANIC_MAX);
        let mut rest = &*text;
        if self.panic.is_none()
            && let Some(sign) = SIGNS.iter().filter_map(|sign| text.find(sign)).min()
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
            self.tail.drain(..(excess..).find(|at| self.tail.is_char_boundary(*at)).expect("a text ends"));
            // The rest of a line is kept only if it is the last one.
            self.tail.drain(..self.tail.trim_end().find('\n').map_or(0, |end| end + 1));
        }
    }

    /// Returns the words, to follow a sentence about the program.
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
        let mut words = LastWords::default();
        words.add(
            format!("Caused by: no snapshot\n{}", "\tat a.b(C.java:91)\n".repeat(99)).as_bytes(),
            Duration::ZERO,
        );
        assert_eq!(words.text(), "; it wrote last: Caused by: no snapshot");
    }

    #[test]
    fn the_head_of_a_panic_is_shown_unless_the_program_has_survived_it() {
        let (mut words, stacks) =
            (LastWords::default(), "goroutine 7 [séléct]: runtime.gopanic\n".repeat(99));
        words.add(b"started\npanic: lost entry\n", Duration::ZERO);
        assert_eq!(words.text(), "; it wrote last: panic: lost entry");
        words.add(stacks.as_bytes(), Duration::from_millis(5));
        assert!(words.text().starts_with("; it wrote: panic: lost entry\ngoroutine 7"), "{}", words.text());
        assert!(words.text().len() < 1_100);
        words.add(b"bye", Duration::from_secs(2));
        assert!(words.text().starts_with("; it wrote last: ") && words.text().ends_with("bye"));
    }
}
