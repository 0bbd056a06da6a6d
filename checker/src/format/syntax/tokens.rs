//! Splits a record into the tokens of its fields, if it has the same punctuation and field names as an earlier one.
//!
//! ```text
//! {:type :ok, :process 3, :value [7 nil]}      the frame is `{:type `, `, :process `, `, :value ` and `}`
//! ```
//!
//! Only plain spellings are split. Escapes, comments, maps and all errors are left to the parsers.

use super::datum::Datum;
use super::digits::leading_integer;
use super::edn::{EdnParser, ends_token};
use super::{cell, json};
use crate::value::Value;

/// The maximum nesting of lists in a token.
const DEPTH_MAX: usize = 4;
/// For each byte, whether a table cell can have it without being split, quoted, trimmed or a list.
const IS_IN_WORD: [bool; 256] = {
    let (mut is_in_word, mut byte) = ([true; 256], 0u8);
    while byte < 128 {
        is_in_word[byte as usize] = !matches!(byte, 0..=b' ' | b',' | b';' | b'|' | b'"' | b'#' | b'[');
        byte += 1;
    }
    is_in_word
};

/// The notation of a file's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// Rows whose cells are separated by this byte.
    Table(u8),
    Json,
    Edn,
}

/// The type of a token, as its syntax shows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u64)] // Copying a token with padding stalls the CPU.
pub(crate) enum TokenKind {
    /// An integer in the form in which Rust prints it.
    Integer,
    /// A string of JSON or EDN, without its quotes.
    Quoted,
    /// An EDN keyword, with its colon.
    Keyword,
    /// Balanced square brackets and their content, which may be invalid.
    List,
    /// Any other trimmed cell of a table.
    Cell,
    /// Any other word of JSON or EDN, which may be invalid.
    #[default]
    Bare,
}

/// The text of one field's value.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Token<'a> {
    pub(crate) kind: TokenKind,
    pub(crate) text: &'a str,
    /// The value of a [`TokenKind::Integer`], and otherwise zero.
    pub(crate) integer: i64,
}

impl<'a> Token<'a> {
    /// Returns the text if the token is certainly a string, and not empty.
    #[inline]
    pub(crate) fn string(self) -> Option<&'a str> {
        let is_string = match (self.kind, self.text.as_bytes()) {
            (TokenKind::Quoted, [_, ..]) => true,
            (TokenKind::Cell, bytes @ ([first @ last] | [first, .., last])) if last.is_ascii_graphic() => {
                match first {
                    b'0'..=b'9' => bytes.iter().any(u8::is_ascii_alphabetic),
                    b'n' | b'N' => !cell::is_absent(self.text),
                    b't' | b'T' => !self.text.eq_ignore_ascii_case("true"),
                    b'f' | b'F' => !self.text.eq_ignore_ascii_case("false"),
                    _ => first.is_ascii_alphabetic() || matches!(first, b'/' | b'_' | b':'),
                }
            }
            _ => false,
        };
        is_string.then_some(self.text)
    }

    /// Returns the text of a string or a keyword, as [`Datum::word`] does.
    #[inline]
    pub(crate) fn word(self) -> Option<&'a str> {
        if self.kind == TokenKind::Keyword { Some(&self.text[1..]) } else { self.string() }
    }
}

