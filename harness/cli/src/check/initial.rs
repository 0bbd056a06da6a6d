//! Parses initial register values: either one value for all keys, or one value per key.

use squall_checker::Value;
use squall_checker::kv::InitialValues;

/// Parses the `--initial` argument: JSON, an unquoted string, or `@FILE` to read JSON from a file. A JSON object maps
/// keys to values, and unlisted keys are nil.
pub(super) fn parse(text: &str) -> Result<InitialValues, String> {
    let Some(file) = text.strip_prefix('@') else { return parse_json(text) };
    let json = squall_files::read_text(file).map_err(|error| format!("cannot read {file}: {error}"))?;
    parse_json(&json).map_err(|error| format!("{file}: {error}"))
}

fn parse_json(text: &str) -> Result<InitialValues, String> {
    let text = text.trim();
    match InitialValues::from_json(text) {
        Ok(initial) => Ok(initial),
        Err(error) if text.starts_with(['{', '[', '"']) => {
            Err(format!("{error}; expected a value such as 0, or a value for each key: {{\"x\":0}}"))
        }
        Err(_) if text == "nil" => Ok(InitialValues::ABSENT),
        Err(_) => Ok(Value::text(text).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_value_or_a_value_for_each_key() {
        assert_eq!(parse("0"), Ok(0.into()));
        assert_eq!(parse("nil"), Ok(InitialValues::ABSENT));
        assert_eq!((parse("free"), parse("\"0\"")), (Ok("free".into()), Ok("0".into())));
        let keys = parse(r#"{"x": 1, "y": "b"}"#).unwrap();
        assert_eq!([keys.get("x"), keys.get("y"), keys.get("z")], [&1.into(), &"b".into(), &Value::Nil]);
        assert!(parse(r#"{"x": }"#).unwrap_err().contains("expected a value such as 0"));
        assert!(parse("@no/such/file").unwrap_err().starts_with("cannot read no/such/file"));
    }
}
