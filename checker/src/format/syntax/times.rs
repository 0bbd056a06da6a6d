//! Parses recorded times: numbers, durations with units, and dates. Parsing is exact, so order is preserved.

use chrono::{DateTime, FixedOffset};

use super::datum::Datum;
use crate::format::clock::{BILLION, StampScale};
use crate::value::Value;

/// The suffixes of times and field names that denote a unit, each with the unit in nanoseconds.
pub(crate) const UNITS: [(&[&str], u32); 4] = [
    (&["ns", "nano", "nanos", "nanoseconds"], 1),
    (&["us", "µs", "μs", "micro", "micros", "microseconds"], 1_000),
    (&["ms", "milli", "millis", "milliseconds"], 1_000_000),
    (&["s", "sec", "secs", "seconds"], 1_000_000_000),
];

/// A timestamp or duration in the file's time unit. Dates are stored as nanoseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Timestamp {
    pub(crate) whole: u64,
    pub(crate) billionths: u32,
    pub(crate) notation: Notation,
}

/// How a timestamp is written in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u32)] // Copying a timestamp with padding stalls the CPU.
pub(crate) enum Notation {
    /// A number at full precision.
    Number,
    /// A large number in scientific notation that has lost digits, such as `1.7E+18`.
    Rounded,
    /// A date with a time of day.
    Date,
    /// A number with a unit, such as `1.032ms`, stored in nanoseconds.
    WithUnit,
}

impl Timestamp {
    /// Creates a time that is written as a plain number.
    pub(crate) fn new(whole: u64, billionths: u32) -> Self {
        Self { whole, billionths, notation: Notation::Number }
    }

    /// Parses a timestamp. Returns `None` unless `datum` is a date, a non-negative number with an optional unit, or a
    /// time as serde writes it.
    #[inline]
    pub(crate) fn parse(datum: &Datum<'_>) -> Option<Self> {
        match datum {
            Datum::Value(Value::Int(whole)) => Some(Self::new(u64::try_from(*whole).ok()?, 0)),
            Datum::Value(Value::Literal(text)) => decimal(text),
            Datum::Text(text) => decimal(text).or_else(|| date(text)).or_else(|| with_units(text)),
            Datum::Map(entries) => serialized(entries),
            _ => None,
        }
    }

    /// Returns true for the sentinel times that mean "never": `i64::MAX` and `u64::MAX`.
    pub(crate) fn is_never(self) -> bool {
        self.whole == u64::MAX || self.whole == i64::MAX.cast_unsigned()
    }

    /// Returns the time in billionths of its unit.
    pub(crate) fn exact(self) -> u128 {
        u128::from(self.whole) * u128::from(BILLION) + u128::from(self.billionths)
    }

    /// Returns a copy set to `exact`, in billionths of the unit, or `None` on overflow.
    pub(crate) fn with_exact(self, exact: u128) -> Option<Self> {
        let whole = u64::try_from(exact / u128::from(BILLION)).ok()?;
        Some(Self { whole, billionths: u32::try_from(exact % u128::from(BILLION)).ok()?, ..self })
    }

    /// Converts from units of `unit_ns` nanoseconds to nanoseconds. Returns `None` on overflow.
    pub(crate) fn in_nanoseconds(self, unit_ns: u32) -> Option<Self> {
        match self.notation {
            Notation::Date | Notation::WithUnit => Some(self),
            _ if self.billionths == 0 => {
                Some(Self { whole: self.whole.checked_mul(unit_ns.into())?, ..self })
            }
            Notation::Number | Notation::Rounded => {
                self.with_exact(self.exact().checked_mul(unit_ns.into())?)
            }
        }
    }
}

/// Parses Rust's `Duration` or `SystemTime` as serde writes it, such as `{"secs": 1, "nanos": 500}`.
fn serialized(entries: &Value) -> Option<Timestamp> {
    // The entries are sorted by name.
    let [nanos, seconds] = entries.as_list()? else { return None };
    let ([Value::Text(nanos_name), Value::Int(nanos)], [Value::Text(seconds_name), Value::Int(seconds)]) =
        (nanos.as_list()?, seconds.as_list()?)
    else {
        return None;
    };
    let notation = match (&**seconds_name, &**nanos_name) {
        ("secs", "nanos") => Notation::WithUnit,
        ("secs_since_epoch", "nanos_since_epoch") => Notation::Date,
        _ => return None,
    };
    let whole = u64::try_from(seconds.checked_mul(BILLION.into())?.checked_add(*nanos)?).ok()?;
    Some(Timestamp { whole, billionths: 0, notation })
}

