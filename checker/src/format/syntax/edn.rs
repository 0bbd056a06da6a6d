//! A single-pass parser for EDN and Clojure's printer extensions. Builds no syntax tree.
//!
//! The checker only compares values, so literals that a [`Value`] cannot represent become strings: characters, ratios,
//! `##Inf` and numbers wider than 64 bits. `5N` and `5M` parse as 5. A tag before a string or map is ignored, as in
//! `#uuid "…"`.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use memchr::{memchr, memchr2};

use super::brackets::DEPTH_MAX;
use super::datum::{Datum, PlainDatum};
use super::digits::leading_number;
use super::values::ValueBuilder;
use crate::value::Value;

/// The byte offset of an error, and its cause.
pub(crate) type EdnError = Box<(usize, String)>;

/// Parses all of `text` as EDN. Returns `None` if it is invalid or cannot be represented as a [`Value`].
pub(crate) fn parse_value(text: &str) -> Option<Value> {
    let mut parser = EdnParser::new(text, 0..text.len());
    let datum = parser.datum().ok()?;
    parser.skip_blanks().ok()?;
    datum.to_value().filter(|_| parser.peek().is_none())
}

/// A cursor-based EDN parser.
#[derive(Debug)]
pub(crate) struct EdnParser<'a> {
    /// The source text, truncated at the end of the range being parsed.
    text: &'a str,
    /// The byte offset of the next form.
    pub(crate) offset: usize,
    /// The number of open collections and tags.
    depth: usize,
    /// The byte offset of the outermost open collection.
    outermost: usize,
    builder: ValueBuilder,
}

/// Returns true for the bytes that end a symbol, a keyword or a number.
#[inline]
pub(crate) fn ends_token(byte: u8) -> bool {
    /// A lookup table, to avoid branches.
    const ENDS: [bool; 256] = {
        let (mut ends, mut byte) = ([false; 256], 0u8);
        while byte < 128 {
            ends[byte as usize] =
                matches!(byte, 0..=b' ' | b',' | b';' | b'"' | b'(' | b')' | b'[' | b']' | b'{' | b'}');
            byte += 1;
        }
        ends
    };
    ENDS[usize::from(byte)]
}

#[cold]
fn invalid(offset: usize, cause: &str) -> EdnError {
    Box::new((offset, format!("{cause}; expected EDN as Jepsen writes it")))
}

impl<'a> EdnParser<'a> {
    /// Creates a parser for a byte range of `text`.
    pub(crate) fn new(text: &'a str, part: Range<usize>) -> Self {
        let (offset, builder) = (part.start, ValueBuilder::default());
        Self { text: &text[..part.end], offset, depth: 0, outermost: offset, builder }
    }

