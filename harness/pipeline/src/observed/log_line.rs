//! Formats a program's log lines for people to read.

use squall_engine::facts::{ServerEventKind, json_parts, without_colours, without_timestamp};

/// Returns the line if the event is from the log of a server, a Maelstrom program or a Rust system.
pub(crate) fn server_line(event: &ServerEventKind) -> Option<&str> {
    match event {
        ServerEventKind::Output { is_of_server: true, line, .. } | ServerEventKind::Log { line } => {
            Some(line)
        }
        ServerEventKind::Reported { kind, detail } if kind == "log" => Some(detail),
        _ => None,
    }
}

/// Formats a JSON log line as its level, message and fields, without its timestamp: `INFO election_won term=2`.
/// Other lines only lose their colours and their timestamp. The result may contain control characters, so the caller must escape it.
pub fn readable(line: &str) -> String {
    let line = without_colours(line);
    match json_parts(&line) {
        Some(parts) => parts.join(" "),
        None => without_timestamp(&line).into_owned(),
    }
}
