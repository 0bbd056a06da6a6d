//! Runs a client program without any servers, to ask for its declarations or to query its model.
//!
//! The program runs in a sandbox and in simulated time, as it does in a run. It cannot reach the host's network, and
//! its responses are reproducible.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use squall_checker::model_program::Ask;
use squall_engine::trial::RunContext;
use squall_tracer::Routes;
use squall_workloads::application::{ModelProgram, unwrap_numbers, wrap_numbers};

use crate::clients::line_client::{ANSWER_BYTES_MAX, remove_library_output};
use crate::running::node_program::{NodeProgram, NodeTime};
use crate::running::program_run::ProgramRun;
use crate::running::progress::Stage;
use crate::servers::setup::{STEP, lone_machine};
use crate::servers::site::Site;
use squall_cluster_file::cluster_file::ClusterFile;
use squall_files::TemporaryDirectory;

/// The timeout for each response.
const RESPONSE_MAX: Duration = Duration::from_mins(1);

/// A response line, or an error that is phrased to follow "the client".
type Response = Result<String, String>;

/// The client program of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct LoneClient {
    pub(crate) cluster: Arc<ClusterFile>,
    pub(crate) is_in_real_time: bool,
}

/// A running client program. It needs a thread of its own, because programs share their thread's network namespace.
struct ClientThread {
    /// Carries each request, and `None` at the end.
    requests: Sender<Option<String>>,
    responses: Receiver<Response>,
    thread: Option<JoinHandle<()>>,
}

impl ClientThread {
    fn ask(&self, request: &str) -> Response {
        // A thread that has ended has sent the reason first.
        let _ = self.requests.send(Some(request.into()));
        self.responses.recv().unwrap_or_else(|_| Err("has ended".into()))
    }
}

impl Drop for ClientThread {
    fn drop(&mut self) {
        let _ = self.requests.send(None);
        self.thread.take().map(JoinHandle::join);
    }
}

impl ModelProgram for LoneClient {
    fn start(&self) -> Ask {
        let ((requests, incoming), (outgoing, responses), client) = (channel(), channel(), self.clone());
        let thread = Some(std::thread::spawn(move || client.serve(&incoming, &outgoing)));
        let running = ClientThread { requests, responses, thread };
        Box::new(move |request| running.ask(&unwrap_numbers(request)).map(|response| wrap_numbers(&response)))
    }
}

impl LoneClient {
    fn serve(&self, requests: &Receiver<Option<String>>, responses: &Sender<Response>) {
        // The program starts again if the tracer detects a busy loop, and must then see the same requests.
        let asked = RefCell::new(Vec::<String>::new());
        let ended = ProgramRun::make(
            self.cluster.secrets(),
            self.is_in_real_time,
            &RunContext::default(),
            |programs| {
                let mut now = NodeTime::default();
                // A sandbox closes all of this thread's descriptors, which would include the directory's lock.
                let directory = self.is_in_real_time.then(|| TemporaryDirectory::new("client")).transpose();
                let directory = directory.map_err(|error| format!("has no directory: {error}"))?;
                let site = if let Some(directory) = &directory {
                    Site::on_host(directory.path().into(), directory.path().join("assertions"))
                } else {
                    Site::sandbox(lone_machine(&self.cluster, &self.cluster.simulated_ports())?)
                };
                let (mut program, mut asked) = (self.launch(programs, &site)?, asked.borrow_mut());
                for nth in 0.. {
                    if nth == asked.len() {
                        let Ok(Some(request)) = requests.recv() else { break };
                        asked.push(request + "\n");
                    }
                    program.write_input(asked[nth].as_bytes());
                    let response = read_line(programs, &mut program, &mut now)?;
                    if nth + 1 == asked.len() && responses.send(Ok(response)).is_err() {
                        break;
                    }
                }
                Ok(())
            },
        );
        if let Err(error) = ended {
            // The caller may have stopped waiting.
            let _ = responses.send(Err(error));
        }
    }

    fn launch(&self, programs: &Arc<ProgramRun>, site: &Site) -> Result<NodeProgram, String> {
        programs.progress().stage = Stage::Setup;
        let words = self.cluster.client_command().expect("an application has a client program").words();
        let command = self.cluster.clients_command(words, 1, &site.data, &self.cluster.simulated_ports());
        let command = site.with_node_package(site.with_python_module(command)?)?;
        let command = site.with_pytest_plugin(command, &self.cluster)?;
        let mut program = NodeProgram::new(programs).logged("client".into(), false);
        program
            .start_on(site.machine.as_ref(), &command, 0, 1, NodeTime::default())
            .map_err(|error| format!("did not start: {error}"))?;
        if let Some(program) = program.simulated() {
            program.ask((), |program| program.join_network(&Routes::default(), 0, 0));
            program.limit_output(self.cluster.limits.output_bytes());
        }
        Ok(program)
    }
}

/// Runs a program until it has written a line.
fn read_line(programs: &ProgramRun, program: &mut NodeProgram, now: &mut NodeTime) -> Response {
    let (deadline, mut received) = (now.steady + RESPONSE_MAX, Vec::new());
    let failure = loop {
        received.extend(program.run(*now));
        remove_library_output(&mut received);
        let next = program.continues_at(*now).map(|next| next.max(now.steady + STEP));
        now.steady += STEP;
        if received.ends_with(b"\n") {
            return Ok(String::from_utf8_lossy(received.trim_ascii()).into());
        }
        match (program.end(), next.filter(|next| *next <= deadline)) {
            _ if programs.is_cut_off() => {
                break format!("was ended: {}", programs.gaps.first().unwrap_or_default());
            }
            _ if received.len() > ANSWER_BYTES_MAX => {
                break format!("wrote more than {} MiB", ANSWER_BYTES_MAX >> 20);
            }
            (Some(end), _) => break end.to_string(),
            (None, None) => break "did not respond; it must write one line and flush its output".into(),
            (None, Some(next)) => {
                programs.begin_time_slice(1, next);
                now.steady = next;
            }
        }
    };
    Err(failure + &program.stop_node())
}
