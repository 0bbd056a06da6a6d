//! Highlights where long values differ or contain a duplicate element, eliding their common parts.

use super::Lane;
use super::letters::letter;
use crate::hash::HashMap;
use crate::verdict::{Violation, ViolationKind};

/// The columns of context shown before the first difference between two long values.
const COLUMNS_BEFORE: usize = 20;
/// The maximum number of markers under one value.
const MARKS_MAX: usize = 4;

/// Returns each lane's description. Any longer than `width` is cut down to the region where it first differs from
/// another.
pub(super) fn excerpts(lanes: &[Lane], width: usize) -> Vec<String> {
    lanes
        .iter()
        .map(|lane| {
            let words: Vec<char> = lane.words.chars().collect();
            if words.len() <= width {
                return lane.words.clone();
            }
            let others = lanes.iter().filter(|other| other.id != lane.id);
            let differs = others.map(|other| common_prefix(&lane.words, &other.words)).max().unwrap_or(0);
            // The beginning of the description, up to the value.
            let head = words.iter().position(|char| matches!(char, '[' | '"')).unwrap_or(0).min(width / 3);
            let room = width - head - 3;
            let text =
                |range: std::ops::Range<usize>| words[range].iter().collect::<String>().trim().to_owned();
            if differs <= head + 1 {
                // No other description is similar, so show both ends.
                let tail = words.len() - (room + head) / 2;
                return format!("{} … {}", text(0..(room + head) / 2), text(tail..words.len()));
            }
            let start = differs.saturating_sub(room / 2).clamp(head, words.len() - room);
            match (start <= head + 2, start + room >= words.len()) {
                (true, _) => format!("{} …", text(0..width - 2)),
                (_, true) => format!("{} … {}", text(0..head), text(words.len() - room..words.len())),
                _ => format!("{} … {} …", text(0..head), text(start..start + room - 2)),
            }
        })
        .collect()
}

/// Returns the length in characters of the common prefix of two strings.
fn common_prefix(one: &str, other: &str) -> usize {
    one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count()
}

/// Draws two diverging values, or one with a duplicate element, with markers under the relevant positions.
pub(super) fn draw(text: &mut String, violation: &Violation, lanes: &[Lane], width: usize) {
    match ViolationKind::named(&violation.kind) {
        Some(ViolationKind::Forked) => draw_fork(text, lanes, width),
        Some(ViolationKind::Duplicated) => draw_duplicates(text, lanes, width),
        _ => {}
    }
}

/// Returns the list or string at the end of a description.
fn returned_value(words: &str) -> Option<&str> {
    let at = words.find(" -> ")? + " -> ".len();
    words[at..].starts_with(['[', '"']).then(|| &words[at..])
}

fn draw_fork(text: &mut String, lanes: &[Lane], width: usize) {
    let values: Vec<(usize, &str)> = lanes
        .iter()
        .enumerate()
        .filter_map(|(at, lane)| returned_value(&lane.words).map(|value| (at, value)))
        .collect();
    let [(one, first), (other, second)] = values[..] else { return };
    let shared = common_prefix(first, second);
    text.push('\n');
    for (at, value) in [(one, first), (other, second)] {
        *text += &format!("  {:<3}{}\n", letter(at), cut(value, shared, width).0);
    }
    *text += &format!("  {}^ here they diverge\n", " ".repeat(3 + cut(first, shared, width).1));
}

/// Returns an excerpt of `value` around character index `number`, and that character's column in the excerpt.
fn cut(value: &str, number: usize, width: usize) -> (String, usize) {
    let from = number.saturating_sub(COLUMNS_BEFORE);
    let dots = if from > 0 { "… " } else { "" };
    let shown: String = value.chars().skip(from).take(width - 12).collect();
    (format!("{dots}{shown}"), dots.chars().count() + number - from)
}

fn draw_duplicates(text: &mut String, lanes: &[Lane], width: usize) {
    for (at, lane) in lanes.iter().enumerate() {
        let Some(value) = returned_value(&lane.words) else { continue };
        let marks = if value.starts_with('[') { repeated_items(value) } else { repeated_text(value, lanes) };
        let (Some((first, _)), Some((last, length))) = (marks.first(), marks.last()) else { continue };
        if last + length - first > width - 12 - COLUMNS_BEFORE {
            continue;
        }
        let (shown, column) = cut(value, *first, width);
        let mut line = String::new();
        for (start, length) in &marks {
            line += &" ".repeat(5 + column + start - first - line.chars().count());
            line += &"^".repeat(*length);
        }
        *text += &format!("\n  {:<3}{shown}\n{line}\n", letter(at));
    }
}

/// Returns the column and the length of each repeated item of a list.
fn repeated_items(list: &str) -> Vec<(usize, usize)> {
    let (mut items, mut column) = (Vec::new(), 1);
    for item in list[1..].trim_end_matches(']').split(", ") {
        items.push((column, item));
        column += item.chars().count() + 2;
    }
    let mut copies: HashMap<&str, usize> = HashMap::default();
    items.iter().for_each(|(_, item)| *copies.entry(item).or_default() += 1);
    let repeated = items.iter().filter(|(_, item)| copies[item] > 1);
    repeated.map(|(start, item)| (*start, item.chars().count())).take(MARKS_MAX).collect()
}

/// Returns the column and length of each occurrence of a duplicated appended string.
fn repeated_text(text: &str, lanes: &[Lane]) -> Vec<(usize, usize)> {
    let writes = lanes.iter().filter(|lane| !lane.words.contains(" -> "));
    let tokens =
        writes.filter_map(|lane| lane.words.strip_suffix('"')?.split_once(" \"").map(|(_, token)| token));
    for token in tokens.filter(|token| !token.is_empty()) {
        let places: Vec<(usize, usize)> = text
            .match_indices(token)
            .map(|(at, _)| (text[..at].chars().count(), token.chars().count()))
            .take(MARKS_MAX)
            .collect();
        if places.len() > 1 {
            return places;
        }
    }
    Vec::new()
}