    /// Returns the next byte.
    pub(crate) fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.offset).copied()
    }

    /// Returns the text that is not yet parsed.
    pub(crate) fn rest(&self) -> &'a str {
        &self.text[self.offset..]
    }

    /// Skips whitespace, commas, comments and discarded forms.
    #[inline]
    pub(crate) fn skip_blanks(&mut self) -> Result<(), EdnError> {
        loop {
            match self.peek() {
                Some(b' ' | b',' | b'\t'..=b'\r') => self.offset += 1,
                Some(b';' | b'#') if self.skip_comment()? => {}
                _ => return Ok(()),
            }
        }
    }

    /// Skips a comment or a discarded form. Returns false if there is none.
    #[cold]
    fn skip_comment(&mut self) -> Result<bool, EdnError> {
        let rest = self.rest();
        if rest.starts_with(';') {
            self.offset += memchr(b'\n', rest.as_bytes()).unwrap_or(rest.len());
        } else if rest.starts_with("#_") {
            self.enter(2)?;
            self.datum()?;
            self.depth -= 1;
        }
        Ok(self.rest().len() < rest.len())
    }

    /// Enters a collection or tag, consuming an opening delimiter of length `bytes`.
    pub(crate) fn enter(&mut self, bytes: usize) -> Result<(), EdnError> {
        if self.depth == 0 {
            self.outermost = self.offset;
        } else if self.depth >= DEPTH_MAX {
            return Err(Box::new((self.offset, format!("more than {DEPTH_MAX} nested collections"))));
        }
        self.depth += 1;
        self.offset += bytes;
        Ok(())
    }

    /// If `bracket` comes next, consumes it, leaves the innermost collection and returns true.
    #[inline]
    pub(crate) fn leaves(&mut self, bracket: u8) -> Result<bool, EdnError> {
        self.skip_blanks()?;
        let is_closed = self.peek() == Some(bracket);
        self.offset += usize::from(is_closed);
        self.depth -= usize::from(is_closed);
        Ok(is_closed)
    }

    /// Consumes the text up to the next whitespace or bracket.
    #[inline]
    pub(crate) fn token(&mut self) -> &'a str {
        let rest = self.rest();
        let length = rest.bytes().position(ends_token).unwrap_or(rest.len());
        self.offset += length;
        &rest[..length]
    }

    /// A fast path for common map entries: a keyword, a space, and then a keyword, integer, nil or plain string.
    /// Consumes the entry and its comma, and returns the name, the value and the value's source text.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the entry stays in registers")]
    pub(crate) fn usual_entry(&mut self) -> Option<(&'a str, PlainDatum<'a>, &'a str)> {
        let rest = self.rest().strip_prefix(':')?;
        let (name, rest) =
            rest.split_at_checked(rest.bytes().position(ends_token).filter(|end| *end > 0)?)?;
        let rest = rest.strip_prefix(' ')?;
        let (length, datum) = match rest.as_bytes() {
            [b':', word @ ..] => {
                let length = 1 + word.iter().copied().position(ends_token).filter(|end| *end > 0)?;
                (length, PlainDatum::Keyword(rest.get(..length)?))
            }
            [b'"', content @ ..] => {
                let end = content.iter().position(|byte| matches!(byte, b'"' | b'\\'));
                let end = end.filter(|end| content[*end] == b'"')?;
                (end + 2, PlainDatum::Text(rest.get(1..end + 1)?))
            }
            [b'n', b'i', b'l', ..] => (3, PlainDatum::Nil),
            digits => leading_number(digits).map(|(length, number)| (length, PlainDatum::Int(number)))?,
        };
        let (written, after) = rest.split_at_checked(length)?;
        let after =
            after.strip_prefix(", ").or(after.bytes().next().is_some_and(ends_token).then_some(after))?;
        self.offset = self.text.len() - after.len();
        Some((name, datum, written))
    }

    /// Parses the next form.
    pub(crate) fn datum(&mut self) -> Result<Datum<'a>, EdnError> {
        self.skip_blanks()?;
        let start = self.offset;
        match self.peek() {
            Some(b':') => match self.token() {
                ":" => Err(invalid(start, "invalid keyword")),
                keyword => Ok(Datum::Keyword(keyword)),
            },
            Some(b'"') => self.string().map(Datum::Text),
            Some(b'[') => self.items(1, b']').map(|mark| Datum::from_value(self.builder.list(mark))),
            Some(b'(') => self.items(1, b')').map(|mark| Datum::from_value(self.builder.list(mark))),
            Some(b'{') => self.map(),
            Some(b'#') => self.dispatch(),
            Some(b'\\') => {
                let first =
                    self.rest()[1..].chars().next().ok_or_else(|| invalid(start, "invalid character"))?;
                self.offset += 1 + first.len_utf8();
                self.token();
                Ok(Datum::Text(self.text[start..self.offset].into()))
            }
            Some(b'}' | b']' | b')') if self.depth > 0 => {
                Err(invalid(start, "a value is missing, or the bracket closes another collection"))
            }
            None if self.depth > 0 => {
                Err(Box::new((self.outermost, "the closing bracket is missing".to_owned())))
            }
            _ => match self.token() {
                "" => Err(invalid(start, "the value is missing")),
                token => atom(token).ok_or_else(|| invalid(start, "invalid number")),
            },
        }
    }

    /// Parses a collection's items into the builder and returns the index of the first one.
    fn items(&mut self, opening: usize, bracket: u8) -> Result<usize, EdnError> {
        self.enter(opening)?;
        let mark = self.builder.begin();
        while !self.leaves(bracket)? {
            let item = match self.datum()? {
                Datum::Value(value) | Datum::Map(value) => Some(value),
                Datum::Keyword(text) => Some(self.builder.text(text)),
                Datum::Text(text) => Some(self.builder.text(&text)),
                Datum::Pair(..) | Datum::Unsupported => None,
            };
            self.builder.push(item);
        }
        Ok(mark)
    }

    fn map(&mut self) -> Result<Datum<'a>, EdnError> {
        let mark = self.items(1, b'}')?;
        if !(self.builder.begin() - mark).is_multiple_of(2) {
            return Err(invalid(self.offset - 1, "the last key of the map has no value"));
        }
        Ok(self.builder.map(mark).map_or(Datum::Unsupported, Datum::Map))
    }

    /// Parses a form that begins with `#`.
    fn dispatch(&mut self) -> Result<Datum<'a>, EdnError> {
        let start = self.offset;
        match self.rest().as_bytes().get(1) {
            Some(b'{') => {
                let mark = self.items(2, b'}')?;
                let Some(items) = self.builder.items(mark) else { return Ok(Datum::Unsupported) };
                let (count, set) = (items.len(), Value::set(items));
                let is_set = set.as_list().is_some_and(|elements| elements.len() == count);
                is_set
                    .then_some(Datum::Value(set))
                    .ok_or_else(|| invalid(start, "the set has an element twice"))
            }
            // `##Inf`, `##NaN` and the variable `#'a/b`.
            Some(b'#' | b'\'') => Ok(Datum::Text(self.token().into())),
            // An object as printed by old versions of Clojure.
            Some(b'<') => {
                self.offset += self.rest().find('>').ok_or_else(|| invalid(start, "invalid tag"))? + 1;
                Ok(Datum::Unsupported)
            }
            _ => {
                self.enter(0)?;
                let tag = self.token();
                let inner = self.datum()?;
                self.depth -= 1;
                Ok(tagged(tag, inner))
            }
        }
    }

    fn string(&mut self) -> Result<Cow<'a, str>, EdnError> {
        let start = self.offset;
        let mut unescaped = String::new();
        self.offset += 1;
        loop {
            let rest = self.rest();
            let end = memchr2(b'"', b'\\', rest.as_bytes());
            let end = end.ok_or_else(|| invalid(start, "the closing quote is missing"))?;
            self.offset += end + 1;
            if rest.as_bytes()[end] == b'"' {
                return Ok(if unescaped.is_empty() {
                    rest[..end].into()
                } else {
                    (unescaped + &rest[..end]).into()
                });
            }
            unescaped += &rest[..end];
            let (character, bytes) = escaped(self.rest());
            unescaped.push(character);
            self.offset += bytes;
        }
    }
}

