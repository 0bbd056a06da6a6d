//! `squall init`: writes a starter cluster file and client, with comments that explain what to fill in.

use std::path::Path;

use clap::{Args, ValueEnum};
use squall_files::results::create_file;
use squall_pipeline::programs::{NODE_DECLARATIONS, compose_services};

use super::console::Console;
use super::exit::Exit;

/// The default Compose file names.
const COMPOSE_FILES: [&str; 5] =
    ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml", "compose.json"];
/// The port to put in the cluster file if no Compose service publishes one.
const PORT: u16 = 8080;

/// The parts of the starter files that depend on the kind of system.
struct Starter {
    workload: &'static str,
    client_table: &'static str,
    client_name: &'static str,
    client: &'static str,
}

const STORE: Starter = Starter {
    workload: r#"# EDIT: the workload that clients run. client.py lists the workloads and their methods.
# To test your own operations and invariants instead, start again with `squall init --application`.
workload = "append""#,
    client_table: r#"command = "python3 client.py {host} {client-port}"
# cas = false    # for the register workload, if the server does not support compare-and-set

# An HTTP server does not need client.py. For the register workload, you can use this instead:
#   kind = "http"
#   read = { get = "/{key}", missing = 404 }
#   write = { put = "/{key}", json = "{value}" }"#,
    client_name: "client.py",
    client: include_str!("first_client.py"),
};

const APPLICATION: Starter = Starter {
    workload: "# client.py declares the operations and the rules.\nworkload = \"application\"",
    client_table: r#"command = "python3 client.py {host}:{client-port}""#,
    client_name: "client.py",
    client: include_str!("application_client.py"),
};

const NODE_APPLICATION: Starter = Starter {
    workload: "# client.mjs declares the operations and the rules.\nworkload = \"application\"",
    client_table: r#"command = "node client.mjs {host}:{client-port}""#,
    client_name: "client.mjs",
    client: include_str!("application_client.mjs"),
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Language {
    Python,
    Javascript,
}

/// Create a starter cluster.toml and client.py for your server or Compose file
#[derive(Args, Debug)]
pub(super) struct InitCommand {
    /// Write a client with your own operations and invariants, instead of one for a data store
    #[arg(long)]
    application: bool,
    /// The language of an application's client [default: javascript next to a package.json, and otherwise python]
    #[arg(long, requires = "application")]
    language: Option<Language>,
}

impl InitCommand {
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let cluster = match COMPOSE_FILES.into_iter().find(|name| Path::new(name).is_file()) {
            Some(name) => cluster_of_compose(name)?,
            None => include_str!("cluster.toml").into(),
        };
        let usual = if Path::new("package.json").is_file() { Language::Javascript } else { Language::Python };
        let language = self.application.then(|| self.language.unwrap_or(usual));
        let starter = match language {
            None => STORE,
            Some(Language::Python) => APPLICATION,
            Some(Language::Javascript) => NODE_APPLICATION,
        };
        let cluster =
            cluster.replace("@WORKLOAD@", starter.workload).replace("@CLIENT@", starter.client_table);
        let mut files = vec![("cluster.toml", cluster), (starter.client_name, starter.client.into())];
        if language == Some(Language::Javascript) {
            files.push((
                "squall-client.d.ts",
                format!("declare module \"squall-client\" {{\n{NODE_DECLARATIONS}}}\n"),
            ));
        }
        for (name, _) in &files {
            let is_free = Path::new(name).symlink_metadata().is_err();
            anyhow::ensure!(
                is_free,
                "{name} exists, and nothing was written; run `squall init` in a new directory, or move that file"
            );
        }
        for (name, text) in &files {
            create_file(Path::new(name), text.as_bytes())?;
        }
        let names: Vec<_> = files.iter().map(|(name, _)| *name).collect();
        let (last, others) = names.split_last().expect("there are files");
        Console::new(false, false).say(format!(
            "wrote {} and {last}; change the lines that are marked with EDIT, and then try:\n  squall run cluster.toml --nemesis none", others.join(", ")
        ));
        Ok(Exit::Valid)
    }
}

/// Generates a cluster file that adds clients to a Compose file. Clients use the services that have the first published
/// port.
fn cluster_of_compose(name: &str) -> anyhow::Result<String> {
    let services = compose_services(Path::new(name)).map_err(|words| anyhow::anyhow!("{name}: {words}"))?;
    let port = services.iter().find_map(|(_, port)| *port);
    let role = |(service, own): &(String, _)| format!("roles.{service:?}.clients = {}", *own == port);
    let roles: Vec<String> = services.iter().map(role).collect();
    let text = include_str!("compose.toml")
        .replace("@FILE@", name)
        .replace("@PORT@", &port.unwrap_or(PORT).to_string());
    Ok(text.replace("@ROLES@", &roles.join("\n")))
}
