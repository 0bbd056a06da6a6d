//! Compares peeks, priority queues and sets with removal with a brute-force search that shares no code with the models.

use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::{Bounds, Verdict};

use super::{explanation, interval};
use crate::common::judged::judged;
use crate::common::{Random, cases};

const MODELS: [&str; 5] = ["queue", "stack", "priority-queue", "max-priority-queue", "set"];

#[derive(Clone)]
struct Row {
    function: &'static str,
    value: Option<u64>,
    /// The result, or `None` if it was not recorded.
    result: Option<String>,
    status: &'static str,
    start: u64,
    end: u64,
}

/// Executes an operation and returns its result.
fn execute(model: &str, elements: &mut Vec<u64>, row: &Row) -> String {
    let positions = 0..elements.len();
    let position = match model {
        "queue" => positions.min(),
        "stack" => positions.max(),
        "priority-queue" => positions.min_by_key(|at| elements[*at]),
        "max-priority-queue" => positions.max_by_key(|at| elements[*at]),
        _ => elements.iter().position(|element| Some(*element) == row.value),
    };
    match row.function {
        "enqueue" | "push" => {
            elements.extend(row.value);
            String::new()
        }
        "add" => {
            elements.extend(row.value.filter(|_| position.is_none()));
            elements.sort_unstable();
            position.is_none().to_string()
        }
        "remove" => position.map(|at| elements.remove(at)).is_some().to_string(),
        "contains" => position.is_some().to_string(),
        "read" => format!("{elements:?}"),
        "peek" => position.map_or(String::new(), |at| elements[at].to_string()),
        _ => position.map_or(String::new(), |at| elements.remove(at).to_string()),
    }
}

fn brute_force(model: &str, elements: &[u64], rows: &[&Row]) -> bool {
    let Some(deadline) = rows.iter().filter(|row| row.status == "ok").map(|row| row.end).min() else {
        return true;
    };
    (0..rows.len()).filter(|at| rows[*at].start <= deadline && rows[*at].status != "fail").any(|at| {
        let (mut elements, mut rest) = (elements.to_vec(), rows.to_vec());
        let row = rest.remove(at);
        let result = execute(model, &mut elements, row);
        row.result.as_ref().is_none_or(|recorded| *recorded == result) && brute_force(model, &elements, &rest)
    })
}

/// The properties of a generated history.
#[derive(Clone, Copy)]
struct Shape {
    operations: u64,
    stretch: u64,
    /// The number of distinct values.
    values: u64,
    /// One in this many operations fails or is indeterminate.
    fault_period: u64,
    has_reads: bool,
}

/// Returns a linearizable history. Its first operation is a successful peek or membership test.
fn legal(random: &mut Random, model: &str, shape: Shape) -> Vec<Row> {
    let functions = match model {
        "set" => ["contains", "add", "add", "remove", if shape.has_reads { "read" } else { "remove" }],
        "queue" => ["peek", "enqueue", "enqueue", "dequeue", "dequeue"],
        _ => ["peek", "push", "push", "pop", "pop"],
    };
    let (mut elements, mut rows) = (Vec::new(), Vec::new());
    for time in 0..shape.operations {
        let function = if time == 0 { functions[0] } else { functions[random.pick(7) % 5] };
        let value =
            (!["peek", "dequeue", "pop", "read"].contains(&function)).then(|| 1 + random.below(shape.values));
        let is_faulty = time > 0 && random.one_in(shape.fault_period);
        let status = if is_faulty { ["fail", "info", "info"][random.pick(3)] } else { "ok" };
        let (start, end) = interval(random, 100 + time, shape.stretch);
        let mut row = Row { function, value, result: None, status, start, end };
        if status == "ok" || (status == "info" && random.one_in(2)) {
            let is_omitted = is_faulty || (["add", "remove"].contains(&function) && random.one_in(3));
            row.result = (!is_omitted).then_some(execute(model, &mut elements, &row));
        }
        rows.push(row);
    }
    rows
}

/// Moves an operation to the time of another one.
fn disturb(random: &mut Random, rows: &mut [Row]) {
    let (one, other) = (random.pick(rows.len()), random.pick(rows.len()));
    (rows[one].start, rows[one].end) = (rows[other].start, rows[other].end);
}

fn table(rows: &[Row]) -> String {
    let mut text = "op,value,result,type,start,end\n".to_owned();
    for Row { function, value, result, status, start, end } in rows {
        let value = value.map_or(String::new(), |value| value.to_string());
        text += &format!(
            "{function},{value},\"{}\",{status},{start},{end}\n",
            result.as_deref().unwrap_or_default()
        );
    }
    text
}

