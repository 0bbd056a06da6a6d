//! Keeps a guess from deciding the verdict, if the file itself suggests another model or meaning of a value.
//!
//! Most of these ambiguities matter only for an invalid history, so they cost a valid one nothing. Each needs evidence in the
//! file: that a weaker model passes is no reason to reject it.

use super::{RecordingVerdict, check_one_interpretation};
use crate::format::read_values::{AmbiguousResult, likely_meanings, written_values};
use crate::format::{
    Ending, Format, FormatError, InvalidOperation, MapPairs, RawOperation, Recording, Signature, pair,
};
use crate::hash::{HashSet, IndexMap};
use crate::history::{OpId, op_id};
use crate::model::{JudgeOptions, Model, UsedFunctions};
use crate::models::bank::recorded::{BANK, STRICT_BANK, is_refused_overdraft, read_balances};
use crate::models::counter::recorded::shown_starts;
use crate::models::eventual::{CAUSAL_REVERSE, TOTAL_QUEUE};
use crate::models::monotonic;
use crate::models::mutex::recorded::{FENCED_MUTEX, MUTEX};
use crate::models::queue::recorded::QUEUE;
use crate::models::set::recorded::SET;
use crate::phrases::brief;
use crate::registry::jepsen_translations;
use crate::transactions::ConsistencyLevel;
use crate::value::Value;
use crate::verdict::{Bounds, Verdict};

/// A flag that replaces a guess.
#[derive(Clone)]
pub(super) enum Flag {
    Map(MapPairs),
    Model(Model),
    Initial(Value),
}

/// Another interpretation of an invalid history.
struct Alternative {
    /// The operation that suggests it.
    evidence: OpId,
    question: String,
    flag: Flag,
    /// The flag that confirms the guess.
    guess: Flag,
}

impl Flag {
    /// Checks a recording with this flag added. Returns `None` if it cannot be read that way.
    pub(super) fn check<'a>(
        &self,
        recording: &Recording<'a>,
        options: &JudgeOptions,
        level: ConsistencyLevel,
        bounds: &Bounds<'_>,
    ) -> Option<RecordingVerdict<'a>> {
        let (mut options, mut reread) = (options.clone(), None);
        match self {
            Self::Map(pairs) => reread = Some(recording.read_again(&recording.columns().with(pairs)?).ok()?),
            Self::Model(model) => options.model = Some(*model),
            Self::Initial(value) => options.initial = Some(value.clone().into()),
        }
        let bounds = Bounds { certificates: false, progress: None, ..bounds.clone() };
        check_one_interpretation(reread.as_ref().unwrap_or(recording), &options, level, &bounds).ok()
    }

    /// Formats the flag. A `--map` includes the entries that the recording was read with.
    pub(super) fn text(&self, recording: &Recording<'_>) -> String {
        match self {
            Self::Map(pairs) => recording.columns().with(pairs).unwrap_or_default().flag(),
            Self::Model(model) => format!("--model {model}"),
            Self::Initial(value @ (Value::Nil | Value::Int(_) | Value::Literal(_))) => {
                format!("--initial={value}")
            }
            Self::Initial(value) => {
                let json = serde_json::to_string(value).expect("a value is JSON");
                format!("--initial='{}'", json.replace('\'', r"'\''"))
            }
        }
    }
}

/// Checks an invalid history under each alternative that it suggests.
///
/// # Errors
/// Returns an error that lists the flag of both interpretations, if the history is not invalid under the other one.
pub(super) fn review<'a>(
    recording: &Recording<'a>,
    options: &JudgeOptions,
    level: ConsistencyLevel,
    bounds: &Bounds<'_>,
    judged: &mut RecordingVerdict<'a>,
) -> Result<(), FormatError> {
    let mut alternatives = initial_values(recording, options, judged);
    alternatives.extend(other_model(recording, judged));
    alternatives.extend(local_handles(recording, judged));
    alternatives.extend(bank_rules(recording, judged));
    alternatives.extend(unwritten_string(recording, options, judged));
    for Alternative { evidence, question, flag, guess } in alternatives {
        // If time runs out now, the history is not known to be invalid.
        bounds.progress.inspect(|progress| progress.retract_violation());
        let Some(mut other) = flag.check(recording, options, level, bounds) else { continue };
        let (verdict, text) = (other.outcome.verdict, flag.text(recording));
        if verdict != Verdict::Invalid {
            let message = format!(
                "{question}, and the verdict depends on it; with {text} the history is {verdict}; with {} the history \
                 is invalid",
                guess.text(recording)
            );
            return Err(recording.invalid(evidence, &InvalidOperation::completion(message)));
        }
        // Show the violation that does not rest on the guess. A certificate must fit the file as it was read, and
        // compact TSV states the type of each value.
        if matches!(flag, Flag::Map(_)) && !bounds.certificates && recording.format() != Format::COMPACT_TSV {
            add_reason(
                &mut other,
                &format!("{question}; the history is also invalid with {text}, as follows"),
            );
            *judged = other;
        }
    }
    unexplained_list(recording, judged).map_or(Ok(()), Err)
}

