//! `squall binding`: serves one request from the Python or Go bindings. The request is read from stdin, and each
//! message to the caller is written as one line on stdout. See [`squall_checker::binding`].

use std::io::{self, Read, Write};
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use serde_json::json;
use squall_checker::Bounds;
use squall_checker::binding::{self, Caller, CheckTask, Drawing, Request, Task};
use squall_files::FileKind;
use squall_pipeline::clocks::Stopwatch;
use squall_report::annotated_page;

use crate::console::error_text;
use crate::exit::Exit;
use crate::flags::JobsFlag;
use crate::output_file::OutputFile;

/// Serve one request from the Python or Go bindings
#[derive(Args, Debug)]
pub(crate) struct BindingCommand {
    /// The file for the page, instead of the response
    #[arg(long, value_name = "FILE", value_parser = OutputFile::parser(FileKind::Page))]
    report: Option<OutputFile>,
    #[command(flatten)]
    jobs: JobsFlag,
}

/// The result of a request.
enum Response {
    /// A JSON value.
    Answer(String),
    /// A report. It follows the last message as it is, because decoding a JSON string is slow in Go.
    Page(String),
}

impl BindingCommand {
    pub(crate) fn execute(self) -> anyhow::Result<Exit> {
        let (message, exit) = match self.answer() {
            Ok(Response::Answer(answer)) => (format!("{{\"answer\":{answer}}}\n"), Exit::Valid),
            Ok(Response::Page(page)) => {
                (format!("{{\"answer\":null,\"page_bytes\":{}}}\n{page}", page.len()), Exit::Valid)
            }
            Err(error) => (format!("{}\n", json!({ "error": error_text(&error) })), Exit::Usage),
        };
        send(&message).context("the module has closed the connection")?;
        Ok(exit)
    }

    /// Reads the request and returns the response.
    fn answer(&self) -> anyhow::Result<Response> {
        let (stopwatch, mut line, mut operations) = (Stopwatch::start(), String::new(), Vec::new());
        let parent = parent();
        io::stdin().read_line(&mut line)?;
        let request = Request::parse(&line)?;
        io::stdin().take(request.bytes).read_to_end(&mut operations)?;
        anyhow::ensure!(
            operations.len() as u64 == request.bytes,
            "the request ends before its last operation"
        );
        match request.task {
            Task::Check(task) => self.check(&task, &operations, stopwatch, parent).map(Response::Answer),
            Task::Explain(dead_ends) => {
                Ok(Response::Answer(json!(binding::explain(&dead_ends, &operations)?).to_string()))
            }
            Task::Draw(task) => {
                let page = annotated_page(Drawing::new(task, &operations)?);
                let Some(file) = &self.report else { return Ok(Response::Page(page)) };
                file.write(&page)?;
                Ok(Response::Answer("null".into()))
            }
        }
    }

    fn check(
        &self,
        task: &CheckTask,
        operations: &[u8],
        stopwatch: Stopwatch,
        caller: u32,
    ) -> anyhow::Result<String> {
        let timeout = task.timeout_ms.map_or(Duration::MAX, Duration::from_millis);
        // A check must not outlive a test that was killed.
        let should_stop = || stopwatch.wall() >= timeout || parent() != caller;
        let usual = Bounds::default();
        let bounds = Bounds {
            steps_max: u64::MAX,
            memory_bytes_max: task.memory_bytes.unwrap_or(usual.memory_bytes_max),
            threads: self.jobs.threads(),
            should_stop: &should_stop,
            ..usual
        };
        // If this write fails, writing the final response fails too, and reports the error.
        let on_violation = || drop(send("{\"violated\":true}\n"));
        let caller = Caller { ask: Box::new(ask), on_violation: &on_violation };
        Ok(binding::check(task, operations, &bounds, caller)?.to_json())
    }
}

fn send(text: &str) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(text.as_bytes())?;
    stdout.flush()
}

/// Sends a query to the model defined in Python and returns its reply. The bindings enforce the timeout.
fn ask(question: &str) -> Result<String, String> {
    let mut answer = String::new();
    match send(&[question, "\n"].concat()).and_then(|()| io::stdin().read_line(&mut answer)) {
        Ok(1..) => Ok(answer),
        _ => Err("has closed the connection".to_owned()),
    }
}

/// Returns the parent process ID, which changes when the parent exits.
#[cfg(unix)]
fn parent() -> u32 {
    std::os::unix::process::parent_id()
}

#[cfg(not(unix))]
fn parent() -> u32 {
    0
}
