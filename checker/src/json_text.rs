//! Splits JSON into raw slices without decoding it, which preserves field order and arbitrarily large numbers.

use serde::de::IgnoredAny;

/// Splits `text` into its first JSON value and the remainder, trimming leading whitespace from both.
pub(crate) fn split_value(text: &str) -> Result<(&str, &str), serde_json::Error> {
    let text = text.trim_start();
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    values.next().unwrap_or_else(|| serde_json::from_str(""))?;
    let (value, rest) = text.split_at(values.byte_offset());
    Ok((value, rest.trim_start()))
}

/// Returns the raw items of a JSON array, or `None` if the input does not start with one.
pub(crate) fn items(array: &str) -> Option<Vec<&str>> {
    let (mut rest, mut items) = (array.strip_prefix('[')?.trim_start(), Vec::new());
    while !rest.starts_with(']') {
        let (item, after) =
            split_value(if items.is_empty() { rest } else { rest.strip_prefix(',')? }).ok()?;
        items.push(item);
        rest = after;
    }
    Some(items)
}

/// Returns the unquoted names and raw values of a JSON object's fields, or `None` if the input does not start with an
/// object.
pub(crate) fn fields(object: &str) -> Option<Vec<(&str, &str)>> {
    let (mut rest, mut fields) = (object.strip_prefix('{')?.trim_start(), Vec::new());
    while !rest.starts_with('}') {
        let (name, after) =
            split_value(if fields.is_empty() { rest } else { rest.strip_prefix(',')? }).ok()?;
        let (value, after) = split_value(after.strip_prefix(':')?).ok()?;
        fields.push((name.strip_circumfix('"', '"')?, value));
        rest = after;
    }
    Some(fields)
}

/// Removes insignificant whitespace from a JSON value.
pub(crate) fn compact(value: &str) -> String {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let mut bytes = value.as_bytes().to_vec();
    bytes.retain(|byte| {
        is_quoted ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_quoted || !byte.is_ascii_whitespace()
    });
    String::from_utf8(bytes).expect("only ASCII was removed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_keep_their_text() {
        let object = r#"{ "b" : [1 , {"x":"]"}] , "a":340282366920938463463374607431768211455} rest"#;
        let parts = fields(object).expect("an object");
        assert_eq!(parts, [("b", r#"[1 , {"x":"]"}]"#), ("a", "340282366920938463463374607431768211455")]);
        assert_eq!(items(parts[0].1), Some(vec!["1", r#"{"x":"]"}"#]));
        assert_eq!(compact("{ \"a \\\" \\\\\" :\n 1 }"), r#"{"a \" \\":1}"#);
        for broken in ["", "{", r#"{"a" 1}"#, r#"{"a":1,}"#, "{1:2}", r#"{"a":1 "b":2}"#] {
            assert_eq!(fields(broken), None, "{broken}");
        }
    }
}