/// Parses a number such as `17`, `0.25` or `1.5e9`.
fn decimal(text: &str) -> Option<Timestamp> {
    /// The smallest exponent at which spreadsheets drop digits from a number.
    const ROUNDED_EXPONENT_MIN: i32 = 10;
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, i32::from(exponent.parse::<i8>().ok()?)),
        None => (text, 0),
    };
    let (whole, fraction) = mantissa.split_once(['.', ',']).unwrap_or((mantissa, ""));
    // In `1,234`, the comma may be a decimal or a thousands separator.
    let is_ambiguous = mantissa.contains(',') && fraction.len() == 3 && whole.len() <= 3 && whole != "0";
    let digits = || whole.bytes().chain(fraction.bytes());
    if is_ambiguous || digits().next().is_none() || !digits().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let kept = usize::try_from(i32::try_from(whole.len()).ok()? + exponent + 9).unwrap_or(0);
    let mut padded = digits().chain(std::iter::repeat(b'0')).take(kept);
    let exact =
        padded.try_fold(0u128, |sum, digit| sum.checked_mul(10)?.checked_add((digit - b'0').into()))?;
    let is_rounded = exponent >= ROUNDED_EXPONENT_MIN && i32::try_from(fraction.len()).ok()? < exponent;
    let notation = if is_rounded { Notation::Rounded } else { Notation::Number };
    Timestamp { whole: 0, billionths: 0, notation }.with_exact(exact)
}

/// Parses a time such as `1.032ms`, `7 us` or Go's `1h2m3.5s`.
fn with_units(mut text: &str) -> Option<Timestamp> {
    let mut sum = Timestamp { whole: 0, billionths: 0, notation: Notation::WithUnit };
    loop {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        text = rest.trim_start_matches(char::is_alphabetic);
        let unit_ns = match rest.strip_suffix(text)? {
            "h" => 3_600 * u128::from(BILLION),
            "m" | "min" => 60 * u128::from(BILLION),
            unit => UNITS.iter().find(|(names, _)| names.contains(&unit))?.1.into(),
        };
        let exact = decimal(number.trim())?.exact().checked_mul(unit_ns)?;
        sum = sum.with_exact(exact.checked_add(sum.exact())?)?;
        if text.is_empty() {
            return Some(sum);
        }
    }
}

/// Parses a date in RFC 3339 format, or as printed by Go, Java, Python or SQL. Assumes UTC if there is no offset.
fn date(text: &str) -> Option<Timestamp> {
    // Go appends the zone name and a monotonic clock value. Java appends the zone name in brackets.
    let end = text.match_indices(' ').nth(2).map(|(at, _)| at).or_else(|| text.find('['));
    let text = text[..end.unwrap_or(text.len())].replace(',', ".");
    let parsed = ["", "Z", ":00"].into_iter().find_map(|zone| (text.clone() + zone).parse().ok());
    let parsed: DateTime<FixedOffset> = parsed?;
    let whole = u64::try_from(parsed.timestamp_nanos_opt()?).ok()?;
    Some(Timestamp { whole, billionths: 0, notation: Notation::Date })
}

/// The range and notation of the times seen so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TimeSpan {
    /// The integer parts of the earliest and latest times.
    range: Option<(u64, u64)>,
    has_fractions: bool,
    /// A bit for each [`Notation`] that has occurred.
    notations: u8,
}

impl TimeSpan {
    /// Adds a time.
    #[inline]
    pub(crate) fn add(&mut self, time: Timestamp) {
        let (earliest, latest) = self.range.unwrap_or((time.whole, time.whole));
        self.range = Some((earliest.min(time.whole), latest.max(time.whole)));
        self.has_fractions |= time.billionths != 0;
        self.notations |= 1 << time.notation as u32;
    }

    fn has(self, notation: Notation) -> bool {
        self.notations & (1 << notation as u32) != 0
    }

    /// Returns 1 if the times name their own unit, because those are stored in nanoseconds.
    pub(crate) fn unit_ns(self) -> Option<u32> {
        (self.has(Notation::Date) || self.has(Notation::WithUnit)).then_some(1)
    }

    /// Returns a conversion from the times seen so far to integer timestamps. Integer times are left unchanged.
    pub(crate) fn scale(self) -> StampScale {
        let Some((earliest, latest)) = self.range.filter(|_| self.has_fractions || self.has(Notation::Date))
        else {
            return StampScale::IDENTITY;
        };
        let span = (u128::from(latest - earliest) + 1) * u128::from(BILLION);
        let mut step = if self.has_fractions { 1 } else { BILLION.into() };
        while span / step >= u128::from(u64::MAX) {
            step *= 10;
        }
        StampScale { origin_and_step: Some((u128::from(earliest) * u128::from(BILLION), step)) }
    }
}

impl StampScale {
    /// Returns true if every time is its own timestamp.
    pub(crate) fn is_identity(self) -> bool {
        self.origin_and_step.is_none()
    }

    /// Converts one of the file's times to an integer timestamp.
    #[inline]
    pub(crate) fn stamp(self, time: Timestamp) -> u64 {
        self.origin_and_step.map_or(time.whole, |(origin, step)| {
            u64::try_from((time.exact() - origin) / step).expect("the step was chosen for these times")
        })
    }
}
