//! Tokenizes one plan line and parses fault parameters.
//!
//! Tokens end at whitespace and at the punctuation `, : | [ ] ..`. Each token records its column for error messages.

use std::ops::Range;

use squall_model::role::Role;
use squall_workloads::decide::PPM_ALWAYS;

use super::families::cluster::ClusterChange;
use super::families::process::DiskLoss;
use super::read::ReadError;
use super::server_names::ServerNames;
use super::target::{ClientSide, Links, Target};
use super::validate::BYTES_PER_SECOND;
use super::words::{Bandwidth, Time};

/// The maximum time value in a plan, in milliseconds.
const TIME_MS_MAX: u64 = 1_000_000_000;
/// The highest server, client, group or shard number that the parser accepts.
const INDEX_MAX: u32 = 1_000_000;
/// Punctuation that ends a token even without whitespace.
const MARKS: [&str; 6] = [",", ":", "|", "[", "]", ".."];
/// The units for quantities that are not parsed as times.
const OTHER_UNITS: [&str; 6] = ["%", "us", "ppm", "b/s", "kb/s", "mb/s"];

/// A token in a plan line, with its one-based starting column.
#[derive(Clone, Copy, Debug)]
struct PlanWord<'a> {
    /// The normalized token: lower case, with `-` instead of `_`.
    text: &'a str,
    typed: &'a str,
    column: usize,
}

/// A cursor over the tokens of one plan line.
#[derive(Debug)]
pub(super) struct PlanLine<'a> {
    number: usize,
    words: Vec<PlanWord<'a>>,
    /// The number of tokens consumed.
    taken: usize,
    /// The column after the last word.
    end: usize,
    names: &'a ServerNames,
}

/// Returns the hint for an unknown-name error: the closest known name, or `where_to_look` if none is close.
pub(super) fn suggestion(word: &str, names: &[&'static str], where_to_look: &str) -> String {
    match nearest(word, names.iter().copied()) {
        Some(name) => format!("; did you mean {name}?"),
        None => format!("; {where_to_look}"),
    }
}

/// The error hint that says where to find all event names.
pub(super) const WHERE_EVENTS: &str = "the table at the end of `squall soak --guided` shows all events";
/// The error hint that says where to find all message kinds.
pub(super) const WHERE_MESSAGES: &str = "the report of a run counts its messages by kind";

/// Returns the name closest to `word`, if one is within a small edit distance.
pub(super) fn nearest<'names>(word: &str, names: impl Iterator<Item = &'names str>) -> Option<&'names str> {
    let distance = |name: &&'names str| strsim::damerau_levenshtein(word, name);
    names.min_by_key(distance).filter(|name| distance(name) <= 1 + name.len() / 4)
}

/// Returns the length of the slash-delimited pattern at the start of `text`.
fn pattern_length(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    let is_end = |letter: char| {
        let was_escaped = is_escaped;
        is_escaped = letter == '\\' && !was_escaped;
        letter == '/' && !was_escaped
    };
    text.strip_prefix('/')?.find(is_end).map(|at| at + 2)
}

/// Returns the byte ranges of a line's tokens, ignoring any comment. A number with its unit, such as `300 ms`, is one
/// token, and so is a slash-delimited pattern.
fn spans(text: &str) -> Vec<Range<usize>> {
    let mark_at = |offset: usize| MARKS.into_iter().find(|mark| text[offset..].starts_with(mark));
    let mut spans: Vec<Range<usize>> = Vec::new();
    let mut offset = 0;
    while let Some(spaces) = text[offset..].find(|letter: char| !letter.is_whitespace()) {
        let start = offset + spaces;
        if text[start..].starts_with('#') {
            break;
        }
        let is_end = |(at, letter): &(usize, char)| {
            letter.is_whitespace() || *letter == '#' || mark_at(start + at).is_some()
        };
        let word_length =
            || text[start..].char_indices().find(is_end).map_or(text.len() - start, |(at, _)| at);
        offset = start
            + mark_at(start)
                .map(str::len)
                .or_else(|| pattern_length(&text[start..]))
                .unwrap_or_else(word_length);
        let word = &text[start..offset];
        let is_unit = OTHER_UNITS.contains(&word) || milliseconds_in(word).is_some();
        match spans.last_mut() {
            Some(last) if is_unit && split_unit(&text[last.clone()]).1.is_empty() => last.end = offset,
            _ => spans.push(start..offset),
        }
    }
    spans
}