/// Decodes the escape sequence after a backslash, returning the character and the bytes consumed. If the sequence is
/// not recognized, the backslash is literal, as in a regular expression.
fn escaped(text: &str) -> (char, usize) {
    let unit = |at: usize| u16::from_str_radix(text.get(at..at + 4)?, 16).ok();
    match text.as_bytes().first() {
        Some(b'n') => ('\n', 1),
        Some(b't') => ('\t', 1),
        Some(b'r') => ('\r', 1),
        Some(b'b') => ('\u{8}', 1),
        Some(b'f') => ('\u{c}', 1),
        Some(byte @ (b'"' | b'\\')) => (char::from(*byte), 1),
        Some(b'u') => {
            let second = unit(7).filter(|_| text.get(5..7) == Some("\\u"));
            match unit(1).and_then(|first| char::decode_utf16([first].into_iter().chain(second)).next()?.ok())
            {
                Some(character) => (character, 6 * character.len_utf16() - 1),
                None => ('\\', 0),
            }
        }
        _ => ('\\', 0),
    }
}

/// Interprets a tagged form.
fn tagged<'a>(tag: &str, inner: Datum<'a>) -> Datum<'a> {
    let is_pair = tag.ends_with("MapEntry") || tag.to_ascii_lowercase().ends_with("tuple");
    match inner {
        Datum::Text(_) | Datum::Map(_) => inner,
        Datum::Value(Value::List(items)) if is_pair && items.len() == 2 => {
            let key: Option<Arc<str>> = match &items[0] {
                Value::Text(text) => Some(text.strip_prefix(':').unwrap_or(text).into()),
                number @ (Value::Int(_) | Value::Literal(_)) => Some(number.to_string().into()),
                Value::Nil | Value::List(_) => None,
            };
            Datum::Pair(key, Some(items[1].clone()))
        }
        _ => Datum::Unsupported,
    }
}

