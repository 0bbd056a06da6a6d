//! Hands a Compose project to another machine: as options for the Compose tool there, or as JSON if it has none.
//!
//! That machine has a copy of one directory, at another path. The JSON therefore refers to its files by relative paths.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::files;
use super::project::{self, Project};

/// The Compose file of a cluster.
#[derive(Debug)]
pub struct ComposeFile {
    /// The absolute path.
    pub path: PathBuf,
}

impl ComposeFile {
    /// Returns the directory in which Compose runs, without links.
    pub fn directory(&self) -> PathBuf {
        without_links(self.path.parent().unwrap_or(&self.path))
    }

    /// Returns the options with which `docker compose`, in that directory, selects the services that Squall runs.
    pub fn tool_options(&self) -> Vec<String> {
        let option =
            |file: &PathBuf| format!("--file=./{}", file.file_name().unwrap_or_default().to_string_lossy());
        if files::is_json(&self.path) {
            // Compose has already removed the services of inactive profiles.
            return vec![option(&self.path), "--profile=*".into()];
        }
        files::explicit(&self.path).iter().map(option).collect()
    }

    /// Returns the names of the variables that the project takes from Squall's environment, except those that every
    /// machine has.
    ///
    /// # Errors
    ///
    /// Returns an error if Compose is not installed or rejects the file.
    pub fn variables(&self) -> Result<Vec<String>, String> {
        let project = Project::read(&self.path)?;
        let mut names = project::variable_names(&self.path)?;
        names.extend(
            project
                .secrets
                .values()
                .chain(project.configs.values())
                .filter_map(|content| content.environment.clone()),
        );
        names.extend(["COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR"].map(String::from));
        names.retain(|name| {
            std::env::var_os(name).is_some() && !["HOME", "PATH", "PWD", "USER"].contains(&name.as_str())
        });
        Ok(names)
    }

    /// Returns the project as JSON that needs neither Compose nor variables, for a machine that has a copy of `root`.
    /// That directory must contain the Compose file, and its path must have no links.
    ///
    /// # Errors
    ///
    /// Returns an error if Compose is not installed or rejects the file.
    pub fn portable_json(&self, root: &Path) -> Result<String, String> {
        let (project, mut json) = (Project::read(&self.path)?, project::json(&self.path)?);
        let directory = self.directory();
        let relocate = |owner: &mut Value, pointer: &str| {
            if let Some(Value::String(path)) = owner.pointer_mut(pointer) {
                *path = relocated(Path::new(path), &directory, root).to_string_lossy().into_owned();
            }
        };
        for service in entries(&mut json, "services") {
            relocate(service, "/build/context");
            let volumes = service.get_mut("volumes").and_then(Value::as_array_mut).into_iter().flatten();
            volumes.filter(|volume| volume["type"] == "bind").for_each(|volume| relocate(volume, "/source"));
        }
        entries(&mut json, "volumes").for_each(|volume| relocate(volume, "/driver_opts/device"));
        for (key, contents) in [("secrets", &project.secrets), ("configs", &project.configs)] {
            entries(&mut json, key).for_each(|content| relocate(content, "/file"));
            for (name, content) in contents {
                let Some(variable) = &content.environment else { continue };
                if let Some(text) = content.text.clone().or_else(|| std::env::var(variable).ok()) {
                    json[key][name] = json!({"content": text});
                }
            }
        }
        Ok(format!("{json:#}\n").replace('$', "$$"))
    }
}

/// Returns the values of a table of the project, which may be absent.
fn entries<'a>(project: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    project.get_mut(key).and_then(Value::as_object_mut).into_iter().flat_map(|table| table.values_mut())
}

/// Returns the path that leads from `directory` to the same file in any copy of `root`, or else an absolute path.
fn relocated(path: &Path, directory: &Path, root: &Path) -> PathBuf {
    // This also leaves a URL or a device such as `tmpfs` as it is.
    if path.is_relative() && !directory.join(path).exists() {
        return path.to_owned();
    }
    // A job carries the targets of links.
    let path = without_links(&directory.join(path));
    let mut relative = PathBuf::from(".");
    for above in directory.ancestors().take_while(|above| above.starts_with(root)) {
        if let Ok(below) = path.strip_prefix(above) {
            return relative.join(below);
        }
        relative.push("..");
    }
    path
}

/// Follows the links in the part of an absolute path that exists.
fn without_links(path: &Path) -> PathBuf {
    let resolve = |above: &Path| {
        let (real, rest) = (above.canonicalize().ok()?, path.strip_prefix(above).ok()?);
        Some(real.components().chain(rest.components()).collect())
    };
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.to_owned())
}
