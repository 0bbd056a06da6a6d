//! The environment in which programs run: a sandbox, or the host in real-time mode.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::test_suite::PYTEST_PLUGINS;
use squall_tracer::{Command, ContainerFiles, DATA_DIRECTORY};

use crate::running::assertion_file::FILE_NAME;
use crate::snapshots::logged::{LoggedAssertions, LoggedMachine};
use crate::snapshots::replay_log::Slot;

/// The directory inside a sandbox where programs write their assertions.
const ASSERTIONS: &str = "/squall/assertions";
/// The files of the Python package `squall_client`.
const PYTHON_PACKAGE: [(&str, &str); 8] = [
    ("__init__.py", include_str!("squall_client/__init__.py")),
    ("_application.py", include_str!("squall_client/_application.py")),
    ("_client.py", include_str!("squall_client/_client.py")),
    ("_declarations.py", include_str!("squall_client/_declarations.py")),
    ("_exceptions.py", include_str!("squall_client/_exceptions.py")),
    ("_history.py", include_str!("squall_client/_history.py")),
    ("_http.py", include_str!("squall_client/_http.py")),
    ("_model.py", include_str!("squall_client/_model.py")),
];
/// The type declarations of the Node.js package `squall-client`.
pub const NODE_DECLARATIONS: &str = include_str!("squall-client/index.d.ts");
/// The files of that package.
const NODE_PACKAGE: [(&str, &str); 10] = [
    ("index.d.ts", NODE_DECLARATIONS),
    ("application.js", include_str!("squall-client/application.js")),
    ("client.js", include_str!("squall-client/client.js")),
    ("errors.js", include_str!("squall-client/errors.js")),
    ("history.js", include_str!("squall-client/history.js")),
    ("http.js", include_str!("squall-client/http.js")),
    ("index.js", include_str!("squall-client/index.js")),
    ("json.js", include_str!("squall-client/json.js")),
    ("model.js", include_str!("squall-client/model.js")),
    ("package.json", include_str!("squall-client/package.json")),
];

#[derive(Debug)]
pub(crate) struct Site {
    pub(crate) machine: Option<LoggedMachine>,
    /// The container's file system, if the machine is a container.
    pub(crate) container: Option<Arc<ContainerFiles>>,
    /// The data directory, as seen by the programs.
    pub(crate) data: PathBuf,
    assertions: PathBuf,
}

impl Site {
    pub(crate) fn sandbox(machine: LoggedMachine) -> Self {
        Self {
            machine: Some(machine),
            container: None,
            data: DATA_DIRECTORY.into(),
            assertions: ASSERTIONS.into(),
        }
    }

    pub(crate) fn on_host(data: PathBuf, assertions: PathBuf) -> Self {
        Self { machine: None, container: None, data, assertions }
    }

    /// Makes the Python module `squall_client` importable by `command`.
    pub(crate) fn with_python_module(&self, command: Command) -> Result<Command, String> {
        let directory = self.assertions.with_file_name("python");
        self.install(&directory, "squall_client", &PYTHON_PACKAGE)?;
        Ok(command.append_path("PYTHONPATH", &directory))
    }

    /// Makes the plugin `squall_pytest` importable by `command`, if that runs a project's tests.
    pub(crate) fn with_pytest_plugin(
        &self,
        command: Command,
        cluster: &ClusterFile,
    ) -> Result<Command, String> {
        if cluster.test_suite.is_none() {
            return Ok(command);
        }
        let directory = Path::new(PYTEST_PLUGINS);
        self.install(directory, "squall_pytest", &[("__init__.py", include_str!("squall_pytest.py"))])?;
        Ok(command.append_path("PYTHONPATH", directory))
    }

    /// Makes the Node.js package `squall-client` importable by `command`.
    pub(crate) fn with_node_package(&self, command: Command) -> Result<Command, String> {
        // `import` ignores `NODE_PATH`, but searches every directory up to the root. If the host has that directory,
        // it may be read-only or a link that leaves the sandbox.
        let top = Path::new("/node_modules");
        if self.machine.is_some() && top.symlink_metadata().is_err() {
            return self.install(top, "squall-client", &NODE_PACKAGE).map(|()| command);
        }
        let directory = self.assertions.with_file_name("node_modules");
        self.install(&directory, "squall-client", &NODE_PACKAGE)?;
        Ok(command.append_path("NODE_PATH", &directory))
    }

    /// Writes a package into `directory`, unless it is there already.
    #[expect(clippy::disallowed_methods, reason = "the files belong to a machine under test")]
    fn install(&self, directory: &Path, name: &str, files: &[(&str, &str)]) -> Result<(), String> {
        let write = |reached: &Path| {
            let package = reached.join(name);
            if package.exists() {
                return Ok(());
            }
            fs::create_dir_all(&package)
                .and_then(|()| files.iter().try_for_each(|(file, text)| fs::write(package.join(file), text)))
                .map_err(|error| format!("has no module {name}: {error}"))
        };
        match &self.machine {
            Some(machine) => machine.attempt((), |machine| write(&machine.path(directory))),
            None => write(directory),
        }
    }

    /// Creates the assertion file for the program `name`, and sets the environment variables through which Antithesis
    /// SDKs and scripts find it.
    pub(crate) fn with_assertions(
        &self,
        name: &str,
        command: Command,
    ) -> Result<(Command, LoggedAssertions), String> {
        let directory = self.assertions.join(name);
        let assertions = Slot::of_assertions(self.machine.as_ref(), &directory)?;
        let command = command.env("ANTITHESIS_SDK_LOCAL_OUTPUT", directory.join(FILE_NAME));
        Ok((command.env("ANTITHESIS_OUTPUT_DIR", directory), assertions))
    }
}