/// Checks a history again with absent registers, if it has passed with an initial value that was only inferred.
///
/// # Errors
/// Returns an error that lists the flag for both values, if the history is then invalid.
pub(super) fn confirm_initial(
    recording: &Recording<'_>,
    options: &JudgeOptions,
    level: ConsistencyLevel,
    bounds: &Bounds<'_>,
    judged: &RecordingVerdict<'_>,
) -> Result<(), FormatError> {
    let verdict = judged.outcome.verdict;
    let Some(initial) = judged.initial.as_ref().filter(|it| it.is_assumed && verdict <= Verdict::Vacuous)
    else {
        return Ok(());
    };
    let (guess, absent) = (Flag::Initial(initial.value.clone()), Flag::Initial(Value::Nil));
    let other = absent.check(recording, options, level, bounds).map(|other| other.outcome);
    let Some(other) = other.filter(|other| other.verdict != verdict) else { return Ok(()) };
    let witnesses = other.violations.iter().flat_map(|violation| &violation.operations);
    let evidence =
        witnesses.copied().find(|id| recording.operation(*id).output.as_ref() == Some(&initial.value));
    let message = format!(
        "nothing has written {}, so the registers may have held it at first, and the verdict depends on it; with {} the \
         history is {verdict}; with {} the history is {}",
        brief(&initial.value.to_string()),
        guess.text(recording),
        absent.text(recording),
        other.verdict
    );
    Err(recording.invalid(evidence.unwrap_or(OpId(0)), &InvalidOperation::completion(message)))
}

/// Appends a sentence to the reason of a verdict.
pub(super) fn add_reason(judged: &mut RecordingVerdict<'_>, sentence: &str) {
    let before = judged.outcome.reason.take().map_or(String::new(), |reason| reason + "; ");
    judged.outcome.reason = Some(before + sentence);
}

/// Returns the first operation that satisfies `matches`.
fn find(recording: &Recording<'_>, matches: impl Fn(&RawOperation) -> bool) -> Option<OpId> {
    recording.operations().position(|raw| matches(&raw)).map(op_id)
}

/// Suggests the start that a counter's first total implies, or -1 for registers that otherwise hold no negative number.
fn initial_values(
    recording: &Recording<'_>,
    options: &JudgeOptions,
    judged: &RecordingVerdict<'_>,
) -> Vec<Alternative> {
    if options.initial.is_some() || recording.initial().is_some() {
        return Vec::new();
    }
    let alternative = |object: &str, start: i64, guess: Value| Alternative {
        evidence: OpId(0),
        question: format!("the {object} may have started at {start}"),
        flag: Flag::Initial(Value::Int(start)),
        guess: Flag::Initial(guess),
    };
    if judged.model == Model::RW_REGISTER && monotonic::has_shape(recording) {
        let is_open = !monotonic::shows_usual_start(recording);
        return is_open
            .then(|| alternative("counters", 0, Value::Int(monotonic::START)))
            .into_iter()
            .collect();
    }
    if judged.model == Model::COUNTER {
        let starts = shown_starts(recording).into_iter();
        return starts.map(|start| alternative("counter", start, Value::Int(0))).collect();
    }
    let writes_negative = |raw: &RawOperation| {
        let written = raw.input.as_ref().map(|input| pair(input).map_or(input, |(_, new)| new));
        Signature::from_name(&raw.function) != Signature::Query && matches!(written, Some(Value::Int(..0)))
    };
    let is_marker = judged.initial.as_ref().is_some_and(|it| !it.is_assumed && it.value == Value::Int(-1))
        && find(recording, writes_negative).is_none();
    is_marker.then(|| alternative("register", -1, Value::Nil)).into_iter().collect()
}

/// Suggests the weaker model of a Jepsen test that records histories of this very shape.
fn other_model(recording: &Recording<'_>, judged: &RecordingVerdict<'_>) -> Option<Alternative> {
    let is_of_jepsen = [Format::JEPSEN_EDN, Format::JEPSEN_LOG].contains(&recording.format());
    let (function, question, other) = match judged.model {
        _ if !judged.model_guessed => return None,
        model if model == Model::new(&QUEUE) && is_of_jepsen => (
            "drain",
            "a Jepsen test that drains its queue may allow redelivery in any order",
            Model::new(&TOTAL_QUEUE),
        ),
        model if model == Model::new(&SET) => (
            "write",
            "single values are written and lists are read, so this may be Jepsen's causal-reverse test",
            Model::new(&CAUSAL_REVERSE),
        ),
        _ => return None,
    };
    Some(Alternative {
        evidence: *UsedFunctions::new(recording).functions.get(function)?,
        question: question.to_owned(),
        flag: Flag::Model(other),
        guess: Flag::Model(judged.model),
    })
}