impl Syntax {
    /// Parses a token as the reader of this syntax does. Returns `None` if that may report an error.
    pub(crate) fn datum(self, token: Token<'_>) -> Option<Datum<'_>> {
        match (token.kind, self) {
            (TokenKind::Integer, _) => Some(Datum::Value(Value::Int(token.integer))),
            (TokenKind::Quoted, _) => Some(Datum::Text(token.text.into())),
            (TokenKind::Keyword, _) => Some(Datum::Keyword(token.text)),
            (_, Self::Table(_)) => Some(cell::parse(token.text.trim().into())),
            (_, Self::Json) => json::parse_value(token.text).map(Datum::Value),
            (_, Self::Edn) => {
                let mut parser = EdnParser::new(token.text, 0..token.text.len());
                parser.datum().ok().filter(|_| parser.peek().is_none())
            }
        }
    }

    /// Returns the token at the start of `text`, and the number of bytes that it takes up.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the token stays in registers")]
    fn token(self, text: &str) -> Option<(Token<'_>, usize)> {
        let (bytes, ends) = (text.as_bytes(), |byte: u8| match self {
            Self::Table(delimiter) => byte == delimiter || byte == b'\n' || byte == b'\r',
            Self::Json | Self::Edn => ends_token(byte),
        });
        if let Some((length, integer)) = leading_integer(bytes)
            && bytes.get(length).is_none_or(|byte| ends(*byte))
        {
            return Some((Token { kind: TokenKind::Integer, text: text.get(..length)?, integer }, length));
        }
        let whole = |kind, length| Some((Token { kind, text: text.get(..length)?, integer: 0 }, length));
        let word_length = || bytes.iter().position(|byte| ends(*byte));
        match (self, bytes) {
            (Self::Table(delimiter), _) => {
                let length =
                    bytes.iter().position(|byte| !IS_IN_WORD[usize::from(*byte)]).unwrap_or(bytes.len());
                match bytes.get(length).is_none_or(|byte| ends(*byte)) {
                    true => whole(TokenKind::Cell, length),
                    false => other_cell(text, delimiter),
                }
            }
            (_, [b'"', content @ ..]) => {
                let length = string_length(content)?;
                Some((
                    Token { kind: TokenKind::Quoted, text: text.get(1..length + 1)?, integer: 0 },
                    length + 2,
                ))
            }
            (_, [b'[', ..]) => whole(TokenKind::List, list_length(bytes)?),
            (Self::Edn, [b':', ..]) => whole(TokenKind::Keyword, word_length().filter(|length| *length > 1)?),
            (_, [b'-' | b'0'..=b'9' | b'a'..=b'z', ..]) => whole(TokenKind::Bare, word_length()?),
            _ => None,
        }
    }

    /// Returns what follows the punctuation and the name of a record's field number `position`.
    fn after_name<'a>(self, text: &'a str, position: usize, name: &str) -> Option<&'a str> {
        let after = |text: &'a str, sign: char| text.trim_ascii_start().strip_prefix(sign);
        match self {
            Self::Table(_) if position == 0 => Some(text),
            Self::Table(delimiter) => text.strip_prefix(char::from(delimiter)),
            Self::Json => {
                let quoted = after(after(text, if position == 0 { '{' } else { ',' })?, '"')?;
                Some(after(quoted.strip_prefix(name)?.strip_prefix('"')?, ':')?.trim_ascii_start())
            }
            Self::Edn => {
                let is_tag = |letter: char| letter.is_ascii_alphanumeric() || "./-".contains(letter);
                let untagged = text.strip_prefix('#').map_or(text, |tag| tag.trim_start_matches(is_tag));
                let entry =
                    if position == 0 { after(untagged, '{')? } else { after(text, ',').unwrap_or(text) };
                Some(after(entry, ':')?.strip_prefix(name)?.strip_prefix(' ')?.trim_ascii_start())
            }
        }
    }
}

/// Returns the token of the table cell at the start of `text`, and the number of bytes that it takes up.
fn other_cell(text: &str, delimiter: u8) -> Option<(Token<'_>, usize)> {
    // A `#` may begin a comment or a formula error.
    let ends = |byte: u8| matches!(byte, b'"' | b'#' | b'\n' | b'\r');
    let (cell, length) = match text.strip_prefix('"') {
        Some(content) => {
            let length = content.bytes().position(ends).filter(|at| content.as_bytes()[*at] == b'"')?;
            (&content[..length], length + 2)
        }
        None => {
            let length = text.bytes().position(|byte| byte == delimiter || ends(byte)).unwrap_or(text.len());
            (&text[..length], length)
        }
    };
    let text = cell.trim_ascii();
    let (kind, integer) = match leading_integer(text.as_bytes()) {
        Some((length, integer)) if length == text.len() => (TokenKind::Integer, integer),
        _ if text.starts_with('[') && list_length(text.as_bytes()) == Some(text.len()) => {
            (TokenKind::List, 0)
        }
        _ => (TokenKind::Cell, 0),
    };
    Some((Token { kind, text, integer }, length))
}

/// Returns the number of bytes before a string's closing quote, unless the string has an escape or a control character.
#[inline]
fn string_length(content: &[u8]) -> Option<usize> {
    let length = content.iter().position(|byte| matches!(byte, b'"' | b'\\' | ..b' '))?;
    (content[length] == b'"').then_some(length)
}

