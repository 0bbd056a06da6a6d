//! Draws operation intervals as a timeline, one operation per line, positioned by event order.

use super::letters::letter;
use super::{Lane, WIDTH, differences};

/// The minimum and maximum width of the timeline, in columns. The minimum shrinks with a text narrower than [`WIDTH`].
const BARS: [usize; 2] = [36, 60];
/// The fewest columns for a description.
const WORDS_MIN: usize = 12;

/// Draws one line per operation: its letter, process, description and interval.
pub(super) fn draw(text: &mut String, lanes: &[Lane], columns: usize) {
    let widest = |column: &dyn Fn(usize) -> usize| (0..lanes.len()).map(column).max().unwrap_or(0);
    let letters = widest(&|at| letter(at).len());
    let processes = widest(&|at| lanes[at].process.to_string().len());
    // "  A  process 1  words  bars"
    let around = 2 + letters + 2 + "process ".len() + processes + 2 + 2;
    let bars_min = BARS[0] * columns / WIDTH;
    let words = differences::excerpts(lanes, columns.saturating_sub(around + bars_min).max(WORDS_MIN));
    let width = widest(&|at| words[at].chars().count());
    let bars = columns.saturating_sub(around + width).clamp(bars_min, BARS[1]);
    let mut stamps: Vec<u64> =
        lanes.iter().flat_map(|lane| [Some(lane.invoked), lane.returned]).flatten().collect();
    stamps.sort_unstable();
    stamps.dedup();
    let column = |stamp: u64| {
        let rank = stamps.partition_point(|known| *known < stamp);
        rank * (bars - 2) / (stamps.len() - 1).max(1)
    };
    for (number, (lane, words)) in lanes.iter().zip(&words).enumerate() {
        let bar = bar(lane, column(lane.invoked), lane.returned.map(column), bars);
        let line = format!(
            "  {:<letters$}  process {:<processes$}  {words}{}  {bar}",
            letter(number),
            lane.process.to_string(),
            " ".repeat(width - words.chars().count()),
        );
        *text += line.trim_end();
        text.push('\n');
    }
    if lanes.iter().any(|lane| lane.returned.is_none()) {
        *text += "  ?  its outcome is unknown: it may take effect at any later time, or never\n";
    }
    if lanes.iter().any(|lane| lane.failed) {
        *text += "  x  it failed: it must not take effect\n";
    }
}

/// Draws an interval: `├───┤`, `├────?` if the operation never returned, `├──x` if it failed.
fn bar(lane: &Lane, start: usize, end: Option<usize>, columns: usize) -> String {
    let last = end.unwrap_or(columns - 1);
    let close = match (end, lane.failed) {
        (None, _) => '?',
        (_, true) => 'x',
        _ => '┤',
    };
    let mut bar = " ".repeat(start);
    if last > start {
        bar.push('├');
        bar.extend(std::iter::repeat_n('─', last - start - 1));
        bar.push(close);
    } else {
        bar.push(if close == '┤' { '┼' } else { close });
    }
    bar
}