fn options(model: &str) -> JudgeOptions {
    JudgeOptions { model: (model != "auto").then(|| model.parse().unwrap()), ..JudgeOptions::default() }
}

fn compare_with_brute_force(model: &str) {
    let mut invalid = 0;
    for number in cases(1_500) {
        let random = &mut Random(number);
        let shape = Shape {
            operations: 4 + random.below(9),
            stretch: 1 + random.below(4),
            values: if model == "set" || random.one_in(5) { 3 } else { 1_000 },
            fault_period: [4, 1_000][random.pick(2)],
            has_reads: random.one_in(2),
        };
        let mut rows = legal(random, model, shape);
        if random.one_in(6) {
            rows.push(rows[random.pick(rows.len())].clone());
        }
        (0..random.below(4)).for_each(|_| disturb(random, &mut rows));
        let (text, is_legal) = (table(&rows), brute_force(model, &[], &Vec::from_iter(&rows)));
        let (_, verdict) = judged("history.csv", &text, &options(model), &Bounds::default()).unwrap();
        // A legal history that reads nothing after its writes is vacuous.
        let expected = if is_legal { Verdict::Vacuous } else { Verdict::Invalid };
        assert_eq!(verdict.outcome.verdict.max(Verdict::Vacuous), expected, "case {number}:\n{text}");
        invalid += usize::from(!is_legal);
    }
    assert!(invalid >= cases(1_500).count() / 10, "only {invalid} histories were invalid");
}

#[test]
fn queues_with_peeks_agree_with_brute_force() {
    compare_with_brute_force("queue");
}

#[test]
fn stacks_with_peeks_agree_with_brute_force() {
    compare_with_brute_force("stack");
}

#[test]
fn priority_queues_agree_with_brute_force() {
    compare_with_brute_force("priority-queue");
    compare_with_brute_force("max-priority-queue");
}

#[test]
fn sets_with_removal_agree_with_brute_force() {
    compare_with_brute_force("set");
}

#[test]
fn long_histories_need_no_search_over_the_whole_collection() {
    for model in MODELS {
        let (random, values) = (&mut Random(1), if model == "set" { 200 } else { 1 << 50 });
        let mut rows = legal(
            random,
            model,
            Shape { operations: 3_000, stretch: 20, values, fault_period: 300, has_reads: false },
        );
        let verdict = |rows: &[Row]| {
            let bounds = Bounds { steps_max: 1, ..Bounds::default() };
            judge("history.csv", table(rows).as_bytes(), &options(model), &bounds).unwrap().1.outcome.verdict
        };
        assert_eq!(verdict(&rows), Verdict::Valid, "{model}");
        (0..30).for_each(|_| disturb(random, &mut rows));
        assert_eq!(verdict(&rows), Verdict::Invalid, "{model}");
    }
}

#[test]
fn values_that_are_used_again_after_they_left_need_no_search_over_the_whole_collection() {
    let bounds = Bounds { steps_max: 1, ..Bounds::default() };
    let shape =
        Shape { operations: 300, stretch: 10, values: 1 << 50, fault_period: u64::MAX, has_reads: false };
    for (model, has_peeks) in MODELS[..4].iter().flat_map(|model| [(*model, false), (*model, true)]) {
        let random = &mut Random(1);
        let mut round = legal(random, model, shape);
        let removals = round.iter().filter(|row| row.function != "peek");
        let removed: Vec<u64> = removals.filter_map(|row| row.result.as_ref()?.parse().ok()).collect();
        round.retain(|row| {
            let value = row.value.or_else(|| row.result.as_ref()?.parse().ok());
            (has_peeks || row.function != "peek") && value.is_none_or(|value| removed.contains(&value))
        });
        let later = |delay: u64| {
            round.iter().map(move |row| Row { start: row.start + delay, end: row.end + delay, ..row.clone() })
        };
        let mut rows: Vec<Row> = [0, 100_000, 200_000].into_iter().flat_map(later).collect();
        let outcome = |rows: &[Row]| {
            judge("history.csv", table(rows).as_bytes(), &options(model), &bounds).unwrap().1.outcome
        };
        assert_eq!(outcome(&rows).verdict, Verdict::Valid, "{model}");
        (0..10).for_each(|_| disturb(random, &mut rows[round.len()..2 * round.len()]));
        assert!(outcome(&rows).violations[0].operations.len() < 12, "{model}");
        judged("history.csv", &table(&rows), &options(model), &Bounds::default()).unwrap();
    }
}

