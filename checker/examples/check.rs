//! Checks a recorded history and prints the verdict: `check FILE [THREADS [verify]]`. With `verify`, also verifies the
//! certificates.

use squall_checker::Bounds;
use squall_checker::judge::{JudgeOptions, judge};

fn main() {
    let path = std::env::args().nth(1).expect("usage: check FILE [THREADS [verify]]");
    let bytes = std::fs::read(&path).expect("the file can be read");
    let threads = std::env::args().nth(2).map_or(1, |threads| threads.parse().expect("a number of threads"));
    let certificates = std::env::args().nth(3).is_some_and(|word| word == "verify");
    let bounds = Bounds { threads, certificates, ..Bounds::default() };
    let (_, judged) =
        judge(&path, &bytes, &JudgeOptions::default(), &bounds).unwrap_or_else(|error| panic!("{error}"));
    if certificates {
        judged.history.verify(&judged.outcome, &Bounds::default()).unwrap_or_else(|error| panic!("{error}"));
    }
    println!("{}: {} operations", judged.outcome.verdict, judged.operations.total());
}