/// Splits an amount into its number and its unit: `-1.5 s` into `-1.5` and `s`.
fn split_unit(text: &str) -> (&str, &str) {
    let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit() || "+-.".contains(letter));
    (&text[..text.len() - unit.len()], unit.trim_start())
}

/// Splits a signed amount into its sign (1 or -1) and the text after the sign.
fn split_sign(text: &str) -> (i64, &str) {
    text.strip_prefix('-').map_or((1, text.strip_prefix('+').unwrap_or(text)), |size| (-1, size))
}

/// Returns the number of milliseconds in `unit`, or `None` if it is not a time unit.
fn milliseconds_in(unit: &str) -> Option<u64> {
    match unit {
        "ms" | "msec" | "millisecond" | "milliseconds" => Some(1),
        "s" | "sec" | "secs" | "second" | "seconds" => Some(1_000),
        _ => None,
    }
}

impl<'a> PlanLine<'a> {
    /// Tokenizes a plan line, ignoring any comment. `number` is the one-based line number, and `folded` is `typed`
    /// normalized by [`fold`](super::aliases::fold).
    pub(super) fn new(number: usize, typed: &'a str, folded: &'a str, names: &'a ServerNames) -> Self {
        assert_eq!(typed.len(), folded.len(), "folding keeps all offsets");
        let (text, spans) = (folded, spans(folded));
        let end = text[..spans.last().map_or(0, |last| last.end)].chars().count() + 1;
        let (mut counted, mut column) = (0, 1);
        let word = |span: Range<usize>| {
            column += text[counted..span.start].chars().count();
            counted = span.start;
            PlanWord { text: &text[span.clone()], typed: &typed[span], column }
        };
        let words = spans.into_iter().map(word).collect();
        Self { number, words, taken: 0, end, names }
    }

    /// Returns true if the line is blank or contains only a comment.
    pub(super) fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    /// The column of the next word, or of the end of the line.
    pub(super) fn column(&self) -> usize {
        self.words.get(self.taken).map_or(self.end, |word| word.column)
    }