/// Returns the length of the list at the start of `text`, unless it has another kind of collection, a comment or a tag.
fn list_length(text: &[u8]) -> Option<usize> {
    let (mut length, mut depth) = (0, 0);
    loop {
        match text.get(length)? {
            b'[' if depth < DEPTH_MAX => depth += 1,
            b']' if depth == 1 => return Some(length + 1),
            b']' => depth -= 1,
            b'"' => length += string_length(&text[length + 1..])? + 1,
            b'[' | b'{' | b'}' | b'(' | b')' | b';' | b'\\' | b'#' | ..b' ' => return None,
            _ => {}
        }
        length += 1;
    }
}

/// The text before a value.
#[derive(Debug)]
struct Gap<'a> {
    text: &'a str,
    /// The first 16 bytes of the text as a number, and the mask of their bits.
    beginning: (u128, u128),
}

impl<'a> Gap<'a> {
    fn new(text: &'a str) -> Self {
        let add = |(bits, mask): (u128, u128), byte: u8| (bits << 8 | u128::from(byte), mask << 8 | 0xff);
        Self { text, beginning: text.bytes().take(16).rev().fold((0, 0), add) }
    }

    /// Returns true if `text` begins with the gap. Comparing numbers is faster than a call of `memcmp`.
    #[inline]
    fn begins(&self, text: &str) -> bool {
        match text.as_bytes().first_chunk() {
            Some(bytes) if self.text.len() <= 16 => {
                u128::from_le_bytes(*bytes) & self.beginning.1 == self.beginning.0
            }
            _ => text.starts_with(self.text),
        }
    }
}

/// The text around the values of a record: its punctuation and its field names.
#[derive(Debug)]
pub(crate) struct Frame<'a> {
    pub(crate) syntax: Syntax,
    gaps: Vec<Gap<'a>>,
    /// The text after the last value.
    closing: Gap<'a>,
}

impl<'a> Frame<'a> {
    /// Returns the frame of the record at the start of `record`, which a parser has found to have the fields `names`.
    /// Only a JSON object may have several lines.
    pub(crate) fn new(syntax: Syntax, record: &'a str, names: &[&str]) -> Option<Self> {
        let (mut text, mut gaps) = (record, Vec::with_capacity(names.len()));
        for (position, name) in names.iter().enumerate() {
            let value = syntax.after_name(text, position, name)?;
            gaps.push(Gap::new(&text[..text.len() - value.len()]));
            text = &value[syntax.token(value)?.1..];
        }
        let rest = match syntax {
            Syntax::Table(_) => text,
            Syntax::Json => text.trim_ascii_start().strip_prefix('}')?.trim_ascii_start(),
            Syntax::Edn => text.trim_ascii_start().strip_prefix('}')?,
        };
        let closing = Gap::new(&text[..text.len() - rest.len()]);
        let has_lines = record[..record.len() - rest.len()].contains('\n');
        (syntax == Syntax::Json || !has_lines).then_some(Self { syntax, gaps, closing })
    }

    /// Passes the index and the token of each field to `add`, and returns the length of the record at the start of
    /// `text`. Returns `None` if the record has another frame, or if `add` does. A JSON object must be all of `text`,
    /// and the line break of a row does not count.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the tokens stay in registers")]
    pub(crate) fn split(
        &self,
        text: &'a str,
        mut add: impl FnMut(usize, Token<'a>) -> Option<()>,
    ) -> Option<usize> {
        let mut rest = text;
        for (position, gap) in self.gaps.iter().enumerate() {
            if !gap.begins(rest) {
                return None;
            }
            let value = rest.get(gap.text.len()..)?;
            let (token, length) = self.syntax.token(value)?;
            add(position, token)?;
            rest = value.get(length..)?;
        }
        let is_closed = match self.syntax {
            Syntax::Table(_) => matches!(rest.as_bytes(), [] | [b'\n' | b'\r', ..]),
            Syntax::Json => rest == self.closing.text,
            Syntax::Edn => self.closing.begins(rest),
        };
        is_closed.then(|| text.len() - rest.len() + self.closing.text.len())
    }
}
