//! Tests the DOT precedence graphs of counterexamples: edges, escaping of user strings, and size limits.

use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::render::{Lane, PrecedenceGraph};
use squall_checker::{Bounds, Edge, EdgeKind, OpId, ProcessId, Violation};

/// Returns the graph of the first violation of a recorded history.
fn dot(name: &str, text: &str) -> String {
    let (_, judged) = judge(name, text.as_bytes(), &JudgeOptions::default(), &Bounds::default()).unwrap();
    PrecedenceGraph::new(&judged.outcome.violations[0], &|id| judged.history.lane(id)).to_dot()
}

/// Returns an operation that starts at timestamp `10 * id` and lasts for `duration`.
fn lane(id: OpId, duration: u64, words: &str) -> Lane {
    let invoked = 10 * u64::from(id.0);
    let (process, returned) = (ProcessId(id.0.into()), Some(invoked + duration));
    Lane { id, process, words: words.to_owned(), invoked, returned, failed: false }
}

/// Returns a violation whose operations form a cycle. Every string field is set to `words`.
fn cycle(length: u32, words: &str) -> Violation {
    let edge = |at: u32| Edge {
        from: OpId(at),
        to: OpId((at + 1) % length),
        kind: EdgeKind::MustPrecede,
        reason: words.to_owned(),
        evidence: Vec::new(),
    };
    Violation {
        key: Some(words.to_owned()),
        operations: (0..length).map(OpId).collect(),
        edges: (0..length).map(edge).collect(),
        ..Violation::new(words, words, words)
    }
}

/// Splits DOT into the text outside of quotes, and the quoted labels as Graphviz shows them.
fn parse(dot: &str) -> (String, Vec<String>) {
    let (mut outside, mut labels, mut characters) = (String::new(), Vec::new(), dot.chars());
    while let Some(character) = characters.next() {
        if character != '"' {
            outside.push(character);
            continue;
        }
        let mut label = String::new();
        loop {
            match characters.next().expect("a label ends") {
                '"' => break,
                '\\' => match characters.next().unwrap() {
                    'l' => label.push('\n'),
                    escaped @ ('"' | '\\') => label.push(escaped),
                    other => panic!("Graphviz interprets \\{other}"),
                },
                other if other.is_control() => panic!("a label contains {other:?}"),
                other => label.push(other),
            }
        }
        labels.push(label.replace("&lt;", "<").replace("&amp;", "&"));
    }
    (outside, labels)
}

/// Returns the edges of a graph, such as `0 -> 1`.
fn edges(dot: &str) -> Vec<String> {
    let (outside, _) = parse(dot);
    let edges = outside.lines().filter(|line| line.contains("->"));
    edges.map(|line| line.split('[').next().unwrap().trim().to_owned()).collect()
}

#[test]
fn a_stale_read_is_a_cycle_of_operations() {
    insta::assert_snapshot!(dot("h.tsv", "0\t0\t10\tw\tx\t1\n0\t20\t30\tw\tx\t2\n1\t40\t50\tr\tx\t1\n"));
}

#[test]
fn a_write_skew_is_a_cycle_of_transactions() {
    let history = "{:process 0, :type :invoke, :f :txn, :value [[:r :x nil] [:append :y 1]]}
{:process 1, :type :invoke, :f :txn, :value [[:r :y nil] [:append :x 2]]}
{:process 0, :type :ok, :f :txn, :value [[:r :x []] [:append :y 1]]}
{:process 1, :type :ok, :f :txn, :value [[:r :y []] [:append :x 2]]}";
    insta::assert_snapshot!(dot("h.edn", history));
}

#[test]
fn without_a_cycle_only_linearizability_shows_real_time() {
    let graph = |check: &str| {
        let violation =
            Violation { operations: (0..5).map(OpId).collect(), ..Violation::new(check, "k", "m") };
        // Each operation overlaps the next one.
        edges(&PrecedenceGraph::new(&violation, &|id| lane(id, 10, "read")).to_dot())
    };
    assert_eq!(graph("linearizable"), ["0 -> 2", "0 -> 3", "1 -> 3", "1 -> 4", "2 -> 4"]);
    assert!(graph("sequential").is_empty());
}

#[test]
fn the_text_of_users_stays_text() {
    let graph =
        |words: &str| parse(&PrecedenceGraph::new(&cycle(2, words), &|id| lane(id, 1, words)).to_dot());
    let (structure, _) = graph("x");
    let texts = [
        ("\"];9->9[\"", "\"];9->9[\""),
        ("\\", "\\"),
        ("\\N", "\\N"),
        ("&lt;", "&lt;"),
        ("a\nb\0", "a\\nb\\0"),
    ];
    for (words, shown) in texts {
        let (outside, labels) = graph(words);
        assert_eq!(outside, structure, "{words:?}");
        assert_eq!(labels.len(), 5, "the caption, two operations and two edges");
        assert!(labels.iter().all(|label| label.contains(shown)), "{labels:?}");
    }
}

#[test]
fn a_large_counterexample_is_cut_and_says_so() {
    let graph = |violation: &Violation, words: &str| {
        PrecedenceGraph::new(violation, &|id| lane(id, 1, words)).to_dot()
    };
    let long = graph(&cycle(100_000, "x"), "x");
    assert_eq!(edges(&long).len(), 99);
    assert!(long.contains("only the first 100 operations and 99 edges"), "{long}");
    assert!(!graph(&cycle(100, "x"), "x").contains("only the first"));
    let words = "&".repeat(100_000);
    let wide = graph(&cycle(2, &words), &words);
    assert!(wide.lines().all(|line| line.len() < 16_000), "Graphviz rejects longer strings");
    // Each of the first 50 operations precedes each of the last 50.
    let violation = Violation { edges: Vec::new(), ..cycle(100, "linearizable") };
    let dense = PrecedenceGraph::new(&violation, &|id| lane(OpId(id.0 / 50), 1, "x")).to_dot();
    assert!(dense.contains("only the first 100 operations and 400 edges"), "{dense}");
}

#[test]
fn the_graph_is_written_by_petgraph() {
    let source = include_str!("../src/render/precedence.rs");
    assert!(source.contains("use petgraph::dot::") && source.contains("Dot::with_config(&self.graph"));
}