    fn peek(&self) -> Option<&'a str> {
        self.words.get(self.taken).map(|word| word.text)
    }

    /// Creates an error that points at the last consumed token.
    pub(super) fn error_at_last_token(&self, message: String) -> ReadError {
        let last = self.taken.checked_sub(1).and_then(|last| self.words.get(last));
        ReadError { line: self.number, column: last.map_or(1, |word| word.column), message }
    }

    /// Creates an error saying that the next token is not what was expected.
    fn unexpected(&self, expected: &str) -> ReadError {
        let found = self.peek().map_or("the line ends".to_owned(), |text| format!("found {text:?}"));
        let message = format!("{found}; expected {expected}");
        ReadError { line: self.number, column: self.column(), message }
    }

    /// Consumes the next token if it equals `word`. Returns true if it did.
    pub(super) fn takes(&mut self, word: &str) -> bool {
        let is_next = self.peek() == Some(word);
        self.taken += usize::from(is_next);
        is_next
    }

    /// Consumes the next token, which must equal `word`.
    pub(super) fn expect(&mut self, word: &str) -> Result<(), ReadError> {
        let expected = if word == "for" { "a duration, as in for 300ms" } else { word };
        if self.takes(word) { Ok(()) } else { Err(self.unexpected(expected)) }
    }

    /// Consumes the next token, which must not be punctuation.
    pub(super) fn word(&mut self, expected: &str) -> Result<&'a str, ReadError> {
        let Some(text) = self.peek().filter(|text| !MARKS.contains(text)) else {
            return Err(self.unexpected(expected));
        };
        self.taken += 1;
        Ok(text)
    }

    /// Checks that the whole line has been consumed.
    pub(super) fn end(&self) -> Result<(), ReadError> {
        if self.peek().is_none() { Ok(()) } else { Err(self.unexpected("the end of the line")) }
    }

    /// Parses an integer no greater than `max`. `what` describes the number in error messages.
    pub(super) fn number(&mut self, what: &str, max: u32) -> Result<u32, ReadError> {
        let text = self.word(what)?;
        self.parse_small(text, what, max)
    }

    fn parse_number(&self, text: &str, what: &str, max: u64) -> Result<u64, ReadError> {
        if text.starts_with('-') && text[1..].bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(self.error_at_last_token(format!("{what} is {text}, but must not be negative")));
        }
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(self.error_at_last_token(format!("{text:?} is not a number; expected {what}")));
        }
        let number = text.parse().ok().filter(|number| *number <= max);
        number.ok_or_else(|| self.error_at_last_token(format!("{what} is {text}, but must be at most {max}")))
    }

    fn parse_small(&self, text: &str, what: &str, max: u32) -> Result<u32, ReadError> {
        Ok(u32::try_from(self.parse_number(text, what, max.into())?).expect("just bounded"))
    }

    /// Reads a letter and a number, as in `g2`.
    fn numbered(&mut self, letter: char, what: &str) -> Result<u32, ReadError> {
        let text = self.word(what)?;
        match text.strip_prefix(letter) {
            Some(number) => self.parse_small(number, what, INDEX_MAX),
            None => Err(self.error_at_last_token(format!("{text:?} is not {what}"))),
        }
    }

    /// Reads a time, as in `300ms` or `1.2s`. Returns milliseconds.
    pub(super) fn time(&mut self) -> Result<u64, ReadError> {
        let text = self.word("a time, as in 300ms or 1.2s")?;
        if text.starts_with('-') {
            return Err(self.error_at_last_token(format!("the time is {text}, but must not be negative")));
        }
        self.parse_time(text, TIME_MS_MAX)
    }

    /// Parses `by` and a signed time, as in `by +300ms` or `by -2s`. Returns milliseconds.
    pub(super) fn by_time(&mut self, max_ms: u64) -> Result<i64, ReadError> {
        self.expect("by")?;
        let (sign, size) = split_sign(self.word("a time, as in +300ms or -2s")?);
        Ok(sign * i64::try_from(self.parse_time(size, max_ms)?).expect("bounded"))
    }

    fn parse_time(&self, text: &str, max_ms: u64) -> Result<u64, ReadError> {
        let (number, unit) = split_unit(text);
        let Some(unit_ms) = milliseconds_in(unit) else {
            return Err(self.error_at_last_token(format!("{text:?} is not a time: write 300ms or 1.2s")));
        };
        let what = "a time in whole milliseconds, as in 300ms or 1.2s";
        let time_ms = self.parse_decimal(number, unit_ms, text, what)?.filter(|time_ms| *time_ms <= max_ms);
        time_ms.ok_or_else(|| {
            self.error_at_last_token(format!("{text} is too large: write at most {}", Time(max_ms)))
        })
    }

    /// Parses a decimal number and scales it by a power of ten. The result must be an integer. Returns `None` on
    /// overflow.
    fn parse_decimal(
        &self,
        number: &str,
        scale: u64,
        text: &str,
        what: &str,
    ) -> Result<Option<u64>, ReadError> {
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        let places = scale.ilog10() as usize;
        let is_decimal = !whole.is_empty() && digits(whole) && digits(fraction) && !number.ends_with('.');
        if !is_decimal || fraction.len() > places {
            return Err(self.error_at_last_token(format!("{text:?} is not {what}")));
        }
        Ok(format!("{whole}{fraction:0<places$}").parse().ok())
    }

    /// Parses a time range such as `5ms..20ms`, or a single time that is used for both bounds. Returns milliseconds.
    pub(super) fn time_range(&mut self) -> Result<(u64, u64), ReadError> {
        let min_ms = self.time()?;
        Ok((min_ms, if self.takes("..") { self.time()? } else { min_ms }))
    }

    /// Reads a percentage, as in `12.5%`. Returns parts per million.
    pub(super) fn share(&mut self) -> Result<u32, ReadError> {
        let what = "a percentage, as in 12.5%";
        let text = self.word(what)?;
        let (number, "%") = split_unit(text) else {
            return Err(self.error_at_last_token(format!("{text:?} is not {what}")));
        };
        let ppm = self.parse_decimal(number, 10_000, text, what)?.and_then(|ppm| u32::try_from(ppm).ok());
        ppm.filter(|ppm| *ppm <= PPM_ALWAYS)
            .ok_or_else(|| self.error_at_last_token(format!("{text} is too large: write at most 100%")))
    }

    /// Reads a bandwidth, as in `64KB/s`. Returns bytes per second.
    pub(super) fn bandwidth(&mut self) -> Result<u64, ReadError> {
        let what = "a bandwidth in whole bytes, as in 500B/s, 64KB/s or 1.5MB/s";
        let (number, unit) = split_unit(self.word(what)?);
        let typed = self.words[self.taken - 1].typed;
        let unit_bytes = match unit {
            // `Mb/s` usually means megabits.
            _ if typed.ends_with("Kb/s") || typed.ends_with("Mb/s") => None,
            "b/s" => Some(1),
            "kb/s" => Some(1_000),
            "mb/s" => Some(1_000_000),
            _ => None,
        };
        let unit_bytes =
            unit_bytes.ok_or_else(|| self.error_at_last_token(format!("{typed:?} is not {what}")))?;
        let rate = self.parse_decimal(number, unit_bytes, typed, what)?;
        rate.filter(|rate| BYTES_PER_SECOND.contains(rate)).ok_or_else(|| {
            let (lowest, highest) =
                (Bandwidth(*BYTES_PER_SECOND.start()), Bandwidth(*BYTES_PER_SECOND.end()));
            self.error_at_last_token(format!(
                "the bandwidth is {typed}, but must be from {lowest} to {highest}"
            ))
        })
    }

    /// Parses `by` followed by a signed number in `unit`, as in `by -20ppm` or `by 250us`.
    pub(super) fn by(&mut self, unit: &'static str, max: u64) -> Result<i64, ReadError> {
        self.expect("by")?;
        let text = self.word(&format!("an amount, as in 250{unit}"))?;
        let Some(number) = text.strip_suffix(unit) else {
            return Err(
                self.error_at_last_token(format!("{text:?} does not end in {unit}: write by 250{unit}"))
            );
        };
        let (sign, size) = split_sign(number.trim_end());
        Ok(sign * i64::try_from(self.parse_number(size, "the amount", max)?).expect("bounded"))
    }

    /// Reads a server: `n3`, `leader`, `follower 2`, `primary`, `leader of group 2`, `it`.
    pub(super) fn target(&mut self) -> Result<Target, ReadError> {
        let text = self.word("a server, as in n1, leader or follower 2")?;
        if let Some(number) = self.names.number(self.words[self.taken - 1].typed) {
            return Ok(Target::Server(number - 1));
        }
        match text {
            "it" => return Ok(Target::Actor),
            "follower" => {
                let position = self.number("the follower number", 1_000)?;
                let error =
                    || self.error_at_last_token("followers are numbered from 1: write follower 1".to_owned());
                return position.checked_sub(1).map(Target::Follower).ok_or_else(error);
            }
            _ => {}
        }
        if let Some(role) = Role::ALL.into_iter().find(|role| role.name() == text) {
            let group = if self.takes("of") { Some(self.group()?) } else { None };
            return Ok(match (role, group) {
                (Role::Leader, None) => Target::Leader,
                _ => Target::Role { role, group },
            });
        }
        if let Some(number) = text.strip_prefix('n')
            && number.bytes().all(|byte| byte.is_ascii_digit())
            && !number.is_empty()
        {
            let error =
                || self.error_at_last_token("servers are numbered from 1: the first is n1".to_owned());
            let number = self.parse_small(number, "the server number", INDEX_MAX)?;
            return number.checked_sub(1).map(Target::Server).ok_or_else(error);
        }
        if !self.names.is_empty() {
            return Err(self.error_at_last_token(format!(
                "unknown server {text:?}; write leader, or one of {}",
                self.names.0.join(", ")
            )));
        }
        let mut names = vec!["n1", "follower 1", "it"];
        names.extend(Role::ALL.map(Role::name));
        let advice = suggestion(text, &names, "write n1, leader or follower 2");
        Err(self.error_at_last_token(format!("unknown server {text:?}{advice}")))
    }

    fn group(&mut self) -> Result<u32, ReadError> {
        self.expect("group")?;
        let text = self.word("the group number")?;
        self.parse_small(text, "the group number", INDEX_MAX)
    }

    /// Parses a list of numbered servers, such as `n1, n3`. Roles are not accepted.
    pub(super) fn servers(&mut self) -> Result<Vec<u32>, ReadError> {
        self.list(|line| match line.target()? {
            Target::Server(server) => Ok(server),
            role => Err(line
                .error_at_last_token(format!("{role} is a role; only servers such as n1 are allowed here"))),
        })
    }

    /// Reads servers, by index or role: `leader, n3`.
    pub(super) fn targets(&mut self) -> Result<Vec<Target>, ReadError> {
        self.list(Self::target)
    }

    /// Parses a comma-separated list.
    fn list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T, ReadError>) -> Result<Vec<T>, ReadError> {
        let mut items = vec![item(self)?];
        // The words `, clients reach all` end a list.
        while self.words.get(self.taken + 1).map(|word| word.text) != Some("clients") && self.takes(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// Reads a client, as in `c3`.
    pub(super) fn client(&mut self) -> Result<u32, ReadError> {
        let text = self.word("a client, as in c0")?;
        let number = text.strip_prefix('c').filter(|number| number.bytes().all(|byte| byte.is_ascii_digit()));
        let Some(number) = number.filter(|number| !number.is_empty()) else {
            return Err(self.error_at_last_token(format!("{text:?} is not a client: the first is c0")));
        };
        self.parse_small(number, "the client number", INDEX_MAX)
    }

    /// Parses a client list, such as `c0, c3`. Returns an empty list for `all clients`.
    pub(super) fn clients(&mut self) -> Result<Vec<u32>, ReadError> {
        if self.takes("all") { self.expect("clients").map(|()| Vec::new()) } else { self.list(Self::client) }
    }

    /// Parses the optional suffix `, clients reach all`.
    pub(super) fn client_side(&mut self) -> Result<ClientSide, ReadError> {
        if !self.takes(",") {
            return Ok(ClientSide::Follow);
        }
        ["clients", "reach", "all"].into_iter().try_for_each(|word| self.expect(word))?;
        Ok(ClientSide::ReachAll)
    }

    /// Parses an optional `losing unsynced` or `tearing unsynced` clause.
    pub(super) fn disk_loss(&mut self) -> Result<DiskLoss, ReadError> {
        let loss = if self.takes("losing") {
            DiskLoss::Unsynced
        } else if self.takes("tearing") {
            DiskLoss::Torn
        } else {
            return Ok(DiskLoss::Nothing);
        };
        self.expect("unsynced").map(|()| loss)
    }

    /// Reads links: `on all links`, `between servers`, `on requests`, `on replies`, `from n1`, `to n1`, `from n1 to n2`.
    pub(super) fn links(&mut self) -> Result<Links, ReadError> {
        let expected = "links, as in on all links, between servers, on requests, on replies, from n1, to n1";
        match self.word(expected)? {
            "on" => match self.word("all links, requests or replies")? {
                "all" => self.expect("links").map(|()| Links::All),
                "requests" => Ok(Links::Requests),
                "replies" => Ok(Links::Replies),
                other => {
                    Err(self.error_at_last_token(format!("unknown links on {other:?}; expected {expected}")))
                }
            },
            "between" => self.expect("servers").map(|()| Links::Servers),
            "to" => Ok(Links::To(self.target()?)),
            "from" => {
                let from = self.target()?;
                if self.takes("to") {
                    Ok(Links::Between { from, to: self.target()? })
                } else {
                    Ok(Links::From(from))
                }
            }
            other => Err(self.error_at_last_token(format!("unknown links {other:?}; expected {expected}"))),
        }
    }

    /// Parses a configuration change: `join g2`, `leave g1`, `move s3 to g2`.
    pub(super) fn change(&mut self) -> Result<ClusterChange, ReadError> {
        let (group, expected) = ("a group, as in g1", "a change, as in join g2, leave g1 or move s3 to g2");
        match self.word(expected)? {
            "join" => Ok(ClusterChange::Join(self.numbered('g', group)?)),
            "leave" => Ok(ClusterChange::Leave(self.numbered('g', group)?)),
            "move" => {
                let shard = self.numbered('s', "a shard, as in s0")?;
                self.expect("to")?;
                Ok(ClusterChange::Move { shard, to: self.numbered('g', group)? })
            }
            other => Err(self.error_at_last_token(format!("{other:?} is not {expected}"))),
        }
    }

    /// Parses message kinds: `accept, promise`. They are not normalized, because users' systems define their own kinds.
    pub(super) fn message_kinds(&mut self) -> Result<Vec<String>, ReadError> {
        self.list(|line| line.typed("a message kind, as in accept").map(str::to_owned))
    }

    /// Consumes the next token and returns it as typed, without normalization.
    pub(super) fn typed(&mut self, expected: &str) -> Result<&'a str, ReadError> {
        self.word(expected).map(|_| self.words[self.taken - 1].typed)
    }
}
