//! The built-in Redis client: encodes workload calls as Redis commands over RESP2.

use std::fmt::Write as _;

use serde_json::{Value as Json, json};
use squall_checker::Value;
use squall_workloads::transactions::MicroOp;

use crate::calls::{Call, Reply, shortened, unquoted};

const COMPARE_AND_SET: &str =
    "if redis.call('GET',KEYS[1])==ARGV[1] then redis.call('SET',KEYS[1],ARGV[2]) return 1 end return 0";
/// The Lua script for transfers. The `bank` hash stores offsets from the opening balance, so it needs no setup.
const TRANSFER: &str = "if (redis.call('HGET',KEYS[1],ARGV[1]) or 0)+ARGV[4]-ARGV[3]<0 then return 0 end \
     redis.call('HINCRBY',KEYS[1],ARGV[1],-ARGV[3]) redis.call('HINCRBY',KEYS[1],ARGV[2],ARGV[3]) return 1";
/// Redis errors that mean the command was rejected without being executed.
const REJECTIONS: [&str; 7] =
    ["READONLY", "LOADING", "MASTERDOWN", "NOREPLICAS", "EXECABORT", "MOVED", "CLUSTERDOWN"];
/// The maximum array nesting in a response, reached by lists inside a transaction.
const DEPTH_MAX: u32 = 2;

/// Returns the Redis commands that implement a call.
fn commands(call: &Call) -> Vec<Vec<String>> {
    macro_rules! words {
        ($($word:expr),*) => { vec![$($word.to_string()),*] };
    }
    let command = match call {
        Call::Read(key) | Call::ReadCounter(key) => words!["GET", key],
        Call::Write(key, value) => words!["SET", key, unquoted(value)],
        Call::Delete(key) => words!["DEL", key],
        Call::Cas { key, from: Value::Nil, to } => words!["SET", key, unquoted(to), "NX"],
        Call::Cas { key, from, to } => words!["EVAL", COMPARE_AND_SET, 1, key, unquoted(from), unquoted(to)],
        Call::Append(key, value) | Call::Send(key, value) => words!["RPUSH", key, value],
        Call::ReadList(key) => words!["LRANGE", key, 0, -1],
        Call::Poll(key, offset) => words!["LRANGE", key, offset, -1],
        Call::Add(key, element) => words!["SADD", key, element],
        Call::ReadSet(key) => words!["SMEMBERS", key],
        Call::Increment(key, amount) => words!["INCRBY", key, amount],
        Call::Transfer { from, to, amount, opening_balance } => {
            words!["EVAL", TRANSFER, 1, "bank", from, to, amount, opening_balance]
        }
        Call::ReadBalances { accounts, .. } => {
            [words!["HMGET", "bank"], (0..*accounts).map(|account| account.to_string()).collect()].concat()
        }
        Call::OfProgram { .. } | Call::Declared { .. } => {
            unreachable!("no workload with this call is offered for the protocol of Redis")
        }
        Call::Txn(steps) => {
            let steps = steps.iter().map(|step| match step {
                MicroOp::Read { key } => words!["LRANGE", key, 0, -1],
                MicroOp::Append { key, element } => words!["RPUSH", key, element],
            });
            return [words!["MULTI"]].into_iter().chain(steps).chain([words!["EXEC"]]).collect();
        }
    };
    vec![command]
}

/// Encodes a call in RESP.
pub fn request(call: &Call) -> Vec<u8> {
    let mut text = String::new();
    for words in commands(call) {
        let _ = write!(text, "*{}\r\n", words.len());
        for word in words {
            let _ = write!(text, "${}\r\n{word}\r\n", word.len());
        }
    }
    text.into()
}

/// Why a RESP response could not be parsed.
enum ParseError {
    Incomplete,
    Malformed,
}

/// Parses and consumes one response from the front of `rest`. An error response becomes `{"error": TEXT}`.
fn take_answer(rest: &mut &[u8], depth: u32) -> Result<Json, ParseError> {
    let end = rest.windows(2).position(|pair| pair == b"\r\n").ok_or(ParseError::Incomplete)?;
    let (kind, line) = rest[..end].split_first().ok_or(ParseError::Malformed)?;
    let line = String::from_utf8_lossy(line);
    *rest = &rest[end + 2..];
    let count = || line.parse::<u32>().map(|count| count as usize).map_err(|_| ParseError::Malformed);
    match kind {
        b'+' => Ok(json!(line)),
        b'-' => Ok(json!({ "error": line })),
        b':' => line.parse::<i64>().map(Json::from).map_err(|_| ParseError::Malformed),
        b'$' | b'*' if line == "-1" => Ok(Json::Null),
        b'$' => {
            let (text, after) = rest.split_at_checked(count()? + 2).ok_or(ParseError::Incomplete)?;
            *rest = after;
            Ok(json!(String::from_utf8_lossy(&text[..text.len() - 2])))
        }
        b'*' if depth < DEPTH_MAX => (0..count()?).map(|_| take_answer(rest, depth + 1)).collect(),
        _ => Err(ParseError::Malformed),
    }
}

