//! Tracks which arguments and results a record contains or omits, and detects results that are mere acknowledgements.

use super::names::Part;
use super::outcome::{Outcome, Signals};
use super::profile::{Fact, Tally};
use super::record::Scope;
use super::view::View;
use super::words::StatusWord;
use crate::format::assembly::events::is_acknowledgement;
use crate::format::functions::Signature;
use crate::format::keys::pair;
use crate::format::raw::Ending;
use crate::format::syntax::datum::{Datum, is_zero};
use crate::value::Value;

/// Computes statistics for a record that starts an operation, such as whether its argument or key is missing.
#[inline]
pub(crate) fn beginning_tally(view: &View<'_, '_>, signature: Signature, argument: Option<&Value>) -> Tally {
    let mut tally = Tally { records: 1, beginnings: 1, ..Tally::default() };
    if signature == Signature::Cas && view.has(Part::Expected) != view.has(Part::New) {
        let is_blank = view.peek(Part::Value).is_none_or(Datum::is_zero);
        tally.facts.note(Fact::LacksSwap, view.has(Part::New) || is_blank);
    }
    let is_pair = matches!(argument, None | Some(Value::List(_)));
    tally.facts.note(Fact::LacksSwap, signature == Signature::Cas && !is_pair);
    let is_blank = argument.is_some_and(is_zero);
    let takes_value = matches!(signature, Signature::Store | Signature::Update | Signature::Other);
    tally.facts.note(Fact::TakesValue, takes_value);
    tally.facts.note(Fact::HasArgument, takes_value && !is_blank);
    tally.facts.note(Fact::LacksArgument, (takes_value || signature == Signature::Cas) && is_blank);
    let may_have_key = match (signature, argument.and_then(Value::as_list)) {
        (Signature::Cas, Some([_, inner])) => pair(inner).is_some(),
        (Signature::Cas, Some([_, _, _])) | (Signature::Other, Some([_, ..])) | (_, Some([_, _])) => true,
        _ => matches!(view.peek(Part::Value), Some(Datum::Pair(..))),
    };
    tally.facts.note(Fact::LacksKey, !may_have_key);
    tally
}

/// Updates `tally` with a completion's properties, such as whether its result or status is missing.
#[inline]
pub(crate) fn note_completion(
    tally: &mut Tally,
    signature: Signature,
    result: Option<&Value>,
    signals: &Signals,
    outcome: Outcome,
) {
    // The success flag may turn out to be an unused field.
    let may_be_ok =
        outcome.ending == Ending::Ok || (signals.stated.is_none() && signals.success == Some(false));
    let has_result = may_be_ok && matches!(signature, Signature::Query | Signature::Other);
    let is_blank = result.is_some_and(|result| is_zero(result) || is_unanswered(result));
    tally.facts.note(Fact::HasResult, has_result && !is_blank);
    tally.facts.note(Fact::LacksResult, has_result && is_blank);
    tally.facts.note(Fact::Stores, may_be_ok && signature == Signature::Store);
    tally.facts.note(Fact::LacksStatus, signals.stated.is_none());
    tally.facts.note(Fact::IsNoMismatch, !outcome.mismatch);
}

/// Returns true if `value` could be an echo of the request: either `[key nil]`, or a transaction whose reads are all
/// nil.
pub(crate) fn is_unanswered(value: &Value) -> bool {
    let is_request = |step: &Value| match step.as_list() {
        Some([Value::Text(function), _, value]) => !matches!(&**function, "r" | ":r") || *value == Value::Nil,
        _ => false,
    };
    matches!(value, Value::List(items) if matches!(**items, [_, Value::Nil]) || items.iter().all(is_request))
}

/// Marks the result field as used and returns true if it only reports the outcome or echoes the argument. Intended for
/// operations that return no value.
pub(crate) fn take_acknowledgement(
    view: &View<'_, '_>,
    argument: Option<&Value>,
    signals: &mut Signals,
) -> bool {
    let is_nested = view.field(Part::Output).is_some_and(|field| field.scope == Scope::Output);
    let understood = view.take_if(Part::Output, |result| {
        let value = result.to_value()?;
        let swap = argument.and_then(pair);
        match (&value, result.word().and_then(StatusWord::parse)) {
            _ if Some(&value) == argument => {}
            (_, Some(word)) if signals.stated.is_none() => signals.add_status(word),
            (Value::Literal(_), _) if signals.success.is_none() && (swap.is_some() || !is_nested) => {
                signals.success = Some(result.flag()?);
            }
            _ if is_acknowledgement(&value)
                || (is_nested && is_zero(&value))
                || result.word() == Some("") => {}
            _ if signals.success == Some(true)
                && swap.is_some_and(|(old, new)| value == *old || value == *new) => {}
            _ => return None,
        }
        Some(())
    });
    understood.is_some()
}
