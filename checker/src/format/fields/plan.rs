//! Separates the *variables* of a record, such as its client, key, times and values, from the *pattern* that decides how
//! it is mapped.
//!
//! ```text
//! 3,add,k7,17,true,100,140,ok      both rows have the pattern `N,add,K,N,true,T,T,ok`
//! 8,add,k2,25,true,210,260,ok
//! ```
//!
//! A token is a variable only if the mapping treats all tokens of its class alike. So 0 and 1, which may be flags, and
//! strings without a digit, which may be outcomes, stay in the pattern.

use std::hash::BuildHasher;

use super::names::{PARTS, Part};
use super::record::Offer;
use super::view::View;
use crate::format::assembly::events::Process;
use crate::format::functions::is_nemesis;
use crate::format::syntax::cell;
use crate::format::syntax::datum::Datum;
use crate::format::syntax::digits::leading_integer;
use crate::format::syntax::times::{Notation, Timestamp};
use crate::format::syntax::tokens::{Frame, Syntax, Token, TokenKind};
use crate::hash::FixedState;
use crate::value::Value;

/// The attributes that hold arguments and results.
pub(crate) const DATA: [Part; 4] = [Part::Value, Part::Expected, Part::New, Part::Output];
/// The attributes that hold times.
const TIMES: [Part; 4] = [Part::Time, Part::Start, Part::End, Part::Duration];

/// The classes of variables. Their bytes, and those of the marks below, never occur in UTF-8.
#[derive(Clone, Copy)]
enum Class {
    Integer = 0xf5,
    Name,
    Numeral,
}
/// Ends a token that stays in a pattern. The token's kind is added to it.
const END: u8 = 0xf8;
/// Follows the notation of a time that is not an integer.
const TIME: u8 = 0xfe;
/// Says that the result is spelled like the argument.
const ECHO: u8 = 0xff;

/// How the records with one frame are taken apart.
pub(crate) struct Plan<'a> {
    pub(crate) frame: Frame<'a>,
    /// The attribute in each field, or `None` if the field is unknown or metadata.
    columns: Vec<Option<Part>>,
    /// The unit that the name of each time field gives, in nanoseconds.
    units: [Option<u32>; TIMES.len()],
}

/// A record that was taken apart. The buffers are reused for the next record.
#[derive(Default)]
pub(crate) struct Pieces<'a> {
    pub(crate) pattern: Vec<u8>,
    /// The tokens of the fields that hold no attribute, by field index.
    pub(crate) others: Vec<Token<'a>>,
    /// The integers in all lists.
    items: Vec<i64>,
    /// A bit set of the attributes that are variables.
    variables: u32,
    /// The token of each attribute that is a variable.
    tokens: [Token<'a>; PARTS.len()],
    /// For each attribute that is a list, the start and the end of its integers in `items`.
    lists: [(usize, usize); PARTS.len()],
    /// A bit set of the attributes that hold a time.
    timed: u32,
    /// The fields of each such time. Copying a whole timestamp right after it was written stalls the CPU.
    times: [(u64, u32, Option<Notation>); TIMES.len()],
}

impl<'a> Plan<'a> {
    /// Resolves the plan for the record at the start of `offer`, which `view` shows.
    pub(crate) fn new(offer: Offer<'a>, view: &View<'_, 'a>) -> Option<Self> {
        // Whether a field such as `added` is unknown depends on the record.
        if view.has(Part::Changed) {
            return None;
        }
        let names: Vec<&str> = view.record.fields.iter().map(|field| &*field.name).collect();
        let frame = Frame::new(offer.syntax, offer.text, &names)?;
        let mut columns = vec![None; names.len()];
        for (part, ..) in PARTS {
            if let Some(position) = view.position(part) {
                columns[position] = Some(part);
            }
        }
        Some(Self { frame, columns, units: TIMES.map(|part| view.unit_ns(part)) })
    }