/// Parses a call's reply from the bytes received so far. Returns `None` if it is incomplete.
pub fn reply(call: &Call, received: &[u8]) -> Option<Reply> {
    let (mut rest, mut last) = (received, Json::Null);
    for _ in commands(call) {
        last = match take_answer(&mut rest, 0) {
            Ok(answer) => answer,
            Err(ParseError::Incomplete) => return None,
            Err(ParseError::Malformed) => {
                let text = shortened(&String::from_utf8_lossy(received));
                return Some(Reply::Info(format!("the answer is not that of Redis: {text}")));
            }
        };
    }
    Some(match last["error"].as_str() {
        Some(error) if REJECTIONS.iter().any(|word| error.starts_with(word)) => Reply::Fail(shortened(error)),
        Some(error) => Reply::Info(shortened(error)),
        None => returned(call, &last).map_or_else(|| Reply::Info(shortened(&last.to_string())), Reply::Ok),
    })
}

/// Extracts a call's return value from the response to its last command. Returns `None` for an unexpected response.
fn returned(call: &Call, answer: &Json) -> Option<Json> {
    match call {
        Call::Cas { .. } | Call::Transfer { .. } if answer.is_null() || *answer == 0 => Some(json!(false)),
        Call::Cas { .. } | Call::Transfer { .. } => (answer == "OK" || *answer == 1).then_some(json!(true)),
        Call::Send(..) => Some(json!(answer.as_u64()?.checked_sub(1)?)),
        Call::ReadBalances { opening_balance, .. } => {
            let balance = |difference: &Json| {
                let difference = if difference.is_null() { 0 } else { difference.as_str()?.parse().ok()? };
                opening_balance.checked_add(difference)
            };
            answer.as_array()?.iter().map(balance).collect()
        }
        Call::Txn(steps) => {
            let results = answer.as_array().filter(|results| results.len() == steps.len())?;
            let step = |(step, result): (&MicroOp, &Json)| match step {
                MicroOp::Read { key } => result.is_array().then(|| json!(["r", key, result])),
                MicroOp::Append { key, element } => result.is_i64().then(|| json!(["append", key, element])),
            };
            steps.iter().zip(results).map(step).collect()
        }
        _ if call.is_read() => Some(answer.clone()),
        _ => (answer == "OK" || answer.is_i64()).then_some(Json::Null),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_ends_with_the_answer_to_exec() {
        assert_eq!(request(&Call::Read("x".into())), b"*2\r\n$3\r\nGET\r\n$1\r\nx\r\n");
        let txn = Call::Txn(
            [MicroOp::Append { key: "x".into(), element: 7 }, MicroOp::Read { key: "x".into() }].into(),
        );
        let whole = b"+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n*1\r\n$1\r\n7\r\n";
        for end in 0..whole.len() {
            assert_eq!(reply(&txn, &whole[..end]), None, "{end}");
        }
        assert_eq!(reply(&txn, whole), Some(Reply::Ok(json!([["append", "x", 7], ["r", "x", ["7"]]]))));
        let aborted = reply(&txn, b"+OK\r\n-READONLY no\r\n+QUEUED\r\n-EXECABORT no\r\n");
        assert!(matches!(aborted, Some(Reply::Fail(_))), "{aborted:?}");
        let half = reply(&txn, b"+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n-OOM\r\n*0\r\n");
        assert!(matches!(half, Some(Reply::Info(_))), "{half:?}");
    }

    #[test]
    fn other_bytes_acknowledge_nothing() {
        for answer in ["+QUEUED\r\n", "$-1\r\n", "HTTP/1.1 400\r\n", "*1\r\n*1\r\n*1\r\n", "$x\r\n", "\r\n"] {
            let reply = reply(&Call::Write("x".into(), 1.into()), answer.as_bytes());
            assert!(matches!(reply, Some(Reply::Info(_))), "{answer}: {reply:?}");
        }
    }
}