#[test]
fn long_histories_of_a_few_values_need_no_search_over_the_whole_collection() {
    let shape = Shape { operations: 1_000, stretch: 5, values: 5, fault_period: 100, has_reads: false };
    for model in MODELS {
        let mut rows = legal(&mut Random(1), model, shape);
        let verdict = |rows: &[Row], steps_max| {
            let bounds = Bounds { steps_max, ..Bounds::default() };
            judge("history.csv", table(rows).as_bytes(), &options(model), &bounds).unwrap().1.outcome.verdict
        };
        // The order of a collection's repeated values may take the beam search a few steps per operation.
        let steps_max = if model == "set" { 1 } else { 20 * 1_000 };
        assert_eq!(verdict(&rows, steps_max), Verdict::Valid, "{model}");
        // The only 6 is removed twice.
        let (insert, remove) = match model {
            "set" => ("add", "remove"),
            "queue" => ("enqueue", "dequeue"),
            _ => ("push", "pop"),
        };
        let row = |function, value, result: &str, start| Row {
            function,
            value,
            result: Some(result.to_owned()),
            status: "ok",
            start,
            end: start,
        };
        let (value, inserted, removed) =
            if model == "set" { (Some(6), "true", "true") } else { (None, "", "6") };
        rows.extend([
            row(insert, Some(6), inserted, 300),
            row(remove, value, removed, 900),
            row(remove, value, removed, 950),
        ]);
        assert_eq!(verdict(&rows, 1), Verdict::Invalid, "{model}");
    }
}

#[test]
fn an_unknown_verdict_names_a_repeated_value() {
    let pushes: String = (0..2_000).map(|time| format!("push,3,,{time}0,{time}5\n")).collect();
    // Too many pushes overlap for the beam search, and either pop alone could have taken the slow push's copy.
    let overlapping = "push,3,,30000,30005\n".repeat(70);
    let end = "push,3,,40000,40050\npush,4,,40010,40015\npop,,3,40020,40025\npop,,3,40030,40035";
    let text = format!("op,value,result,start,end\n{pushes}{overlapping}{end}");
    let bounds = Bounds { steps_max: 1, ..Bounds::default() };
    let reason =
        judge("history.csv", text.as_bytes(), &options("stack"), &bounds).unwrap().1.outcome.reason.unwrap();
    assert!(reason.contains("3 is inserted more than once"), "{reason}");
}

#[test]
fn sequential_histories_are_read_and_explained() {
    let histories = [
        ("auto", "enqueue,1,;peek,9,;dequeue,1,"),
        ("auto", "enqueue,1,;dequeue,,1;peek,,1"),
        ("auto", "enqueue,1,;peek,,"),
        ("auto", "enqueue,1,;enqueue,2,;peek,,2"),
        ("auto", "enqueue,1,;enqueue,2,;peek,,1;drain,,[1 2];peek,,"),
        ("auto", "push,1,;push,2,;peek,,1;pop,,2"),
        ("auto", "insert,2,;insert,1,;poll,,1"),
        ("priority-queue", "insert,2,;insert,1,;poll,,2"),
        ("priority-queue", "add,0.5,;add,-0.5,;add,0,;add,-1,;poll,,-1;poll,,-0.5;poll,,0"),
        ("max-priority-queue", "push,9007199254740992,;push,9007199254740993,;pop,,9007199254740993"),
        ("priority-queue", "push,a,;pop,,a"),
        ("auto", "add,5,;remove,5,;contains,5,true"),
        ("auto", "add,5,true;add,5,true;remove,5,true"),
        ("auto", "add,1,1;add,1,0;contains,1,1;remove,1,1;contains,1,0"),
        ("auto", "add,5,;add,6,;remove,5,;read,,[]"),
        ("auto", "add,5,;remove,6,;read,,[5 5]"),
        ("auto", "add,5,;add,6,;remove,6,"),
        ("set", "add,5,;remove,5,"),
        ("set", "add,5,;contains,5,"),
    ];
    let mut report = String::new();
    for (model, operations) in histories {
        let rows: Vec<_> =
            operations.split(';').zip(1..).map(|(row, time)| format!("0,{row},{time}0,{time}5")).collect();
        let text = format!("client,op,value,result,start,end\n{}", rows.join("\n"));
        let answer = match judged("history.csv", &text, &options(model), &Bounds::default()) {
            Ok((_, it)) => {
                let violations = it.outcome.violations.iter().map(explanation);
                violations
                    .fold(format!("{}: {}", it.model, it.outcome.verdict), |text, more| text + "\n" + &more)
            }
            Err(error) => error.to_string(),
        };
        report += &format!("{operations}\n{answer}\n\n");
    }
    insta::assert_snapshot!(report);
}