/// Returns an error if writes were taken for additions to a set, but a read does not list distinct written values.
fn unexplained_list(recording: &Recording<'_>, judged: &RecordingVerdict<'_>) -> Option<FormatError> {
    let is_guessed_set = judged.model_guessed && judged.model == Model::new(&SET);
    if !is_guessed_set || !UsedFunctions::new(recording).functions.contains_key("write") {
        return None;
    }
    let writes = recording.operations().filter(|raw| &*raw.function == "write");
    let written: HashSet<Value> = writes.filter_map(|raw| raw.input.clone()).collect();
    let read = find(recording, |raw| {
        let elements = raw.output.as_ref().and_then(Value::as_list).unwrap_or_default();
        let distinct: HashSet<&Value> = elements.iter().filter(|it| written.contains(*it)).collect();
        raw.ending == Ending::Ok && distinct.len() < elements.len()
    })?;
    let message = "single values are written and lists are read, which fits neither a register nor a set; with \
                   --model set the history is invalid; for another data type, write a model for --model-command";
    let message = message.to_owned() + jepsen_translations(recording);
    Some(recording.invalid(read, &InvalidOperation::completion(message)))
}

/// Suggests that the numbers which acquisitions return are no fencing tokens, if several processes each count from 1.
fn local_handles(recording: &Recording<'_>, judged: &RecordingVerdict<'_>) -> Option<Alternative> {
    if !judged.model_guessed || judged.model != Model::new(&MUTEX) {
        return None;
    }
    let is_acquisition = |raw: &RawOperation| &*raw.function == "acquire" && raw.ending == Ending::Ok;
    let mut first_results = IndexMap::default();
    for raw in recording.operations().filter(|raw| is_acquisition(raw)) {
        first_results.entry(raw.process).or_insert_with(|| raw.output.clone());
    }
    if first_results.len() < 2 || first_results.values().any(|result| *result != Some(Value::Int(1))) {
        return None;
    }
    Some(Alternative {
        evidence: find(recording, is_acquisition)?,
        question: "the first acquisition of each process returns 1, so the results may not be fencing tokens"
            .to_owned(),
        flag: Flag::Map(vec![("ignore", "result-of-acquire".to_owned())]),
        guess: Flag::Model(Model::new(&FENCED_MUTEX)),
    })
}

/// Suggests that a bank allows overdrafts if it never refuses one, and that reads omit empty accounts if none shows one.
fn bank_rules(recording: &Recording<'_>, judged: &RecordingVerdict<'_>) -> Option<Alternative> {
    if ![Model::new(&BANK), Model::new(&STRICT_BANK)].contains(&judged.model) {
        return None;
    }
    let given = recording.columns();
    let shows = |matches: fn(i64) -> bool| {
        find(recording, |raw| read_balances(raw).is_some_and(|read| read.iter().any(|it| matches(it.1))))
    };
    let mut found = Vec::new();
    // `--model bank` asks for the rule that no balance is negative.
    if judged.model_guessed
        && given.switch("balances").is_none()
        && let Some(read) = shows(|balance| balance < 0 && balance != i64::MIN)
        && find(recording, is_refused_overdraft).is_none()
    {
        let question = "no transfer is refused for lack of money, so the bank may allow negative balances";
        found.push((read, question, "balances", ["negative", "non-negative"]));
    }
    let accounts = |raw: &RawOperation| -> Option<Vec<Value>> {
        Some(read_balances(raw)?.iter().map(|(account, _)| account.clone()).collect())
    };
    let first = recording.operations().find_map(|raw| accounts(&raw));
    if given.switch("accounts").is_none()
        && let Some(read) = find(recording, |raw| accounts(raw).is_some_and(|it| Some(it) != first))
        && shows(|balance| balance == 0).is_none()
    {
        let question = "no read shows a balance of zero, so reads may omit empty accounts";
        found.push((read, question, "accounts", ["nonzero", "all"]));
    }
    let flag = |choice: usize| {
        Flag::Map(found.iter().map(|(.., word, ways)| (*word, ways[choice].to_owned())).collect())
    };
    Some(Alternative {
        evidence: found.first()?.0,
        question: found.iter().map(|(_, question, ..)| *question).collect::<Vec<_>>().join("; "),
        flag: flag(0),
        guess: flag(1),
    })
}

/// Suggests meanings for the numerals and known words that reads return and nothing writes, if a violation has one.
fn unwritten_string(
    recording: &Recording<'_>,
    options: &JudgeOptions,
    judged: &RecordingVerdict<'_>,
) -> Option<Alternative> {
    if recording.columns().strings_are_cells().is_some() {
        return None;
    }
    let witnesses = judged.outcome.violations.iter().flat_map(|violation| &violation.operations);
    let ambiguous: Vec<(OpId, AmbiguousResult)> =
        witnesses.filter_map(|id| Some((*id, AmbiguousResult::of(&recording.operation(*id))?))).collect();
    if ambiguous.is_empty() {
        return None;
    }
    let mut known = written_values(recording);
    known.extend(options.initial.as_ref().map(|initial| initial.common.clone()));
    let (evidence, result) = ambiguous.into_iter().find(|(_, result)| !known.contains(&result.value))?;
    Some(Alternative {
        evidence,
        question: format!(
            "nothing writes {}, so it may {}",
            brief(&result.value.to_string()),
            result.meaning
        ),
        flag: Flag::Map(likely_meanings(recording, &known)),
        guess: Flag::Map(vec![("strings", "text".to_owned())]),
    })
}