    /// Takes apart the record at the start of `text`, and returns its length. Returns `None` if it has another frame.
    #[inline]
    pub(crate) fn split(&self, text: &'a str, pieces: &mut Pieces<'a>) -> Option<usize> {
        pieces.pattern.clear();
        pieces.items.clear();
        (pieces.variables, pieces.timed) = (0, 0);
        let length = self.frame.split(text, |position, token| {
            let Some(part) = self.columns[position] else {
                return pieces.add_other(position, token, self.frame.syntax);
            };
            if pieces.add_variable(part, token, self.frame.syntax) {
                pieces.variables |= part.bit();
                pieces.tokens[part as usize] = token;
            } else {
                pieces.pattern.extend_from_slice(token.text.as_bytes());
                pieces.pattern.push(END + token.kind as u8);
            }
            Some(())
        })?;
        if pieces.has_echo() {
            pieces.pattern.push(ECHO);
        }
        Some(length)
    }

    /// Returns the time of an event in the field for `part`, as [`View::event_time`] does.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the time stays in registers")]
    pub(crate) fn event_time(&self, pieces: &Pieces<'_>, part: Part) -> Option<Timestamp> {
        let time = pieces.time(part)?;
        self.units[time_index(part)].map_or(Some(time), |unit_ns| time.in_nanoseconds(unit_ns))
    }

    /// Returns the call time and the return time of an operation, if they are in order and need no conversion. `second`
    /// is [`Part::End`] or [`Part::Duration`].
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the times stay in registers")]
    pub(crate) fn interval(
        &self,
        pieces: &Pieces<'_>,
        second: Part,
    ) -> Option<(Timestamp, Option<Timestamp>)> {
        let start = pieces.time(Part::Start)?;
        if self.units[time_index(Part::Start)] != self.units[time_index(second)] {
            return None;
        }
        let Some(mut end) = pieces.time(second) else { return Some((start, None)) };
        if end.is_never() || end.notation != start.notation || end.notation == Notation::Rounded {
            return None;
        }
        if second == Part::Duration {
            end = match (start.billionths, end.billionths) {
                (0, 0) => Timestamp { whole: start.whole.checked_add(end.whole)?, ..start },
                _ => start.with_exact(start.exact() + end.exact())?,
            };
        }
        (start <= end).then_some((start, Some(end)))
    }
}

fn time_index(part: Part) -> usize {
    part as usize - Part::Time as usize
}

impl<'a> Pieces<'a> {
    /// Keeps the token of a field that holds no attribute. Returns `None` if it is invalid.
    #[inline]
    fn add_other(&mut self, position: usize, token: Token<'a>, syntax: Syntax) -> Option<()> {
        if matches!(token.kind, TokenKind::List | TokenKind::Bare) {
            syntax.datum(token)?;
        }
        if self.others.len() <= position {
            self.others.resize(position + 1, token);
        }
        self.others[position] = token;
        Some(())
    }

    /// Returns true if a token is a variable, and then adds its class to the pattern.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the token stays in registers")]
    fn add_variable(&mut self, part: Part, token: Token<'a>, syntax: Syntax) -> bool {
        let is_integer = token.kind == TokenKind::Integer;
        let class = match part {
            Part::Process if is_integer => (token.integer >= 0).then_some(Class::Integer),
            Part::Key if is_integer => Some(Class::Integer),
            Part::Process => token.word().filter(|name| !is_nemesis(name)).map(|_| Class::Name),
            Part::Key => token.word().map(|_| Class::Name),
            Part::Value | Part::Expected | Part::New | Part::Output | Part::Id => match token.kind {
                TokenKind::Integer => (!matches!(token.integer, 0 | 1)).then_some(Class::Integer),
                TokenKind::List if part != Part::Id => {
                    self.add_list(part, token.text.as_bytes());
                    return true;
                }
                _ => token.string().and_then(string_class),
            },
            Part::Time | Part::Start | Part::End | Part::Duration if token.integer > 0 => {
                self.timed |= part.bit();
                self.times[time_index(part)] = (token.integer.cast_unsigned(), 0, Some(Notation::Number));
                Some(Class::Integer)
            }
            Part::Time | Part::Start | Part::End | Part::Duration => {
                return self.add_other_time(part, token.kind, token.text, syntax);
            }
            _ => None,
        };
        class.map(|class| self.pattern.push(class as u8)).is_some()
    }

