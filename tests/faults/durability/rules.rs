//! Tests which states a power loss can leave after short histories.

use std::collections::BTreeSet;

use squall_durability::{Rules, Tearing};

use super::memory::{Disk, shown};

const LOSSES: u64 = 600;

/// Returns every disk state that a power loss can leave after `history`.
fn states(rules: Rules, tearing: Tearing, history: &str) -> Vec<String> {
    states_of(&Disk::after(history, rules), tearing)
}

fn states_of(disk: &Disk, tearing: Tearing) -> Vec<String> {
    let state = |mut seed: u64| {
        disk.survivors(tearing, &mut |bound| {
            seed = (seed ^ (seed >> 29)).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            (seed >> 33) % bound
        })
    };
    let states: BTreeSet<_> = (0..LOSSES).map(state).collect();
    states.iter().map(shown).collect::<BTreeSet<_>>().into_iter().collect()
}

const OLD: &str = "create a; write a 0 x; sync";

#[test]
fn ext4_guarantees_more_than_posix() {
    let cases: [(&str, &[&str], &[&str]); 9] = [
        ("create b; write b 0 y; fsync b", &["a=x b=y"], &["a=x"]),
        ("create b; write b 0 y; fsync .", &["a=x b=", "a=x b=y"], &["a=x b=_"]),
        ("create b; write b 0 y; fsync b; rename b a", &["a=x b=y", "a=y"], &["a=x"]),
        ("create b; write b 0 y; fsync b; rename b a; fsync .", &["a=y"], &[]),
        ("create b; write b 0 y; rename b a; fsync .", &["a=y"], &["a=", "a=_"]),
        ("empty a; write a 0 y; fsync .", &["a=y"], &["a=", "a=_", "a=x"]),
        ("create b; write a 0 y; fdatasync a", &["a=y", "a=y b="], &[]),
        ("create b; write a 1 y", &["a=x", "a=x b=", "a=xy b="], &["a=x_", "a=x_ b=", "a=xy"]),
        ("create B; create c", &["B= a=x", "B= a=x c=", "a=x"], &["a=x c="]),
    ];
    for (history, ext4, only_strict) in cases {
        let history = format!("{OLD}; {history}");
        assert_eq!(states(Rules::Ext4, Tearing::None, &history), ext4, "{history}");
        let strict: BTreeSet<&str> = ext4.iter().chain(only_strict).copied().collect();
        assert_eq!(states(Rules::Strict, Tearing::None, &history), Vec::from_iter(strict), "{history}");
    }
}

#[test]
fn a_rename_between_directories_takes_their_earlier_changes_along() {
    let history = "create B; write B 0 y; fsync B; rename B c; fsync .";
    assert_eq!(states(Rules::Strict, Tearing::None, history), ["c=y"]);
}

#[test]
fn pages_are_lost_singly_and_appends_from_their_end() {
    let overwrite = "create a; write a 0 x*8192; sync; write a 0 y*8192";
    let pages = ["a=x*4096y*4096", "a=x*8192", "a=y*4096x*4096", "a=y*8192"];
    assert_eq!(states(Rules::Ext4, Tearing::None, overwrite), pages);
    let appends = format!("{OLD}; write a 1 yz; write a 3 v");
    assert_eq!(states(Rules::Ext4, Tearing::None, &appends), ["a=x", "a=xyz", "a=xyzv"]);
    assert_eq!(states(Rules::Ext4, Tearing::Sectors, &appends), ["a=x", "a=xyz", "a=xyzv"]);
    assert!(states(Rules::Strict, Tearing::Sectors, &appends).contains(&"a=xy".into()));
    let across_pages = format!("{OLD}; write a 1 y*5000");
    assert_eq!(states(Rules::Ext4, Tearing::Sectors, &across_pages), ["a=x", "a=xy*4095", "a=xy*5000"]);
    assert!(states(Rules::Ext4, Tearing::Bytes, &appends).contains(&"a=xy_".into()));
    let sectors = "create a; write a 0 x*1024; sync; write a 0 y*1024";
    assert_eq!(states(Rules::Ext4, Tearing::Sectors, sectors), ["a=x*1024", "a=y*1024", "a=y*512x*512"]);
}

