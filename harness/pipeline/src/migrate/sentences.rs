//! Parses structured data out of the descriptions in the files of early releases.
//!
//! An unrecognized description is kept verbatim, as an unstructured event or note.

use squall_checker::{Verdict, Violation};

use squall_engine::facts::{
    Content, Excerpt, Finding, Findings, GapCause, Loss, ServerEventKind, StallPlace, Stream, TraceEvent,
    TraceKind, Wait, WaitReason,
};
use squall_engine::nemesis::{DiskLoss, FaultSpec, read_plan};
use squall_engine::sim::NEEDS_TURMOIL;

/// Reconstructs findings that produce `verdict`.
pub(super) fn findings(
    verdict: Verdict,
    violations: Vec<Violation>,
    mut notes: Vec<String>,
    servers: &[String],
) -> Findings {
    if notes.is_empty() && matches!(verdict, Verdict::Vacuous | Verdict::Unknown) {
        notes.push(format!("the run is {verdict}, but reports no reason"));
    }
    let has_violations = !violations.is_empty();
    let of_note = |words: String| match verdict {
        Verdict::Unknown if words.contains(NEEDS_TURMOIL) => {
            Finding::Gap { cause: GapCause::NeedsTurmoil, words }
        }
        Verdict::Unknown if has_violations => Finding::Gap { cause: GapCause::NotSimulated, words },
        Verdict::Unknown => Finding::Undecided { words },
        Verdict::Vacuous => Finding::TooLittle { words },
        Verdict::Valid | Verdict::Invalid => Finding::Note { words },
    };
    let of_violation = |violation: Violation| {
        let named = violation.message.split_once(" panicked").map(|(server, _)| server);
        let server = servers.iter().position(|server| Some(server.as_str()) == named);
        Finding::Violation { violation: Box::new(violation), server }
    };
    let unnamed = (verdict == Verdict::Invalid && !has_violations)
        .then(|| Violation::new("system", "invalid", "the run is invalid, but reports no violation"));
    let violations = violations.into_iter().chain(unnamed).map(of_violation);
    Findings(violations.chain(notes.into_iter().map(of_note)).collect())
}

/// Parses the description of an injected fault, such as `crash n2 losing unsynced (n2 leads)`.
pub(super) fn fault(description: &str, servers: usize) -> Option<FaultSpec> {
    let words = description.split(" (").next()?;
    // In a Maelstrom cluster, the last server may be named n0.
    let last = format!("n{servers}");
    let words: Vec<String> = words
        .split(' ')
        .map(|word| if word.trim_end_matches(',') == "n0" { word.replace("n0", &last) } else { word.into() })
        .collect();
    let plan = read_plan(&format!("at 0ms: {} for 1ms", words.join(" "))).ok()?;
    Some(plan.faults.into_iter().next()?.fault)
}

/// Phrases that earlier releases wrote in event descriptions: the event kind, the old phrase and the current one.
const OLD_PHRASES: [(&str, &str, &str); 7] = [
    ("crash", "the process ends", "the process is killed"),
    ("crash", "loses its power", "loses power"),
    ("lost", ", and has the one before", ", and reverts to the old one"),
    ("stall", " ms before a reading of the clock", " ms before reading the clock"),
    ("stall", " ms before the waking of another thread", " ms before waking another thread"),
    ("stall", " ms before the output of ", " ms before printing "),
    ("stall", " ms before a call of ", " ms before calling "),
];

/// Reconstructs a server event from its kind and description, in the current or an earlier release's wording.
pub(super) fn event_kind(kind: &'static str, detail: String) -> ServerEventKind {
    let current = OLD_PHRASES
        .iter()
        .find(|(phrase_kind, old, _)| *phrase_kind == kind && detail.contains(old))
        .map(|(_, old, new)| detail.replacen(old, new, 1));
    let current = current.as_deref().unwrap_or(&detail);
    let decoded = match kind {
        "boot" => Some(ServerEventKind::Boot {
            incarnation: detail.rsplit(' ').next().and_then(|number| number.parse().ok()),
        }),
        "crash" => crash(current),
        "pause" => Some(ServerEventKind::Pause),
        "resume" => Some(ServerEventKind::Resume),
        "disk-failed" => Some(ServerEventKind::StoppedByDisk { reason: detail.clone() }),
        "lost" => Some(loss(current).map_or_else(
            || ServerEventKind::LostChange { description: detail.clone() },
            ServerEventKind::Lost,
        )),
        "sync" | "stall" => wait(current).map(ServerEventKind::Wait),
        "log" => Some(output(&detail).unwrap_or_else(|| ServerEventKind::Log { line: detail.clone() })),
        "show" => detail
            .split_once(" = ")
            .map(|(name, value)| ServerEventKind::Show { name: name.into(), value: value.into() }),
        _ => None,
    };
    decoded
        .filter(|decoded| decoded.detail() == current)
        .unwrap_or(ServerEventKind::Reported { kind: kind.into(), detail })
}

