//! Converts the faults in a recorded history into spans on the time axis.
//!
//! A fault lasts until its matching end event; for example, `restart` ends `kill`. Any other event is shown as an
//! instant. A history cannot show that a fault caused a violation, so no fault is singled out.

use squall_checker::SharedSort;
use squall_checker::format::FaultEvent;

use super::data::FaultSpan;

/// The maximum number of fault events shown in a report.
const EVENTS_MAX: usize = 2_000;
/// The maximum length of a value in a fault description, in characters.
const VALUE_CHARS_MAX: usize = 100;

/// Each fault family, with the keywords that identify it in a fault name.
const FAMILIES: [(&str, &[&str]); 5] = [
    ("partition", &["partition", "oneway", "isolate", "split", "link"]),
    ("link", &["loss", "delay", "packet", "duplicat"]),
    ("process", &["kill", "crash", "pause"]),
    ("clock", &["clock", "bump", "strobe"]),
    ("disk", &["disk", "file", "bitflip", "truncate"]),
];

/// Returns true if an event called `name` ends `fault`.
fn ends(name: &str, fault: &FaultSpan) -> bool {
    match name {
        "heal" => ["partition", "link"].contains(&fault.family.as_str()),
        "restart" | "start" => ["kill", "crash"].contains(&fault.kind.as_str()),
        "resume" => fault.kind == "pause",
        _ => name.strip_prefix("stop").is_some_and(|rest| fault.kind.strip_prefix("start") == Some(rest)),
    }
}

/// Applies an event of a history that Squall wrote, whose name is the phase and whose value is the fault. Returns false
/// for any other event.
fn apply_own_event(spans: &mut Vec<FaultSpan>, phase: &str, fault: FaultSpan) -> bool {
    match phase {
        _ if fault.description.is_empty() => return false,
        "begin" => spans.push(fault),
        // The value is the fault and the reason.
        "withheld" => {
            let withheld = Some("not injected".into());
            spans.push(FaultSpan { end_us: Some(fault.start_us), withheld, ..fault });
        }
        "end" => {
            let is_ended =
                |open: &&mut FaultSpan| open.end_us.is_none() && open.description == fault.description;
            let Some(open) = spans.iter_mut().find(is_ended) else { return false };
            open.end_us = Some(fault.start_us.max(open.start_us));
        }
        _ => return false,
    }
    true
}

/// Returns the fault with this name and description, as it is when it begins.
fn begun(id: u32, kind: &str, description: &str, start_us: u64, targets: &[String]) -> FaultSpan {
    let family = FAMILIES.iter().find(|(_, words)| words.iter().any(|word| kind.contains(word)));
    FaultSpan {
        id,
        family: family.map_or("other", |(family, _)| family).into(),
        kind: kind.into(),
        description: description.into(),
        start_us,
        end_us: None,
        targets: targets.to_vec(),
        effective: 0,
        withheld: None,
    }
}

/// Converts recorded fault events into spans. `time_us` maps an event to its position on the time axis.
pub(super) fn spans(
    events: &[FaultEvent],
    nodes: &[String],
    time_us: &dyn Fn(&FaultEvent) -> u64,
) -> Vec<FaultSpan> {
    let (mut own, mut spans) = (Vec::new(), Vec::<FaultSpan>::new());
    let mut last_end = None;
    for (id, event) in (1..).zip(events).take(EVENTS_MAX) {
        let (name, at_us) = (event.name.as_str(), time_us(event));
        let value: String =
            event.value.chars().filter(|letter| *letter != '"').take(VALUE_CHARS_MAX).collect();
        let words: Vec<&str> =
            value.split(|letter: char| !letter.is_alphanumeric() && !"-._".contains(letter)).collect();
        let targets: Vec<String> =
            nodes.iter().filter(|node| words.contains(&node.as_str())).cloned().collect();
        if apply_own_event(&mut own, name, begun(id, words[0], &value, at_us, &targets)) {
            continue;
        }
        let meets = |fault: &FaultSpan| {
            targets.is_empty()
                || fault.targets.is_empty()
                || fault.targets.iter().any(|one| targets.contains(one))
        };
        for open in
            spans.iter_mut().filter(|fault| fault.end_us.is_none() && ends(name, fault) && meets(fault))
        {
            open.end_us = Some(at_us.max(open.start_us));
            last_end = Some(name);
        }
        // Jepsen records each event twice: when it is requested, and with its result.
        last_end = last_end.filter(|last| *last == name);
        if last_end.is_some() {
            continue;
        }
        let request = spans.pop_if(|last| {
            last.end_us.is_none() && last.id + 1 == id && last.description == name && !value.is_empty()
        });
        let object = if let [node] = targets.as_slice() { node } else { &value };
        let start_us = request.map_or(at_us, |request| request.start_us);
        spans.push(begun(id, name, format!("{name} {object}").trim_end(), start_us, &targets));
    }
    for span in spans.iter_mut().filter(|span| span.end_us.is_none()) {
        let lasts =
            span.kind.starts_with("start-") || ["kill", "crash", "pause"].contains(&span.kind.as_str());
        span.end_us = (!lasts).then_some(span.start_us);
    }
    spans.append(&mut own);
    spans.sort_shared_by_key(|span| span.id);
    if let Some(last) = spans.last_mut()
        && events.len() > EVENTS_MAX
    {
        last.description += &format!(" ({} later fault events are not shown)", events.len() - EVENTS_MAX);
    }
    spans
}
