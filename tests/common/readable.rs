//! The check that an explanation can be read by someone who has not seen Squall's source.

use squall_model::breach::breach_name;

/// Names that only Squall's code and its JSON files use, and phrases that say nothing.
const INTERNAL: [&str; 9] = [
    "The check ",
    "fails the check ",
    "broke a rule",
    "own-hosts",
    "faults-ended",
    "keys-checked",
    "last-write-acknowledged",
    "final-reads-done",
    "ExitStatus(",
];
/// The words after which a step quotes a program's own text, which may be anything.
const QUOTATIONS: [&str; 2] = [" logs: ", " logs ("];

/// Asserts that an explanation has no debug syntax, internal name, repeated sentence or effect before its fault.
#[track_caller]
pub(crate) fn assert_readable(name: &str, text: &str) {
    let flaws = flaws(text);
    assert!(flaws.is_empty(), "the explanation of {name} has {flaws:#?}:\n{text}");
}

/// Returns a description of each flaw of an explanation.
pub(crate) fn flaws(text: &str) -> Vec<String> {
    let steps: Vec<(u64, &str)> = text.lines().filter_map(step).collect();
    let mut flaws = flaws_of_words(text);
    flaws.extend(repetitions(text, &steps));
    flaws.extend(early_effects(&steps));
    flaws
}

/// Returns the debug syntax and the internal names in a text.
pub(crate) fn flaws_of_words(text: &str) -> Vec<String> {
    let invariants =
        "XEPCST".chars().flat_map(|letter| (1..=9).map(move |number| format!("{letter}{number}")));
    let names: Vec<&str> = invariants.filter_map(|id| breach_name(&id)).chain(INTERNAL).collect();
    let mut flaws = Vec::new();
    for line in text.lines() {
        let own = QUOTATIONS.iter().fold(line, |own, start| own.split(start).next().unwrap_or(own));
        flaws.extend(debug_syntax(own).map(|found| format!("debug syntax: {found}")));
        flaws.extend(
            names.iter().filter(|name| own.contains(**name)).map(|name| format!("an internal name: {name}")),
        );
    }
    flaws
}

/// Returns the first name of a type that a struct's or a tuple's fields follow, as in `Nack { promised` or `NodeId(3)`.
fn debug_syntax(line: &str) -> Option<&str> {
    let starts = line.match_indices(|letter: char| letter.is_ascii_uppercase()).map(|(at, _)| at);
    starts.filter(|at| !line[..*at].ends_with(char::is_alphanumeric)).find_map(|at| {
        let rest = line[at..].trim_start_matches(|letter: char| letter.is_ascii_alphanumeric());
        let name = &line[at..line.len() - rest.len()];
        let is_type = name.contains(|letter: char| letter.is_ascii_lowercase());
        let has_fields = rest.strip_prefix(" { ").is_some_and(|fields| fields.contains(": "))
            || rest.strip_prefix('(').is_some_and(|field| {
                field.starts_with(|first: char| first.is_ascii_digit() || first.is_ascii_uppercase())
            });
        (is_type && has_fields).then_some(name)
    })
}

/// Splits a line such as `  12 ms  n1 crashes` into its time and its text.
fn step(line: &str) -> Option<(u64, &str)> {
    let (time, text) = line.trim_start().split_once(" ms  ")?;
    Some((time.parse().ok()?, text))
}

/// Returns the sentences that another one contains, and the steps that occur twice. Only a message can arrive twice in
/// the same millisecond.
fn repetitions(text: &str, steps: &[(u64, &str)]) -> Vec<String> {
    let prose = text.lines().take_while(|line| step(line).is_none());
    let sentences: Vec<String> = prose
        .flat_map(|line| line.split(". "))
        .map(|sentence| sentence.trim().trim_end_matches('.').to_lowercase())
        .filter(|sentence| sentence.split(' ').count() > 3)
        .collect();
    let mut flaws = Vec::new();
    for (index, sentence) in sentences.iter().enumerate() {
        if sentences[index + 1..].iter().any(|later| later.contains(sentence.as_str())) {
            flaws.push(format!("a repeated sentence: {sentence}"));
        }
    }
    for (index, step) in steps.iter().enumerate() {
        if steps[..index].contains(step) && !step.1.contains(" receives ") {
            flaws.push(format!("a repeated step: {}", step.1));
        }
    }
    flaws
}

/// Returns the steps that are out of order, and those in which a server loses data before its crash or restarts before
/// the end of its outage.
fn early_effects(steps: &[(u64, &str)]) -> Vec<String> {
    let unordered = steps.windows(2).filter(|pair| pair[0].0 > pair[1].0);
    let mut flaws: Vec<_> = unordered.map(|pair| format!("a step out of order: {}", pair[1].1)).collect();
    for (index, (crash_ms, crash)) in steps.iter().enumerate() {
        let (Some((server, _)), true) = (crash.split_once(" crash"), crash.contains(" down for ")) else {
            continue;
        };
        let does = |text: &str, verb: &str| {
            text.split_once(' ').is_some_and(|(own, rest)| {
                (server == "all servers" || own == server) && rest.starts_with(verb)
            })
        };
        let is_early_loss = |(at_ms, text): &&(u64, &str)| at_ms + 1 >= *crash_ms && does(text, "loses ");
        let is_early_restart = |(at_ms, text): &&(u64, &str)| at_ms == crash_ms && does(text, "restarts");
        let has_crashed_before =
            steps[..index].iter().any(|(at_ms, text)| at_ms + 1 >= *crash_ms && text.contains(" crash"));
        let losses = steps[..index].iter().filter(is_early_loss);
        let early = losses.chain(steps[index..].iter().filter(is_early_restart));
        if !has_crashed_before {
            flaws.extend(early.map(|(_, text)| format!("an effect before its fault: {text}")));
        }
    }
    flaws
}

#[test]
fn each_kind_of_flaw_is_found() {
    for (text, flaw) in [
        ("  5 ms  n2 receives from n1: Paxos(Nack { promised: 2.n2 })", "debug syntax: Paxos"),
        ("  5 ms  n2 receives Ping { view: 1 }", "debug syntax: Ping"),
        ("The check settled failed.", "an internal name: The check "),
        ("An invariant was violated: forgotten-in-restart", "an internal name: forgotten-in-restart"),
        (
            "n1 took over a shard.\nn2 sent it: n1 took over a shard.",
            "a repeated sentence: n1 took over a shard",
        ),
        ("  5 ms  n2 begins to serve\n  5 ms  n2 begins to serve", "a repeated step: n2 begins to serve"),
        (
            "  5 ms  n2 crashes, and is down for 1 ms\n  5 ms  n2 restarts",
            "an effect before its fault: n2 restarts",
        ),
        (
            "  4 ms  n1 loses 7\n  5 ms  all servers crash, and are down for 9 ms",
            "an effect before its fault: n1 loses 7",
        ),
    ] {
        assert_eq!(flaws(text), [flaw]);
    }
    let sound = "n1 lost a write.\n  4 ms  n1 logs: Error { code: 5 }\n  5 ms  n1 crashes, and is down for 1 ms\n  6 ms  n1 restarts";
    assert_eq!(flaws(sound), [""; 0]);
}
