//! Renders a violation as text: a timeline of its operations, followed by an explanation that refers to them as A, B,
//! C.
//!
//! The output is at most [`WIDTH`] columns wide and shows only what the violation contains. Operations are listed in
//! invocation order. The timeline shows event order, not elapsed time. [`PrecedenceGraph`] presents the same operations
//! as a graph.

mod differences;
mod lanes;
mod letters;
mod precedence;

use crate::hash::HashMap;
use crate::history::{Completion, History, OpId, Operation, ProcessId};
use crate::phrases::{IMPOSSIBLE, TOGETHER, step};
use crate::spec::Spec;
use crate::verdict::{CheckKind, Edge, EdgeKind, Violation, ViolationKind};

use letters::Letters;
pub use precedence::PrecedenceGraph;

/// The maximum width of the rendered text, in columns.
pub const WIDTH: usize = 100;
/// The fewest columns that leave room for a timeline.
const WIDTH_MIN: usize = 48;
/// The maximum number of operations to draw.
const LANES_MAX: usize = 24;
/// The maximum number of explanation steps to print. Longer explanations are only useful to tools.
const STEPS_MAX: usize = 200;
/// The maximum length in characters of a message that spells out its operations. Longer messages use letter labels.
const MESSAGE_MAX: usize = 200;
/// The width in columns of the label before each explanation step.
const LABEL_WIDTH: usize = 15;

/// The data needed to draw one operation in a violation timeline.
#[derive(Clone, Debug)]
pub struct Lane {
    /// The id of the operation.
    pub id: OpId,
    /// The process that invoked the operation.
    pub process: ProcessId,
    /// The description of the operation, see [`Spec::describe`].
    pub words: String,
    /// The logical timestamp of the invocation.
    pub invoked: u64,
    /// The logical timestamp of the return, or `None` if the operation is indeterminate.
    pub returned: Option<u64>,
    /// True if the operation failed, and so did not take effect.
    pub failed: bool,
}

impl Lane {
    /// Builds the timeline lane for an operation.
    pub fn new<S: Spec>(spec: &S, id: OpId, operation: &Operation<S::Op, S::Ret>) -> Self {
        Self {
            id,
            process: operation.process,
            words: spec.describe(&operation.op, operation.ret()),
            invoked: operation.invoked,
            returned: operation.returned,
            failed: matches!(operation.completion, Completion::Fail),
        }
    }
}

impl Violation {
    /// Renders the violation as text: a summary, the operations, and a step-by-step explanation.
    ///
    /// # Panics
    /// Panics if the violation belongs to another history.
    pub fn render<S: Spec>(&self, spec: &S, history: &History<S::Op, S::Ret>) -> String {
        render(self, |id| Lane::new(spec, id, history.get(id)))
    }
}

/// Renders a violation as text; see [`Violation::render`]. Calls `lane` to get each operation's details.
pub fn render(violation: &Violation, lane: impl Fn(OpId) -> Lane) -> String {
    render_within(violation, &lane, WIDTH)
}

/// Like [`render`], but fits the timeline and the steps into `width` columns, if a timeline can be that narrow. The caller
/// wraps the title and the legend.
pub fn render_within(violation: &Violation, lane: &dyn Fn(OpId) -> Lane, width: usize) -> String {
    let width = width.clamp(WIDTH_MIN, WIDTH);
    let violation = &without_control_characters(violation);
    let escaped_lane = |id: &OpId| {
        let lane = lane(*id);
        Lane { words: escape(&lane.words), ..lane }
    };
    let lanes: Vec<Lane> = violation.operations.iter().take(LANES_MAX).map(escaped_lane).collect();
    let lanes = lanes.as_slice();
    let mut text = title(violation);
    let letters = Letters::new(lanes);
    let long = violation.message.chars().count() > MESSAGE_MAX;
    let message =
        if long { letters.replace_with_values(&violation.message) } else { violation.message.clone() };
    paragraph(&mut text, "", &sentence(&message), width);
    if !lanes.is_empty() {
        text.push('\n');
        lanes::draw(&mut text, lanes, width);
        if violation.operations.len() > lanes.len() {
            text += &format!("  … and {} more\n", violation.operations.len() - lanes.len());
        }
        differences::draw(&mut text, violation, lanes, width);
    }
    draw_argument(&mut text, violation, &letters, width);
    text
}

/// Escapes control characters, which may occur in keys and which a terminal would interpret.
fn without_control_characters(violation: &Violation) -> Violation {
    let mut violation = violation.without_wrong_operation();
    violation.message = escape(&violation.message);
    violation.steps.iter_mut().for_each(|step| *step = escape(step));
    violation.edges.iter_mut().for_each(|edge| edge.reason = escape(&edge.reason));
    violation
}