fn crash(detail: &str) -> Option<ServerEventKind> {
    let losses = [DiskLoss::Nothing, DiskLoss::Unsynced, DiskLoss::Torn];
    let mut crashes = losses
        .into_iter()
        .flat_map(|loss| [false, true].map(|has_files| ServerEventKind::Crash { loss, has_files }));
    crashes.find(|crash| crash.detail() == detail)
}

fn loss(detail: &str) -> Option<Loss> {
    let (words, text) = detail.split_once(": ").unwrap_or((detail, ""));
    let text = text.to_owned();
    if let Some(rest) = words.strip_prefix("bytes ") {
        let (range, name) = rest.split_once(" of ")?;
        let (first, last) = range.split_once(" to ")?;
        let (first, last) = (first.parse().ok()?, last.parse().ok()?);
        let name = name
            .strip_suffix(" now read as zeros)")
            .and_then(|rest| rest.rsplit_once(" ("))
            .map_or(name, |(name, _)| name);
        return Some(Loss::Bytes { name: name.into(), first, last, text, zeros: None });
    }
    if let Some(rest) = words.strip_prefix("the file ") {
        let (name, bytes) = rest.strip_suffix(" bytes")?.rsplit_once(" with its ")?;
        return Some(Loss::File { name: name.into(), bytes: bytes.parse().ok()?, text });
    }
    let name = words.strip_circumfix("the new ", ", and reverts to the old one")?;
    Some(Loss::Replacement { name: name.into(), text })
}

/// Parses `thread 7 syncs FILE for 2.0 ms, in A < B` or `thread 7 stalls for 2.0 ms before PLACE, in A < B`.
fn wait(detail: &str) -> Option<Wait> {
    let (words, stack) = detail.rsplit_once(", in ").unwrap_or((detail, ""));
    let (thread, rest) = words.strip_prefix("thread ")?.split_once(' ')?;
    let (reason, length_ms) = match rest.strip_prefix("stalls for ") {
        Some(rest) => {
            let (length_ms, place) = rest.split_once(" ms before ")?;
            (WaitReason::Stall { is_by_fault: true, before: stall_place(place)? }, length_ms)
        }
        None => {
            let (file, length_ms) = rest.strip_circumfix("syncs ", " ms")?.rsplit_once(" for ")?;
            (WaitReason::Sync { file: Some(file.into()), is_data_directory: false }, length_ms)
        }
    };
    let tenths: u64 = length_ms.replace('.', "").parse().ok()?;
    let stack = stack.split(" < ").filter(|function| !function.is_empty()).map(str::to_owned).collect();
    Some(Wait { thread: thread.parse().ok()?, length_ns: tenths.checked_mul(100_000)?, reason, stack })
}

fn stall_place(words: &str) -> Option<StallPlace> {
    let call = words.strip_prefix("calling ").map(|name| StallPlace::Call { name: name.into() });
    let text = words.strip_prefix("printing \"").and_then(|rest| rest.strip_suffix('"'));
    let plain = || {
        [StallPlace::ClockReading, StallPlace::Waking].into_iter().find(|place| place.to_string() == words)
    };
    call.or(text.map(|text| StallPlace::Output { text: text.into() })).or_else(plain)
}

fn output(detail: &str) -> Option<ServerEventKind> {
    let (source, line) = detail.strip_prefix("INFO output: ")?.split_once(": ")?;
    let (program, stream) = source.rsplit_once(' ')?;
    let stream = if stream == "stdout" { Stream::Stdout } else { Stream::Stderr };
    Some(ServerEventKind::Output {
        program: program.into(),
        is_of_server: program == "server",
        stream,
        line: line.into(),
    })
}

