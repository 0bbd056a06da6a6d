//! Names the strongest weaker model that an invalid set, queue, counter or bank satisfies.

use super::RecordingVerdict;
use super::guesses::{Flag, add_reason};
use crate::format::Recording;
use crate::model::JudgeOptions;
use crate::transactions::ConsistencyLevel;
use crate::verdict::{Bounds, Verdict};

/// The length of the longest history that is checked against weaker models, since each takes as long as the first check.
const OPERATIONS_MAX: usize = 200_000;
/// The search step budget for each weaker model.
const STEPS_MAX: u64 = 1_000_000;

/// The models of each data type, strongest first, with their counterparts in Jepsen.
const FAMILIES: [&[(&str, &str)]; 4] = [
    &[
        ("queue priority-queue max-priority-queue", ""),
        ("unordered-queue", "Jepsen's linearizable checker with an unordered queue"),
        ("total-queue", "Jepsen's total-queue checker"),
    ],
    &[("set", ""), ("set-full", "Jepsen's set-full checker"), ("final-set", "Jepsen's set checker")],
    &[
        ("counter", ""),
        ("counter-bounds", "Jepsen's counter checker"),
        ("eventual-counter", "the pn-counter checker of Jepsen's Maelstrom"),
    ],
    &[("strict-bank", ""), ("bank", "Jepsen's bank checker")],
];

/// A weaker check than the one that failed.
struct Weaker {
    name: String,
    counterpart: &'static str,
    flag: Flag,
}

/// Returns the weaker checks for a model, strongest first.
fn weaker_checks(recording: &Recording<'_>, model: &str) -> Vec<Weaker> {
    let is_failed = |(names, _): &&(&str, &str)| names.split(' ').any(|name| name == model);
    let below = FAMILIES.iter().flat_map(|family| family.iter().skip_while(|it| !is_failed(it)).skip(1));
    let mut checks: Vec<Weaker> = below
        .map(|(name, counterpart)| Weaker {
            name: (*name).to_owned(),
            counterpart,
            flag: Flag::Model(name.parse().expect("the model exists")),
        })
        .collect();
    if ["bank", "strict-bank"].contains(&model) && recording.columns().switch("balances").is_none() {
        let negative = Weaker {
            name: format!("{model} with negative balances"),
            counterpart: "Jepsen's bank checker with :negative-balances? true",
            flag: Flag::Map(vec![("balances", "negative".to_owned())]),
        };
        checks.push(negative);
    }
    checks
}

/// Adds the strongest weaker model that holds to the reason of an invalid verdict.
pub(super) fn name_strongest(
    recording: &Recording<'_>,
    options: &JudgeOptions,
    level: ConsistencyLevel,
    bounds: &Bounds<'_>,
    judged: &mut RecordingVerdict<'_>,
) {
    let model = judged.model;
    let checks = weaker_checks(recording, model.name());
    // The weaker models rely on real time, which other levels ignore.
    if checks.is_empty() || level != JudgeOptions::default().level.into() {
        return;
    }
    if recording.len() > OPERATIONS_MAX {
        let flags: Vec<String> = checks.iter().map(|weaker| weaker.flag.text(recording)).collect();
        let sentence = format!(
            "weaker models are not checked beyond {OPERATIONS_MAX} operations; try {}",
            flags.join(" or ")
        );
        return add_reason(judged, &sentence);
    }
    let bounds = Bounds { steps_max: bounds.steps_max.min(STEPS_MAX), ..bounds.clone() };
    let holds = |weaker: &&Weaker| {
        let other = weaker.flag.check(recording, options, level, &bounds);
        other.is_some_and(|other| other.outcome.verdict == Verdict::Valid)
    };
    if let Some(Weaker { name, counterpart, flag }) = checks.iter().find(holds) {
        let flag = flag.text(recording);
        add_reason(judged, &format!("{name} holds ({flag}, like {counterpart}); {model} does not"));
    }
}
