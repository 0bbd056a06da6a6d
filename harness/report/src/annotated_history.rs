//! Renders the report for a history from a Python or Go test, including the test's operation descriptions and
//! annotations.

use squall_checker::binding::Drawing;
use squall_checker::judge::OperationCounts;

use super::data::ReportTime;
use super::history_data::history_data;
use super::words;
use crate::html::render_page;
use crate::page_data::{Clock, Notes};

/// Renders the HTML report for an annotated history.
pub fn annotated_page(drawing: Drawing<'_>) -> String {
    let Drawing {
        recording, model, outcome, descriptions, details, mut annotations, has_nanoseconds, ..
    } = drawing;
    let counts: OperationCounts = recording.operations().map(|raw| raw.ending).collect();
    let mut data = history_data(&recording, &model, &outcome, counts);
    // The test has no file whose lines its author knows.
    data.lines.clear();
    let mut times: Vec<u64> =
        recording.stamps().flat_map(|(start, end)| [start, end.unwrap_or(start)]).collect();
    times.extend(annotations.iter().flat_map(|annotation| [annotation.start, annotation.end]));
    times.sort_unstable();
    times.dedup();
    let rank = |time: u64| times.partition_point(|earlier| *earlier < time) as u64;
    let time_us = |time: u64| if has_nanoseconds { time / 1_000 } else { rank(time) };
    let at = |time: u64| ReportTime { time_us: time_us(time), sequence: rank(time) };
    for (operation, (start, end)) in data.operations.iter_mut().zip(recording.stamps()) {
        (operation.invoke, operation.complete) = (at(start), end.map(at));
    }
    for annotation in &mut annotations {
        (annotation.start, annotation.end) = (time_us(annotation.start), time_us(annotation.end));
    }
    if has_nanoseconds {
        (data.clock, data.meta.simulated_us) = (Clock::Timed, times.last().map_or(0, |last| time_us(*last)));
    } else {
        (data.clock, data.meta.simulated_us) = (Clock::Ordered, 0);
    }
    let described = data.operations.iter().zip(descriptions);
    data.words = described
        .map(|(operation, text)| text.map_or_else(|| words::from_fields(operation), String::from))
        .collect();
    data.notes = Some(Notes { details, annotations: serde_json::to_value(annotations).expect("plain data") });
    render_page(&data)
}
