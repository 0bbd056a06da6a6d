//! The `[client]` table of a cluster file: the protocol that clients use, and the workloads it supports.

use serde::Deserialize;

use crate::clients::http_client::HttpProtocol;
use crate::clients::served_guarantees::{CONVERGENCE, OF_PROGRAMS};
use crate::clients::served_workloads::SERVED_WORKLOADS;

/// The protocol that clients use to talk to the servers.
#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub(crate) enum ClientProtocol {
    /// HTTP, with one request template per function.
    Http(HttpProtocol),
    /// A client program that reads each operation as a JSON line and responds with a JSON line.
    Command {
        /// The command that starts the program.
        command: CommandLine,
        /// False if the servers do not support compare-and-set.
        cas: Option<bool>,
    },
    /// The Redis protocol (RESP).
    Redis,
}

/// A command line split into arguments. The first one is the program.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct CommandLine(Vec<String>);

impl CommandLine {
    /// Creates a command line from its arguments. Returns `None` if the list is empty.
    pub(crate) fn new(words: Vec<String>) -> Option<Self> {
        (!words.is_empty()).then_some(Self(words))
    }

    pub(crate) fn words(&self) -> &[String] {
        &self.0
    }
}

impl TryFrom<String> for CommandLine {
    type Error = String;

    fn try_from(command: String) -> Result<Self, String> {
        let words = shlex::split(&command).filter(|words| !words.is_empty());
        words.map(Self).ok_or_else(|| format!("the command is empty or has an unclosed quote: {command}"))
    }
}

impl ClientProtocol {
    /// Validates the `[client]` table. Returns an error message, or `None` if it is valid.
    pub(crate) fn mistake(&self) -> Option<String> {
        if let Self::Http(http) = self { http.mistake() } else { None }
    }

    /// Returns true unless the `[client]` table shows that `function` is unsupported.
    pub(crate) fn has(&self, function: &str) -> bool {
        match self {
            Self::Http(http) => http.has(function),
            Self::Command { cas: Some(false), .. } => function != "cas",
            Self::Command { .. } | Self::Redis => true,
        }
    }

    /// Returns each workload's name and the requests it needs that `[client]` does not define. For a client program,
    /// missing functions are detected only at run time.
    pub(crate) fn workloads(&self) -> Vec<(&'static str, Vec<&'static str>)> {
        let lacks = |function: &&str| !self.has(function);
        let common = SERVED_WORKLOADS.into_iter().chain([CONVERGENCE]);
        let mut all: Vec<_> = common
            .map(|(name, functions)| (name, functions.iter().copied().filter(lacks).collect()))
            .collect();
        if matches!(self, Self::Command { .. }) {
            all.extend(OF_PROGRAMS.map(|name| (name, Vec::new())));
        }
        all
    }
}