    /// Like [`Self::add_variable`], for a time field that has no positive integer.
    fn add_other_time(&mut self, part: Part, kind: TokenKind, text: &str, syntax: Syntax) -> bool {
        let time = match (kind, text.as_bytes()) {
            (TokenKind::Integer, _) => (text == "0").then(|| Timestamp::new(0, 0)),
            // A cell becomes a number only if that keeps all its digits, so its text gives the same time.
            (TokenKind::Cell, [b'0'..=b'9', .., b'!'..=b'~']) => Timestamp::parse(&Datum::Text(text.into())),
            _ => syntax.datum(Token { kind, text, integer: 0 }).as_ref().and_then(Timestamp::parse),
        };
        let Some(time) = time else { return false };
        self.timed |= part.bit();
        self.times[time_index(part)] = (time.whole, time.billionths, Some(time.notation));
        // An unused field is reported unless it is zero.
        let is_variable = time.exact() != 0;
        if is_variable {
            self.pattern.extend([time.notation as u8, TIME]);
        }
        is_variable
    }

    /// Adds a list to the pattern, and its integers to `items`.
    fn add_list(&mut self, part: Part, list: &[u8]) {
        let (first, mut at, mut is_quoted) = (self.items.len(), 0, false);
        while let Some(byte) = list.get(at) {
            self.pattern.push(*byte);
            is_quoted ^= *byte == b'"';
            at += 1;
            if matches!(byte, b'[' | b' ' | b',')
                && !is_quoted
                && let Some((length, integer)) = leading_integer(&list[at..])
                && matches!(list.get(at + length), Some(b']' | b' ' | b','))
            {
                self.pattern.push(Class::Integer as u8);
                self.items.push(integer);
                at += length;
            }
        }
        self.pattern.push(END + TokenKind::List as u8);
        self.lists[part as usize] = (first, self.items.len());
    }

    /// Returns the token of an attribute if it is a variable.
    #[inline]
    pub(crate) fn variable(&self, part: Part) -> Option<Token<'a>> {
        (self.variables & part.bit() != 0).then(|| self.tokens[part as usize])
    }

    /// Returns true if the result and the value are variables with the same spelling.
    #[inline]
    pub(crate) fn has_echo(&self) -> bool {
        let both = self.variable(Part::Value).zip(self.variable(Part::Output));
        both.is_some_and(|(value, output)| (value.kind, value.text) == (output.kind, output.text))
    }

    /// Returns the integers of an attribute that is a list.
    #[inline]
    pub(crate) fn items(&self, part: Part) -> &[i64] {
        let (first, end) = self.lists[part as usize];
        &self.items[first..end]
    }

    /// Returns the value of an attribute if it is a variable, which must not be a list.
    #[inline]
    pub(crate) fn scalar(&self, part: Part) -> Option<Value> {
        let token = self.variable(part)?;
        Some(if token.kind == TokenKind::Integer { Value::Int(token.integer) } else { token.text.into() })
    }

    /// Returns the process if it is a variable.
    #[inline]
    pub(crate) fn process(&self) -> Option<Process<'a>> {
        let token = self.variable(Part::Process)?;
        Some(match token.kind {
            TokenKind::Integer => Process::Number(token.integer.cast_unsigned()),
            _ => Process::from_name(token.word()?.into()),
        })
    }

    /// Returns the key if it is a variable.
    #[inline]
    pub(crate) fn key(&self) -> Option<&'a str> {
        let token = self.variable(Part::Key)?;
        Some(if token.kind == TokenKind::Keyword { &token.text[1..] } else { token.text })
    }

    /// Returns the hash of the id if it is a variable.
    #[inline]
    pub(crate) fn id(&self) -> Option<u64> {
        self.scalar(Part::Id).map(|id| FixedState::default().hash_one(Some(id)))
    }

    /// Returns the time in the field for `part`, if it has one.
    #[inline]
    pub(crate) fn time(&self, part: Part) -> Option<Timestamp> {
        let (whole, billionths, notation) = self.times[time_index(part)];
        (self.timed & part.bit() != 0).then_some(Timestamp { whole, billionths, notation: notation? })
    }
}

/// Returns the class of a string that cannot be an outcome, nor the operands of a compare-and-set.
fn string_class(text: &str) -> Option<Class> {
    let has_digit = text.bytes().any(|byte| byte.is_ascii_digit());
    if !has_digit || text.bytes().any(|byte| matches!(byte, b':' | b'>')) {
        return None;
    }
    Some(if cell::number(text).is_some() { Class::Numeral } else { Class::Name })
}