/// Escapes unprintable characters, leaving quotes and backslashes unchanged.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if matches!(c, '"' | '\'' | '\\') {
            escaped.push(c);
        } else {
            escaped.extend(c.escape_debug());
        }
    }
    escaped
}

/// Formats the title line, for example `x is not linearizable: LOST, what was acknowledged is gone`.
fn title(violation: &Violation) -> String {
    let place = violation.key.as_deref().filter(|key| !key.is_empty()).unwrap_or("the history");
    let broken = match CheckKind::named(violation.property()) {
        Some(CheckKind::ExactlyOnce) => "did not see every append exactly once".to_owned(),
        Some(CheckKind::Transactions) => "has transactions that are not isolated".into(),
        _ => format!("is not {}", violation.property()),
    };
    let kind = match ViolationKind::named(&violation.kind) {
        Some(ViolationKind::NotLinearizable) => "NO ORDER of its operations is possible",
        Some(ViolationKind::Stale) => "STALE, an older state was read after a newer one",
        Some(ViolationKind::Lost) => "LOST, an acknowledged write is missing",
        Some(ViolationKind::Duplicated) => "DUPLICATED, one operation took effect twice",
        Some(ViolationKind::Reordered) => "REORDERED, the order of effects contradicts real time",
        Some(ViolationKind::Phantom) => "PHANTOM, a read returned a value that did not exist",
        Some(ViolationKind::Forked) => "FORKED, two reads contradict each other",
        Some(ViolationKind::FalseMismatch) => "FALSE MISMATCH, a cas failed although it saw what it expected",
        Some(ViolationKind::LostUpdate) => "LOST UPDATE, one value was replaced twice",
        _ => &violation.kind_as_title(),
    };
    let words = format!(" {broken}: {kind}\n");
    let room = (WIDTH / 3).min(WIDTH.saturating_sub(words.chars().count()));
    let place: String = place.chars().flat_map(char::escape_debug).take(room).collect();
    place + &words
}

/// Adds a full stop to a sentence if it has none.
fn sentence(message: &str) -> String {
    if message.ends_with(['.', '!', '?']) { message.to_owned() } else { format!("{message}.") }
}

/// Writes the explanation steps, each labeled with its edge kind.
fn draw_argument(text: &mut String, violation: &Violation, letters: &Letters, width: usize) {
    if violation.steps.iter().any(|words| *words != violation.message) {
        text.push('\n');
    }
    let edges: HashMap<String, &Edge> = violation.edges.iter().rev().map(|edge| (step(edge), edge)).collect();
    for (number, words) in violation.steps.iter().enumerate().take(STEPS_MAX) {
        if *words == violation.message {
            continue;
        }
        let edge = edges.get(words).copied();
        let label = match edge {
            Some(edge) => label(edge.kind).to_owned(),
            None if words.starts_with(TOGETHER) => "contradiction".to_owned(),
            None if words.starts_with(IMPOSSIBLE) => "when".to_owned(),
            None if edges.is_empty() => format!("{:>2}.", number + 1),
            None => "given".to_owned(),
        };
        let words = words.strip_prefix(TOGETHER).unwrap_or(words);
        let ends = edge.map(|edge| [edge.from, edge.to]);
        let label_width = if edges.is_empty() { 6 } else { LABEL_WIDTH };
        paragraph(text, &format!("{label:<label_width$}"), &letters.replace(words, ends), width);
    }
    if violation.steps.len() > STEPS_MAX {
        *text += &format!("  … and {} more steps\n", violation.steps.len() - STEPS_MAX);
    }
}

fn label(kind: EdgeKind) -> &'static str {
    match kind {
        EdgeKind::RealTime => "real time",
        EdgeKind::ReadsFrom => "reads from",
        EdgeKind::MustPrecede => "order",
        EdgeKind::WriteWrite => "write, write",
        EdgeKind::WriteRead => "write, read",
        EdgeKind::ReadWrite => "read, write",
        EdgeKind::Process => "same process",
    }
}

/// Writes wrapped text after a label, with a hanging indent.
fn paragraph(text: &mut String, label: &str, words: &str, width: usize) {
    let indent = 2 + label.chars().count();
    let mut line = format!("  {label}");
    let mut used = indent;
    for word in words.split(' ') {
        let characters: Vec<char> = word.chars().collect();
        let mut rest = characters.as_slice();
        while !rest.is_empty() {
            let gap = usize::from(used > indent);
            if used + gap + rest.len() <= width {
                line.extend(std::iter::repeat_n(&' ', gap).chain(rest));
                (used, rest) = (used + gap + rest.len(), &[]);
            } else if used > indent {
                *text += line.trim_end();
                text.push('\n');
                (line, used) = (" ".repeat(indent), indent);
            } else {
                // The word is longer than a line.
                let (head, tail) = rest.split_at(width - indent);
                line.extend(head);
                (used, rest) = (width, tail);
            }
        }
    }
    *text += line.trim_end();
    text.push('\n');
}
