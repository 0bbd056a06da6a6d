//! The subset of the Redis protocol that Squall's client uses for the `append` and `register` workloads.
//!
//! Keys must not contain line breaks, and values are integers.

use squall_cluster::key_value::{Operation, Reply, Value};

/// Consumes the first command of `bytes` and returns its words, unless the command is incomplete.
pub fn take_command(bytes: &mut Vec<u8>) -> Option<Vec<String>> {
    let (header, mut rest) = str::from_utf8(bytes).ok()?.split_once("\r\n")?;
    let count: usize = header.strip_prefix('*')?.parse().ok()?;
    let mut words = Vec::new();
    for _ in 0..count {
        let (_length, after_length) = rest.split_once("\r\n")?;
        let (word, after_word) = after_length.split_once("\r\n")?;
        words.push(word.to_owned());
        rest = after_word;
    }
    *bytes = rest.into();
    Some(words)
}

/// Translates a command, or returns `None` if it is not supported.
pub fn operation(command: &[String]) -> Option<Operation> {
    let words: Vec<&str> = command.iter().map(String::as_str).collect();
    let value = |word: &str| word.parse().ok().map(|number| Value::from([number]));
    Some(match words[..] {
        ["GET", key] => Operation::Get { key: key.into() },
        ["SET", key, new] => Operation::Put { key: key.into(), value: value(new)? },
        ["DEL", key] => Operation::Delete { key: key.into() },
        ["SET", key, new, "NX"] => Operation::Cas { key: key.into(), expected: None, new: value(new)? },
        ["EVAL", _compare_and_set, "1", key, old, new] => {
            Operation::Cas { key: key.into(), expected: Some(value(old)?), new: value(new)? }
        }
        ["RPUSH", key, element] => Operation::Append { key: key.into(), element: element.parse().ok()? },
        // The reply to a `MultiGet` has a type of its own, which distinguishes a list from a register.
        ["LRANGE", key, "0", "-1"] => Operation::MultiGet { keys: [key.into()].into() },
        _ => return None,
    })
}

/// Encodes the reply to a command.
pub fn response(reply: &Reply) -> String {
    match reply {
        Reply::Done => "+OK\r\n".into(),
        Reply::Value(None) | Reply::Mismatch(_) => "$-1\r\n".into(),
        Reply::Value(Some(value)) => format!(":{}\r\n", value[0]),
        Reply::Values(lists) => {
            let list = lists[0].as_deref().unwrap_or_default();
            let elements: String = list.iter().map(|element| format!(":{element}\r\n")).collect();
            format!("*{}\r\n{elements}", list.len())
        }
        _ => unreachable!("no supported command has this reply"),
    }
}