/// Parses nil, a boolean, a number or a symbol. `None` for a number that is not well-formed.
#[inline]
fn atom(token: &str) -> Option<Datum<'_>> {
    Some(match token.as_bytes() {
        [b'0'..=b'9', ..] | [b'-' | b'+', b'0'..=b'9', ..] => match token.parse() {
            Ok(number) => Datum::Value(Value::Int(number)),
            Err(_) => rare_number(token)?,
        },
        b"nil" => Datum::NIL,
        b"true" | b"false" => Datum::Value(Value::boolean(token == "true")),
        _ => Datum::Text(token.into()),
    })
}

/// Parses any number other than a plain 64-bit integer.
#[cold]
fn rare_number(token: &str) -> Option<Datum<'_>> {
    /// The maximum length of a decimal literal that an `f64` always preserves.
    const EXACT_BYTES_MAX: usize = 16;
    let is_whole = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let signed = token.strip_prefix('+').unwrap_or(token);
    let plain = signed.strip_suffix(['N', 'M']).unwrap_or(signed);
    let plain = if plain.contains('.') && !plain.contains(['e', 'E']) {
        plain.trim_end_matches('0').trim_end_matches('.')
    } else {
        plain
    };
    let digits = plain.strip_prefix('-').unwrap_or(plain);
    let value = if let Some(hexadecimal) = plain.strip_prefix("0x") {
        Some(Value::unsigned(u64::from_str_radix(hexadecimal, 16).ok()?))
    } else if is_whole(digits) {
        plain.parse().map(Value::Int).or_else(|_| plain.parse().map(Value::unsigned)).ok()
    } else if digits.split_once('/').is_some_and(|(one, other)| is_whole(one) && is_whole(other)) {
        None
    } else {
        let number: f64 = plain.parse().ok()?;
        let is_kept = !token.ends_with('M') || digits.len() <= EXACT_BYTES_MAX;
        if is_kept { Value::number(number) } else { None }
    };
    Some(value.map_or(Datum::Text(plain.into()), Datum::Value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_usual_entry_is_read_like_two_forms() {
        let signs = ["", " ", ",", "0", "9", "-", ".5", "N", "\"", "\\", ":", ";", "#_", "}", "[", "é", "x"];
        let mut usual_count = 0;
        for entry in [":a :ok, :z}", ":b \"x y\", :z}", ":c nil :z}", ":d 07}", ":e 9223372036854775807}"] {
            for (at, sign) in (0..entry.len()).flat_map(|at| signs.map(|sign| (at, sign))) {
                for text in [at, at + 1].map(|rest| format!("{}{sign}{}", &entry[..at], &entry[rest..])) {
                    let [mut fast, mut full] = [(); 2].map(|()| EdnParser::new(&text, 0..text.len()));
                    let Some((name, datum, written)) = fast.usual_entry() else {
                        assert_eq!(fast.offset, 0, "{text}");
                        continue;
                    };
                    let forms = format!("{:?} {:?}", full.datum().unwrap().word(), full.datum().unwrap());
                    assert_eq!(format!("{:?} {:?}", Some(name), Datum::from(datum)), forms, "{text}");
                    assert_eq!(written, &text[name.len() + 2..full.offset], "{text}");
                    assert_eq!(
                        (fast.skip_blanks(), fast.offset),
                        (full.skip_blanks(), full.offset),
                        "{text}"
                    );
                    usual_count += 1;
                }
            }
        }
        assert!(usual_count > 300, "only {usual_count} entries were usual");
    }
}