#[test]
fn a_sync_covers_what_came_before_it_and_only_when_it_has_ended() {
    let states = |history: &str| states(Rules::Ext4, Tearing::None, &format!("{OLD}; {history}"));
    assert_eq!(states("empty a; write a 0 y; begin a"), ["a=", "a=x", "a=y"]);
    assert_eq!(states("write a 1 y; begin a; write a 2 z; finish"), ["a=xy", "a=xyz"]);
    assert_eq!(states("write a 1 y; first-byte a; fsync a"), ["a=xy"]);
}

#[test]
fn the_pages_of_a_failed_sync_are_never_written() {
    let states = |history: &str| states(Rules::Ext4, Tearing::None, &format!("{OLD}; {history}"));
    assert_eq!(states("write a 0 y; begin a; fail; fsync a"), ["a=x"]);
    assert_eq!(states("write a 0 y; begin a; begin a; fail; finish badly"), ["a=x"]);
    assert_eq!(states("write a 0 y; begin a; fail; write a 0 z; fsync a"), ["a=z"]);
}

/// Returns a line with the states after `history`, which must include `reordered`.
fn line_with(rules: Rules, tearing: Tearing, history: &str, reordered: Option<&str>) -> String {
    let all = states(rules, tearing, &format!("{OLD}; {history}"));
    assert!(reordered.is_none_or(|state| all.contains(&state.into())), "{rules:?}: {history}: {all:?}");
    format!("{rules:?}, {tearing:?}: {history} => {}\n", all.join(" | "))
}

#[test]
fn an_overwrite_may_outlive_an_earlier_change_of_the_size() {
    let cases = [
        ("truncate a 3; write a 0 yz", Some("a=y")),
        ("truncate a 3; write a 0 yz; begin a", Some("a=y")),
        ("truncate a 3; write a 0 yz; fsync a", None),
        ("truncate a 3; write a 1 z", None),
        ("write a 1 xx; sync; truncate a 1", Some("a=x_*2")),
        ("write a 1 xx; sync; truncate a 1; append a y", Some("a=xy_")),
        // The new contents are in a new block.
        ("truncate a 0; write a 0 y", None),
    ];
    let mut text = String::new();
    for (history, reordered) in cases {
        text.extend(
            [Rules::Ext4, Rules::Strict].map(|rules| line_with(rules, Tearing::None, history, reordered)),
        );
    }
    // A hole gets its block only with a commit.
    text += &line_with(
        Rules::Ext4,
        Tearing::None,
        "truncate a 4097; sync; truncate a 8192; write a 4096 y",
        None,
    );
    insta::assert_snapshot!(text);
}

#[test]
fn a_commit_may_leave_zeros_in_place_of_an_append() {
    let states = |tearing, history: &str| states(Rules::Ext4, tearing, &format!("{OLD}; {history}"));
    assert_eq!(states(Tearing::Sectors, "append a y; fsync ."), ["a=x", "a=x_", "a=xy"]);
    assert_eq!(states(Tearing::None, "append a y; fsync ."), ["a=x", "a=xy"]);
    assert_eq!(states(Tearing::Sectors, "fsync .; append a y; begin a"), ["a=x", "a=xy"]);
}

#[test]
fn an_fsync_of_an_unchanged_file_commits_nothing() {
    let states = |history: &str| states(Rules::Ext4, Tearing::None, &format!("{OLD}; {history}"));
    assert_eq!(states("create b; fsync a"), ["a=x", "a=x b="]);
    assert_eq!(states("create b; write a 0 y; fsync a"), ["a=y b="]);
}
