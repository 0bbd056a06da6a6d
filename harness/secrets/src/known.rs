//! The secrets of a system under test, and their masking in its output and its messages.

use std::borrow::Cow;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use rustc_hash::FxHashSet;

use crate::credentials;
use crate::names::SECRET_BYTES_MIN;

/// A longer secret is recognized by each of its parts of this length, because output is cut, wrapped and escaped.
const PART_BYTES: usize = 12;

/// A set of secret values.
#[derive(Clone, Default)]
pub struct Secrets {
    parts: FxHashSet<[u8; PART_BYTES]>,
    /// The secrets that are shorter than a part.
    short: Vec<Vec<u8>>,
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secrets").finish_non_exhaustive()
    }
}

impl Secrets {
    /// Adds a value and its forms in base64. Of a URL with a password, only the password is added. A value that is too
    /// short, or a short number, is ignored, because it would match ordinary output.
    pub fn add(&mut self, value: &str) {
        let value = value.trim().as_bytes();
        let passwords: Vec<_> = credentials::of_urls(value).map(|range| &value[range]).collect();
        let is_url = !passwords.is_empty() && !value.contains(&b'\n');
        for value in if is_url { passwords } else { vec![value] } {
            if value.len() < SECRET_BYTES_MIN
                || value.len() < PART_BYTES && value.iter().all(u8::is_ascii_digit)
            {
                continue;
            }
            self.add_form(value);
            for skipped in 0..3 {
                self.add_form(
                    STANDARD_NO_PAD.encode(value[skipped..].as_chunks::<3>().0.as_flattened()).as_bytes(),
                );
            }
        }
    }

    fn add_form(&mut self, form: &[u8]) {
        if (SECRET_BYTES_MIN..PART_BYTES).contains(&form.len())
            && !self.short.iter().any(|known| known == form)
        {
            self.short.push(form.to_vec());
        }
        // Indentation and rulers inside a secret file are no secret.
        let is_telling = |part: &&[u8; PART_BYTES]| part.iter().any(u8::is_ascii_alphanumeric);
        self.parts.extend(form.array_windows().filter(is_telling));
    }

    /// Returns true if `bytes` hold one of the secrets.
    pub fn are_in(&self, bytes: &[u8]) -> bool {
        !self.find(bytes).is_empty()
    }

    fn find(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        let mut found = Vec::new();
        if !self.parts.is_empty() {
            let parts = bytes.array_windows().enumerate().filter(|(_, part)| self.parts.contains(*part));
            found.extend(parts.map(|(at, _)| at..at + PART_BYTES));
        }
        for secret in &self.short {
            let equal = bytes
                .windows(secret.len())
                .enumerate()
                .filter(|(_, part)| part[0] == secret[0] && part == secret);
            found.extend(equal.map(|(at, _)| at..at + secret.len()));
        }
        found
    }

    /// Masks these secrets, passwords in URLs and `Authorization` headers in a program's output.
    pub fn mask_output<'a>(&self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        self.masked(bytes, credentials::of_output(bytes))
    }

    /// Like [`mask_output`](Self::mask_output), in place. Returns true if it has changed the text.
    pub fn mask_text(&self, text: &mut String) -> bool {
        let Cow::Owned(masked) = self.mask_output(text.as_bytes()) else { return false };
        *text = String::from_utf8_lossy_owned(masked);
        true
    }

    /// Masks these secrets and all credentials of HTTP, Redis and URLs in a message.
    pub fn mask_payload<'a>(&self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        self.masked(bytes, credentials::of_payload(bytes))
    }

    fn masked<'a>(&self, bytes: &'a [u8], credentials: Vec<Range<usize>>) -> Cow<'a, [u8]> {
        let mut masked = Cow::Borrowed(bytes);
        for at in credentials.into_iter().chain(self.find(bytes)).flatten() {
            // Lines stay lines.
            if !matches!(masked[at], b'*' | b'\r' | b'\n') {
                masked.to_mut()[at] = b'*';
            }
        }
        masked
    }
}
