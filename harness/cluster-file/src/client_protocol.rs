//! The `[client]` table of a cluster file: the protocol that clients use, and the workloads it supports.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use squall_workloads::application::APPLICATION;

use squall_clients::http_client::HttpProtocol;
use squall_clients::workloads::SERVED_WORKLOADS;
use squall_clients::workloads::{CONVERGENCE, OF_PROGRAMS};

/// The protocol that clients use to talk to the servers.
#[derive(Clone, Debug)]
pub enum ClientProtocol {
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
    Redis {
        /// False if the servers do not support compare-and-set.
        cas: Option<bool>,
        /// The keys that this client does not use. Released files may contain any key.
        unused: Vec<String>,
    },
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Http,
    Command,
    Redis,
}

/// The key that every `[client]` table has.
#[derive(Deserialize)]
#[serde(expecting = "a table with the key `kind`")]
struct AnyTable {
    kind: Kind,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CommandTable {
    /// `"command"`, `"http"` or `"redis"`.
    #[serde(rename = "kind")]
    _kind: IgnoredAny,
    /// For the kind `"command"`, the command that starts the client program.
    command: CommandLine,
    /// If `false`, clients issue plain writes instead of compare-and-set.
    cas: Option<bool>,
}

#[derive(Deserialize)]
struct RedisTable {
    #[serde(rename = "kind")]
    _kind: IgnoredAny,
    #[serde(flatten)]
    keys: BTreeMap<String, toml::Value>,
}

/// Deserializes the table `[client]` of the cluster file `text`, or else `[replicas.client]`.
fn client_table<T: DeserializeOwned>(text: &str, is_of_replicas: bool) -> Result<T, toml::de::Error> {
    #[derive(Deserialize)]
    struct WithClient<T> {
        client: T,
    }
    #[derive(Deserialize)]
    struct WithReplicas<T> {
        replicas: WithClient<T>,
    }
    if is_of_replicas {
        toml::from_str::<WithReplicas<T>>(text).map(|file| file.replicas.client)
    } else {
        toml::from_str::<WithClient<T>>(text).map(|file| file.client)
    }
}

/// A command line split into arguments. The first one is the program.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct CommandLine(Vec<String>);

impl CommandLine {
    /// Creates a command line from its arguments. Returns `None` if the list is empty.
    pub fn new(words: Vec<String>) -> Option<Self> {
        (!words.is_empty()).then_some(Self(words))
    }

    pub fn words(&self) -> &[String] {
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
    /// Reads the table `[client]` of the cluster file `text`, or else `[replicas.client]`.
    ///
    /// The kind is read in a pass of its own. Serde would buffer the table for a tagged enum, and errors would lose
    /// their line and key.
    pub fn parse(text: &str, is_of_replicas: bool) -> Result<Self, toml::de::Error> {
        Ok(match client_table::<AnyTable>(text, is_of_replicas)?.kind {
            Kind::Http => Self::Http(client_table(text, is_of_replicas)?),
            Kind::Command => {
                let CommandTable { command, cas, .. } = client_table(text, is_of_replicas)?;
                Self::Command { command, cas }
            }
            Kind::Redis => {
                let RedisTable { mut keys, .. } = client_table(text, is_of_replicas)?;
                let cas = keys.get("cas").and_then(toml::Value::as_bool);
                if cas.is_some() {
                    keys.remove("cas");
                }
                Self::Redis { cas, unused: keys.into_keys().collect() }
            }
        })
    }

    /// Returns the command that starts the client, if it is a program.
    pub fn command(&self) -> Option<&CommandLine> {
        if let Self::Command { command, .. } = self { Some(command) } else { None }
    }

    /// Returns each key of the table that has no effect, with the reason.
    pub fn unused_keys(&self) -> Vec<(String, &'static str)> {
        match self {
            Self::Http(http) => http.unused_keys(),
            Self::Command { .. } => Vec::new(),
            Self::Redis { unused, .. } => {
                let reason = "the only setting of a Redis client is cas = false";
                unused.iter().map(|key| (format!("client.{key}"), reason)).collect()
            }
        }
    }

    /// Validates the `[client]` table. Returns an error message, or `None` if it is valid.
    pub fn mistake(&self) -> Option<String> {
        if let Self::Http(http) = self { http.mistake() } else { None }
    }

    /// Returns true unless the `[client]` table shows that `function` is unsupported.
    pub fn has(&self, function: &str) -> bool {
        match self {
            Self::Http(http) => http.has(function),
            Self::Command { cas, .. } | Self::Redis { cas, .. } => function != "cas" || *cas != Some(false),
        }
    }

    /// Returns each workload's name and the requests it needs that `[client]` does not define. For a client program,
    /// missing functions are detected only at run time.
    pub fn workloads(&self) -> Vec<(&'static str, Vec<&'static str>)> {
        let lacks = |function: &&str| !self.has(function);
        let common = SERVED_WORKLOADS.into_iter().chain([CONVERGENCE]);
        let mut all: Vec<_> = common
            .map(|(name, functions)| (name, functions.iter().copied().filter(lacks).collect()))
            .collect();
        if matches!(self, Self::Command { .. }) {
            all.extend(OF_PROGRAMS.map(|name| (name, Vec::new())));
            all.push((APPLICATION, Vec::new()));
        }
        all
    }
}
