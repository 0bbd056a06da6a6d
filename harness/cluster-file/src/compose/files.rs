//! Selects the files of a Compose project. Wherever the Compose tool would choose them itself, it does.

use std::path::{Path, PathBuf};

/// The names that Compose looks for. It prefers the first, and its versions disagree about the others.
const USUAL_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// Returns true for a file that Squall reads as the output of Compose.
pub(super) fn is_json(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "json")
}

/// Returns true if `docker compose` finds this file in its directory without `--file`.
fn is_default(path: &Path) -> bool {
    let present: Vec<_> =
        USUAL_NAMES.into_iter().filter(|name| path.with_file_name(name).is_file()).collect();
    present
        .first()
        .is_some_and(|name| path.ends_with(name) && (present.len() == 1 || *name == USUAL_NAMES[0]))
}

/// Returns the arguments for `--file`, or nothing if Compose chooses. Any other file gets the override file of its own name.
pub(super) fn explicit(path: &Path) -> Vec<PathBuf> {
    if is_default(path) {
        return Vec::new();
    }
    let overrides = ["override.yaml", "override.yml"].map(|ending| path.with_extension(ending));
    [path.to_owned()].into_iter().chain(overrides.into_iter().find(|file| file.is_file())).collect()
}

/// Returns the files in `COMPOSE_FILE`, which may be set in `.env`.
fn listed_in_variable(path: &Path) -> Vec<PathBuf> {
    let in_file = || {
        let text = squall_files::read_text(path.with_file_name(".env")).ok()?;
        Some(text.lines().find_map(|line| line.split_once("COMPOSE_FILE="))?.1.to_owned())
    };
    let list = std::env::var("COMPOSE_FILE").ok().or_else(in_file).unwrap_or_default();
    let names = list.split([':', ';', ',', '"', '\'']).map(str::trim).filter(|name| !name.is_empty());
    names.map(|name| path.with_file_name(name)).collect()
}

/// Returns a note if `docker compose --file` with this file alone would run another project.
pub(super) fn note(path: &Path) -> Option<String> {
    let names = |files: Vec<PathBuf>| {
        let names = files.iter().filter_map(|file| file.file_name()).map(|name| name.to_string_lossy());
        names.collect::<Vec<_>>().join(", ")
    };
    match explicit(path) {
        files if files.len() > 1 => Some(format!("these Compose files were merged: {}", names(files))),
        files if files.is_empty() && !listed_in_variable(path).is_empty() => {
            Some("COMPOSE_FILE has selected the Compose files".into())
        }
        _ => None,
    }
}
