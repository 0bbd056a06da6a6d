//! Compares the fast path for table rows with the general mapping, which an unknown column forces.

use squall_checker::format::{Limits, read};

use crate::common::{Random, cases};

/// The names that each column may have, its usual cells and its rare cells. `N` is a random number.
const COLUMNS: [(&str, &str, &str); 7] = [
    ("op", "enqueue|dequeue", "read|write|add|remove|cas|delete|send"),
    ("value", "N|N|", "0|1|07|-3|2.0|x|4611686018427387904"),
    ("result|returned", "|||N", "1|OK|true|false|timeout|3.0"),
    ("client|note", "0|1", "a|nemesis|"),
    ("key|comment", "x|y", "7|"),
    ("error|status|node", "", "ok|timeout|empty"),
    ("new|found|ok|version|host", "", "1|0"),
];

fn choose<'c>(random: &mut Random, choices: &'c str) -> &'c str {
    choices.split('|').nth(random.pick(choices.split('|').count())).unwrap()
}

fn described(text: &str) -> Result<Vec<String>, String> {
    let recording = read("history.csv", text.as_bytes(), None, Limits::default())
        .map_err(|error| error.message.replace("host_", "other"))?;
    let notes = format!("{:?}", (recording.outcomes(), recording.assumptions(), recording.unused_fields()));
    Ok(recording.operations().map(|raw| format!("{raw:?}")).chain([notes]).collect())
}

#[test]
fn copied_rows_are_read_like_mapped_ones() {
    let mut readable = 0;
    for number in cases(600) {
        let random = &mut Random(number);
        let names = COLUMNS.map(|(names, ..)| choose(random, names)).join(",");
        let mut text = format!(
            "{},{names},host_\n",
            choose(random, "start,end|start,end|start_ms,end_us|start_ns,end_ms")
        );
        // A few kinds of row recur with other numbers.
        let kinds = [(); 3].map(|()| {
            COLUMNS.map(|(_, usual, rare)| {
                let choices = if random.one_in(4) { rare } else { usual };
                choose(random, choices)
            })
        });
        for _ in 0..20 {
            let cells = kinds[random.pick(3)].map(|cell| cell.replace('N', &random.below(6).to_string()));
            let end = choose(random, "20000|30000|40000|50000|60000|60000.5||0|9223372036854775807");
            text += &format!("{},{end},{},\n", random.below(20), cells.join(","));
        }
        let copied = described(&text);
        assert_eq!(copied, described(&text.replace("host_", "other")), "{text}");
        readable += usize::from(copied.is_ok());
    }
    assert!(readable > cases(600).count() / 3, "only {readable} tables were readable");
}
