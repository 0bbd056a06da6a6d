//! Worst-case histories: each shape makes one part of the checker traverse the same data repeatedly.
//!
//! A check must stop soon after `should_stop` returns true, in every phase. These tests do not read a clock. To see how
//! a shape scales, run the slow test under `time`, with a substring of the shape's name in `SQUALL_BOMB` and different
//! sizes in `SQUALL_BOMB_SIZE`.

use std::sync::atomic::{AtomicU64, Ordering};

use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::{Bounds, NotProven, Verdict};

/// The maximum number of calls to `should_stop` after it first returns true.
const CALLS_AFTER_STOP_MAX: u64 = 20;

/// How an operation ends: it succeeds with a value, fails, or never completes.
enum End {
    Ok(String),
    Fail,
    Never,
}

/// An operation as its function, its invocation value and its outcome.
type Call = (&'static str, String, End);

fn done(function: &'static str, value: impl ToString) -> Call {
    (function, value.to_string(), End::Ok("null".to_owned()))
}

fn read(function: &'static str, value: impl ToString) -> Call {
    (function, "null".to_owned(), End::Ok(value.to_string()))
}

/// Builds a committed transaction from the steps in its invocation and in its completion.
fn transaction(invoked: String, completed: String) -> Call {
    ("txn", format!("[{invoked}]"), End::Ok(format!("[{completed}]")))
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    format!("[{}]", items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(","))
}

/// Joins the strings that `text` returns for `0..n` with commas.
fn joined(n: u64, text: impl Fn(u64) -> String) -> String {
    (0..n).map(text).collect::<Vec<_>>().join(",")
}

fn event(process: u64, kind: &str, function: &str, value: &str) -> String {
    format!("{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{function}\",\"value\":{value}}}\n")
}

fn end(process: u64, (function, _, end): &Call) -> String {
    match end {
        End::Ok(value) => event(process, "ok", function, value),
        End::Fail => event(process, "fail", function, "null,\"error\":\"precondition-failed\""),
        End::Never => String::new(),
    }
}

/// Formats sequential operations, each in its own process. Process IDs start at `first`.
fn sequential(first: u64, calls: impl IntoIterator<Item = Call>) -> String {
    let both =
        |(process, call): (u64, Call)| event(process, "invoke", call.0, &call.1) + &end(process, &call);
    (first..).zip(calls).map(both).collect()
}

/// Formats concurrent operations.
fn concurrent(calls: impl IntoIterator<Item = Call>) -> String {
    let calls: Vec<Call> = calls.into_iter().collect();
    let begin = (0..).zip(&calls).map(|(process, call)| event(process, "invoke", call.0, &call.1));
    begin.chain((0..).zip(&calls).map(|(process, call)| end(process, call))).collect()
}

/// Returns numbers that collide under rustc-hash, a multiplicative hash. `before` is the hasher's prior state.
fn colliding(n: u64, before: u64) -> impl Iterator<Item = u64> {
    const FACTOR: u64 = 0xf135_7aea_2e62_a9c5;
    let inverse = (0..6).fold(FACTOR, |inverse: u64, _| {
        inverse.wrapping_mul(2u64.wrapping_sub(FACTOR.wrapping_mul(inverse)))
    });
    (1..=n).map(move |product| product.wrapping_mul(inverse).wrapping_sub(before.wrapping_mul(FACTOR)))
}

/// A history in which the queue is never empty, although a removal found nothing.
fn overlapping_elements(n: u64) -> String {
    let insert = |element: u64| {
        event(0, "invoke", "enqueue", &element.to_string()) + &event(0, "ok", "enqueue", "null")
    };
    let remove = |element: u64| {
        event(0, "invoke", "dequeue", "null") + &event(0, "ok", "dequeue", &element.to_string())
    };
    let steps: String = (1..n).map(|element| insert(element) + &remove(element - 1)).collect();
    insert(0) + &event(1, "invoke", "dequeue", "null") + &steps + &event(1, "ok", "dequeue", "null")
}

fn row(process: u64, invoked: u64, returned: u64, kind: &str, key: &str, value: impl ToString) -> String {
    format!("{process}\t{invoked}\t{returned}\t{kind}\t{key}\t{}\n", value.to_string())
}

/// A name, a model, and a generator for a history of about `n` operations or elements.
type Shape = (&'static str, &'static str, fn(u64) -> String);

const SHAPES: [Shape; 32] = [
    ("one transaction appends all, one reads all", "list-append", |n| {
        let appends = joined(n, |element| format!("[\"append\",\"x\",{element}]"));
        let seen = format!("[\"r\",\"x\",{}]", list(0..n));
        sequential(
            0,
            [transaction(appends.clone(), appends), transaction("[\"r\",\"x\",null]".to_owned(), seen)],
        )
    }),
    ("one transaction appends in the wrong order", "list-append", |n| {
        let appends = joined(n, |element| format!("[\"append\",\"x\",{element}]"));
        let seen = format!("[\"r\",\"x\",{}]", list((0..n).rev()));
        sequential(
            0,
            [transaction(appends.clone(), appends), transaction("[\"r\",\"x\",null]".to_owned(), seen)],
        )
    }),
    ("one transaction writes all keys, one misses a write", "list-append", |n| {
        let appends = joined(n, |key| format!("[\"append\",{key},1],[\"append\",{key},2]"));
        let reads = joined(n, |key| format!("[\"r\",{key},null]"));
        let seen = joined(n, |key| format!("[\"r\",{key},{}]", if key + 1 == n { "[]" } else { "[1,2]" }));
        concurrent([transaction(appends.clone(), appends), transaction(reads, seen)])
    }),
    ("a cycle of all transactions", "list-append", |n| {
        concurrent((0..n).map(|id| {
            let (own, other) = (format!("[\"append\",{id},1]"), (id + 1) % n);
            transaction(format!("{own},[\"r\",{other},null]"), format!("{own},[\"r\",{other},[1]]"))
        }))
    }),
    ("a list of aborted appends", "list-append", |n| {
        let aborted = (0..n).map(|id| ("txn", format!("[[\"append\",\"x\",{id}]]"), End::Fail));
        let seen = transaction("[\"r\",\"x\",null]".to_owned(), format!("[\"r\",\"x\",{}]", list(0..n)));
        concurrent(aborted.chain([seen]))
    }),
    ("short reads of a long list without writers", "list-append", |n| {
        let seen =
            |list: String| transaction("[\"r\",\"x\",null]".to_owned(), format!("[\"r\",\"x\",{list}]"));
        concurrent((0..n).map(|_| seen("[]".to_owned())).chain([seen(list(0..n))]))
    }),
    ("a list with a repeated element", "list-append", |n| {
        let append =
            |id: u64| transaction(format!("[\"append\",\"x\",{id}]"), format!("[\"append\",\"x\",{id}]"));
        let seen = format!("[\"r\",\"x\",{}]", list((0..n).chain([n - 1])));
        concurrent((0..n).map(append).chain([transaction("[\"r\",\"x\",null]".to_owned(), seen)]))
    }),
    ("blind writes of one register", "rw-register", |n| {
        concurrent((0..n).map(|id| {
            let step = |value: &str| format!("[\"{}\",\"x\",{value}]", if id % 2 == 0 { "w" } else { "r" });
            let value = (id / 2).to_string();
            transaction(step(if id % 2 == 0 { &value } else { "null" }), step(&value))
        }))
    }),
    ("one transaction reads what it wrote, again and again", "rw-register", |n| {
        let steps = |seen: bool| {
            joined(n, |value| {
                let read = if seen { value.to_string() } else { "null".to_owned() };
                format!("[\"w\",\"x\",{value}],[\"r\",\"x\",{read}]")
            })
        };
        sequential(0, [transaction(steps(false), steps(true))])
    }),
    ("a cycle of register transactions", "rw-register", |n| {
        concurrent((0..n).map(|id| {
            let (own, other) = (format!("[\"w\",{id},1]"), (id + 1) % n);
            transaction(format!("{own},[\"r\",{other},null]"), format!("{own},[\"r\",{other},1]"))
        }))
    }),
    ("processes that collide", "register", |n| {
        (0..)
            .zip(colliding(n, 0))
            .map(|(at, process)| row(process, 9 * at, 9 * at + 5, "w", "x", at))
            .collect()
    }),
    ("elements that collide", "set", |n| {
        let elements: Vec<i64> = colliding(n, 1).map(u64::cast_signed).collect();
        sequential(
            0,
            elements.iter().map(|element| done("add", element)).chain([read("read", list(&elements))]),
        )
    }),
    ("ids that collide", "unique-ids", |n| {
        sequential(0, colliding(n, 1).map(|id| read("generate", id.cast_signed())))
    }),
    ("an element that is added twice to a large set", "set", |n| {
        let adds = (0..n).chain([0]).map(|element| done("add", element));
        sequential(0, adds.chain([read("read", list(0..n)), read("read", list(1..n))]))
    }),
    ("a queue that is never empty", "queue", overlapping_elements),
    ("a stack in the order of a queue", "stack", |n| {
        sequential(
            0,
            (0..n).map(|element| done("push", element)).chain((0..n).map(|element| read("pop", element))),
        )
    }),
    ("a deep stack", "stack", |n| {
        sequential(
            0,
            (0..n)
                .map(|element| done("push", element))
                .chain((0..n).rev().map(|element| read("pop", element))),
        )
    }),
    ("a queue of equal elements", "queue", |n| {
        concurrent(
            (0..n).map(|id| if id % 2 == 0 { done("enqueue", id % 5) } else { read("dequeue", id % 5) }),
        )
    }),
    ("a counter with all amounts", "counter", |n| {
        concurrent((0..n).map(|amount| done("add", amount + 1)).chain([read("read", n * n / 3)]))
    }),
    ("a chain of indeterminate compare-and-sets", "kv", |n| {
        let cas = (0..n).map(|value| ("cas", format!("[{value},{}]", value + 1), End::Never));
        concurrent([done("write", 0), done("write", 0), read("read", n)].into_iter().chain(cas))
    }),
    ("a cycle of compare-and-sets", "kv", |n| {
        concurrent((0..n).map(|value| done("cas", format!("[{value},{}]", (value + 1) % n))))
    }),
    ("all compare-and-sets between some values", "kv", |n| {
        let values = n.isqrt();
        let pairs = (0..values).flat_map(|from| (0..values).map(move |to| (from, to)));
        concurrent(pairs.filter(|pair| *pair != (0, 1)).map(|(from, to)| done("cas", list([from, to]))))
    }),
    ("failed compare-and-sets between writes", "kv", |n| {
        concurrent((0..n).map(|id| {
            let value = list([id % 7, id]);
            if id % 2 == 0 { done("write", id) } else { ("cas", value, End::Fail) }
        }))
    }),
    ("an appended element that is read twice", "kv", |n| {
        sequential(
            0,
            (0..n).map(|element| done("append", element)).chain([read("read", list((0..n).chain([n - 1])))]),
        )
    }),
    ("strings of many lengths", "kv", |n| {
        let texts: Vec<String> =
            (1..=n.isqrt()).map(|length| "a".repeat(usize::try_from(length).unwrap()) + "b").collect();
        let all = texts.concat();
        let appends = texts.iter().map(|text| done("append", format!("{text:?}")));
        sequential(0, appends.chain((0..texts.len()).map(|_| read("read", format!("{all:?}")))))
    }),
    ("few values, many clients", "register", |n| {
        let kind = |id: u64| if id.is_multiple_of(3) { "w" } else { "r" };
        (0..n).map(|id| row(id, id, id + 50, kind(id), "x", id % 5)).collect()
    }),
    ("long names of keys", "register", |n| {
        (0..n).map(|id| row(0, 9 * id, 9 * id + 5, "w", &format!("{}{id}", "k".repeat(200)), 1)).collect()
    }),
    ("transfers at the same time", "strict-bank", |n| {
        let transfer = done("transfer", "{\"from\":\"a\",\"to\":\"b\",\"amount\":1}");
        let transfers = (0..n).map(|_| (transfer.0, transfer.1.clone(), End::Never));
        let balances = |moved: u64| read("read", format!("{{\"a\":{},\"b\":{moved}}}", n - moved));
        concurrent(transfers) + &sequential(n, [balances(0), balances(n / 2)])
    }),
    ("groups of registers", "long-fork", |n| {
        let write = |id: u64| done("txn", format!("[[\"w\",{id},1]]"));
        let reads = joined(n, |id| format!("[\"r\",{id},null]"));
        let seen =
            |from: u64| joined(n, |id| format!("[\"r\",{id},{}]", if id == from { "null" } else { "1" }));
        concurrent(
            (0..n).map(write).chain([transaction(reads.clone(), seen(0)), transaction(reads, seen(n - 1))]),
        )
    }),
    ("a chain of registers", "multi-register", |n| {
        concurrent((0..n).map(|id| done("txn", format!("[[\"w\",{id},1],[\"w\",{},1]]", id + 1))))
    }),
    ("a lock that all want", "mutex", |n| {
        concurrent((0..n).map(|id| done(if id % 2 == 0 { "acquire" } else { "release" }, "null")))
    }),
    ("nested lists", "kv", |n| {
        let depth = usize::try_from(n.min(30)).unwrap();
        let nested = |inner: u64| "[".repeat(depth) + &inner.to_string() + &"]".repeat(depth);
        sequential(0, (0..n).map(|id| done("write", nested(id))).chain([read("read", nested(0))]))
    }),
];

/// Checks a history and renders its violations. Also verifies the verdict if certificates are enabled.
fn judged((name, model, _): &Shape, text: &str, bounds: &Bounds<'_>) -> Verdict {
    let options = JudgeOptions { model: Some(model.parse().unwrap()), ..JudgeOptions::default() };
    let (_, judged) =
        judge("h", text.as_bytes(), &options, bounds).unwrap_or_else(|error| panic!("{name}: {error}"));
    let proof = if bounds.certificates { judged.history.verify(&judged.outcome, bounds) } else { Ok(()) };
    match proof {
        Ok(()) | Err(NotProven::Stopped | NotProven::TooLarge { .. } | NotProven::TooMuchMemory { .. }) => {}
        Err(error) => panic!("{name}: {error}: {:.2000}", format!("{:#?}", judged.outcome)),
    }
    for violation in &judged.outcome.violations {
        judged.history.render(violation);
    }
    judged.outcome.verdict
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_check_ends_soon_after_any_question_whether_to_stop() {
    for shape in &SHAPES {
        let text = shape.2(200);
        let whole = Bounds { steps_max: 20_000, ..Bounds::default() };
        let verdict = judged(shape, &text, &whole);
        for answered in (0..20).chain([50, 200]) {
            let calls = AtomicU64::new(0);
            let should_stop = || calls.fetch_add(1, Ordering::Relaxed) >= answered;
            let bounds = Bounds { certificates: true, should_stop: &should_stop, ..whole.clone() };
            let stopped = judged(shape, &text, &bounds);
            let calls = calls.into_inner();
            if calls <= answered {
                assert_eq!(stopped, verdict, "{}: nothing stopped it", shape.0);
                break;
            }
            assert!(
                stopped == verdict || stopped == Verdict::Unknown,
                "{}: {stopped} after {answered} questions, not {verdict}",
                shape.0
            );
            let after = calls.saturating_sub(answered);
            assert!(after <= CALLS_AFTER_STOP_MAX, "{}: {after} more questions after {answered}", shape.0);
        }
    }
}

#[test]
#[ignore = "slow: .ci/long histories"]
fn a_large_history_has_the_verdict_of_a_small_one_or_reaches_a_bound() {
    let only = std::env::var("SQUALL_BOMB").unwrap_or_default();
    let size = std::env::var("SQUALL_BOMB_SIZE").map_or(10_000, |size| size.parse().unwrap());
    let bounds = Bounds { steps_max: 20_000, certificates: true, ..Bounds::default() };
    for shape in SHAPES.iter().filter(|shape| shape.0.contains(&only)) {
        let [small, large] = [100, size].map(|n| judged(shape, &shape.2(n), &bounds));
        assert!(
            small == large || [small, large].contains(&Verdict::Unknown),
            "{}: {small} and {large}",
            shape.0
        );
    }
}
