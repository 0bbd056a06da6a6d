//! Runs a program for ten simulated seconds and prints the number of ptrace stops:
//!
//! ```text
//! cargo run --release -p squall-tracer --example trace -- date
//! ```

use squall_tracer::{Command, Program};

const SECOND_NS: u64 = 1_000_000_000;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let command = Command::new(arguments.next().ok_or("specify a program to run")?);
    let command = command.env("PATH", std::env::var("PATH").unwrap_or_default());
    let mut program = Program::launch(&arguments.fold(command, Command::arg), 1, 0)?;
    let mut now_ns = 0;
    while now_ns < 10 * SECOND_NS && program.end().is_none() {
        program.run(now_ns);
        let Some(next_ns) = program.next_deadline_ns() else { break };
        now_ns = next_ns.max(now_ns + 1_000);
    }
    print!("{}", String::from_utf8_lossy(&program.take_output()));
    eprint!("{}", String::from_utf8_lossy(&program.take_errors()));
    eprintln!("{:?} after {} ms, with {} stops", program.end(), now_ns / 1_000_000, program.stops());
    Ok(())
}
