//! A fast path for flat JSON objects that contain only integers, nulls, booleans and strings without escapes. Any other
//! object falls back to serde_json, which also reports errors.

use crate::format::fields::record::Record;
use crate::format::syntax::datum::PlainDatum;
use crate::format::syntax::digits::leading_number;

/// Parses an object's fields into `record`. If this returns `None`, the record may be partially filled.
#[inline]
pub(super) fn read<'a>(text: &'a str, record: &mut Record<'a>) -> Option<()> {
    let mut scanner = Scanner { text, offset: 0 };
    scanner.skip(b'{')?;
    loop {
        let name = scanner.string()?;
        scanner.skip(b':')?;
        record.push_plain(name, scanner.scalar()?, "");
        if scanner.skip(b',').is_none() {
            scanner.skip(b'}')?;
            return (scanner.offset == text.len()).then_some(());
        }
    }
}

/// A cursor over the text of a JSON object.
struct Scanner<'a> {
    text: &'a str,
    offset: usize,
}

#[expect(clippy::inline_always, reason = "the position stays in a register only if nothing is called")]
impl<'a> Scanner<'a> {
    #[inline(always)]
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.offset).copied()
    }

    /// Skips the given punctuation character and one optional space.
    #[inline(always)]
    fn skip(&mut self, sign: u8) -> Option<()> {
        (self.peek()? == sign).then(|| self.offset += 1)?;
        if self.peek() == Some(b' ') {
            self.offset += 1;
        }
        Some(())
    }

    #[inline(always)]
    fn string(&mut self) -> Option<&'a str> {
        let content = self.text.get(self.offset..)?.strip_prefix('"')?;
        let length = content.bytes().position(|byte| matches!(byte, b'"' | b'\\' | ..b' '))?;
        self.offset += length + 2;
        content.get(..length).filter(|_| content.as_bytes()[length] == b'"')
    }

    /// Reads a scalar. For a fractional number it consumes only the integer part, so the caller then fails to find a
    /// delimiter.
    #[inline(always)]
    fn scalar(&mut self) -> Option<PlainDatum<'a>> {
        let (length, datum) = match self.text.as_bytes().get(self.offset..)? {
            [b'"', ..] => return self.string().map(PlainDatum::Text),
            digits @ [b'1'..=b'9', ..] => {
                leading_number(digits).map(|(length, number)| (length, PlainDatum::Int(number)))?
            }
            [b'0', ..] => (1, PlainDatum::Int(0)),
            [b'n', b'u', b'l', b'l', ..] => (4, PlainDatum::Nil),
            [b't', b'r', b'u', b'e', ..] => (4, PlainDatum::Flag(true)),
            [b'f', b'a', b'l', b's', b'e', ..] => (5, PlainDatum::Flag(false)),
            _ => return None,
        };
        self.offset += length;
        Some(datum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::fields::record::Field;
    use crate::format::syntax::json::parse_value;

    #[test]
    fn whatever_is_read_is_read_as_serde_json_reads_it() {
        let object = r#"{"a": 10,"é":"x y", "c":null,"d":true,"e":false,"f":0,"g":9223372036854775807}"#;
        let signs =
            ["", " ", "\t", "0", "9", "-", ".5", "e1", "\"", "\\", "\\n", ",", ":", "{", "}", "[", "ü"];
        let mut read_count = 0;
        for (at, character) in object.char_indices().chain([(object.len(), '\0')]) {
            let after = object.len().min(at + character.len_utf8());
            for (sign, rest) in signs.iter().flat_map(|sign| [(sign, at), (sign, after)]) {
                let text = format!("{}{sign}{}", &object[..at], &object[rest..]);
                let mut record = Record::default();
                if read(&text, &mut record).is_none() {
                    continue;
                }
                let field = |field: &Field<'_>| {
                    format!("{:?}:{}", field.name, serde_json::to_string(&field.datum.to_value()).unwrap())
                };
                let written =
                    format!("{{{}}}", record.fields.iter().map(field).collect::<Vec<_>>().join(","));
                assert_eq!(parse_value(&text), Some(parse_value(&written).unwrap()), "{text}");
                read_count += 1;
            }
        }
        assert!(read_count > 300, "only {read_count} objects were read");
    }
}