/// Reconstructs the structured content of a trace entry from its descriptions.
pub(super) fn content(event: &TraceEvent) -> Option<Content> {
    let TraceEvent { kind, words, detail, .. } = event;
    let excerpt = |bytes: &str, text: &str| {
        let whole = text.strip_suffix('…');
        Some(Excerpt {
            bytes: bytes.parse().ok()?,
            text: whole.unwrap_or(text).into(),
            is_cut: whole.is_some(),
            ..Excerpt::default()
        })
    };
    match kind {
        TraceKind::Connect => {
            let (id, _) = detail.strip_prefix("open ")?.split_once(" of a client")?;
            Some(Content::ClientConnection { connection: connection(id)? })
        }
        TraceKind::Bytes => {
            let (bytes, rest) = detail.split_once(" bytes on ")?;
            let (id, text) = rest.split_once(": ")?;
            Some(Content::Bytes { connection: connection(id)?, excerpt: excerpt(bytes, text)? })
        }
        TraceKind::Datagram => {
            let (bytes, rest) = detail.split_once(" bytes of UDP ")?;
            Some(Content::Datagram { excerpt: excerpt(bytes, rest.split_once(": ")?.1)? })
        }
        TraceKind::TransactionDecision => {
            Some(Content::Decision { commits: !detail.contains("commit: None") })
        }
        TraceKind::TransactionFinished if event.peer.is_none() => {
            Some(Content::Decision { commits: words.contains("commits its part") })
        }
        TraceKind::ViewChosen => {
            let is_server =
                |word: &&str| word.strip_prefix('n').is_some_and(|rest| rest.parse::<u32>().is_ok());
            let members = words.split([' ', '.', ',', ')']).filter(is_server);
            Some(Content::View { members: members.map(Into::into).collect() })
        }
        TraceKind::ShardExecuted | TraceKind::ShardFrozen | TraceKind::ShardInstalled => {
            let shard = words.split_once("shard s")?.1.split(' ').next()?;
            Some(Content::Shard { number: shard.parse().ok()? })
        }
        _ => None,
    }
}

/// Parses a connection id such as `connection 1.0.7`.
fn connection(words: &str) -> Option<[u64; 3]> {
    let numbers: Option<Vec<u64>> =
        words.strip_prefix("connection ")?.split('.').map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sentence_of_an_event_gives_its_fields_back() {
        let name = || "my data/log for n1".to_owned();
        let wait = |reason| {
            ServerEventKind::Wait(Wait {
                thread: 7,
                length_ns: 2_500_000,
                reason,
                stack: vec!["a".into(), "b".into()],
            })
        };
        let events = [
            wait(WaitReason::Sync { file: Some(name()), is_data_directory: false }),
            wait(WaitReason::Stall { is_by_fault: true, before: StallPlace::Call { name: "sendto".into() } }),
            ServerEventKind::Lost(Loss::Bytes {
                name: name(),
                first: 3,
                last: 6,
                text: "k1: 7".into(),
                zeros: None,
            }),
            ServerEventKind::Lost(Loss::File { name: name(), bytes: 9, text: String::new() }),
            ServerEventKind::Output {
                program: "server".into(),
                is_of_server: true,
                stream: Stream::Stderr,
                line: "a: b".into(),
            },
            ServerEventKind::Crash { loss: DiskLoss::Torn, has_files: true },
            ServerEventKind::Boot { incarnation: Some(2) },
        ];
        for event in events {
            assert_eq!(event_kind(event.kind().to_owned().leak(), event.detail()), event);
        }
    }

    #[test]
    fn descriptions_from_earlier_releases_are_parsed() {
        for (kind, old) in [
            ("crash", "the process ends"),
            ("crash", "the machine loses its power during a write"),
            ("lost", "the new log, and has the one before"),
            ("stall", "thread 7 stalls for 2.5 ms before a reading of the clock, in a < b"),
            ("stall", "thread 7 stalls for 2.5 ms before the waking of another thread"),
            ("stall", "thread 7 stalls for 2.5 ms before the output of \"ready\""),
            ("stall", "thread 7 stalls for 2.5 ms before a call of sendto"),
        ] {
            let event = event_kind(kind, old.into());
            assert!(
                event.is_crash() || matches!(event, ServerEventKind::Lost(_) | ServerEventKind::Wait(_)),
                "{old}"
            );
        }
    }
}
