//! Finds the credentials of URLs, HTTP and Redis by their position in a message, whatever their values are.

use std::ops::Range;

use crate::fields::{fields, until};
use crate::names::is_credential;

/// The words of Redis after which the rest of a command holds a password.
const BEFORE_PASSWORDS: [&str; 5] = ["AUTH", "AUTH2", "SETUSER", "masterauth", "requirepass"];

/// Returns the password of each URL, or its user if it has none, because that is then often a token.
pub(crate) fn of_urls(bytes: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let starts =
        bytes.array_windows().enumerate().filter(|(_, three)| *three == b"://").map(|(at, _)| at + 3);
    starts.filter_map(|start| {
        let authority = &bytes[until(bytes, start, b"/ \t\r\n\0\"'")];
        let user = &authority[..authority.iter().rposition(|byte| *byte == b'@')?];
        let is_http = bytes[..start].ends_with(b"http://") || bytes[..start].ends_with(b"https://");
        let skipped =
            user.iter().position(|byte| *byte == b':').map(|colon| colon + 1).or(is_http.then_some(0))?;
        Some(start + skipped..start + user.len())
    })
}

/// Returns the credentials in a program's output. Other names do not count there, because log rules may compare the
/// values of a field such as `token`.
pub(crate) fn of_output(bytes: &[u8]) -> Vec<Range<usize>> {
    let headers = fields(bytes).filter(|field| field.is_authorization()).map(|field| field.value());
    of_urls(bytes).chain(headers).collect()
}

/// Returns the credentials in a message: in headers, URLs, queries, forms, JSON and commands of Redis.
pub(crate) fn of_payload(bytes: &[u8]) -> Vec<Range<usize>> {
    let named = fields(bytes).filter(|field| is_credential(field.name)).filter_map(|field| {
        let value = field.value();
        // The fencing token of a lock explains failures.
        let is_fence =
            field.name.eq_ignore_ascii_case("token") && bytes[value.clone()].iter().all(u8::is_ascii_digit);
        (!is_fence).then_some(value)
    });
    of_urls(bytes).chain(named).chain(of_redis(bytes)).collect()
}

fn of_redis(bytes: &[u8]) -> Vec<Range<usize>> {
    let is_keyword =
        |word: &[u8]| BEFORE_PASSWORDS.iter().any(|known| word.eq_ignore_ascii_case(known.as_bytes()));
    let (mut found, mut start, mut is_argument, mut is_hidden) = (Vec::new(), 0, false, false);
    for whole in bytes.split_inclusive(|byte| *byte == b'\n') {
        let line = whole.trim_ascii_end();
        let is_length = line.strip_prefix(b"$").is_some_and(|digits| digits.iter().all(u8::is_ascii_digit));
        if is_argument {
            found.extend(is_hidden.then_some(start..start + line.len()));
            is_hidden |= is_keyword(line);
        } else if !is_length {
            is_hidden = false;
            // An inline command is one line of words.
            let words = || line.split(|byte| *byte == b' ');
            let is_command = |word: &[u8]| {
                ["ACL", "AUTH", "CONFIG", "HELLO"]
                    .iter()
                    .any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
            };
            if words().next().is_some_and(is_command)
                && let Some(keyword) = words().position(is_keyword)
            {
                let shown: usize = words().take(keyword + 1).map(|word| word.len() + 1).sum();
                found.push(start + shown.min(line.len())..start + line.len());
            }
        }
        (start, is_argument) = (start + whole.len(), is_length && !is_argument);
    }
    found
}
