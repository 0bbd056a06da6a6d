//! Finds the files and variables from which Compose resolves a project, so that another machine can do the same.
//!
//! Compose does not list them, and its output no longer has `env_file`, `extends` or `include`. As in a command, any word
//! that names a file therefore counts.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::files::{is_json, possible_additions};
use super::is_compose_file;

/// The maximum number of files that are searched for the names of others.
const SEARCHED_MAX: usize = 100;

/// Returns the files, and the names of the variables that are set in Squall's own environment.
pub(crate) fn of(path: &Path) -> (Vec<PathBuf>, BTreeSet<String>) {
    let (mut files, mut variables) = (vec![path.to_owned()], BTreeSet::new());
    if is_json(path) {
        return (files, variables);
    }
    files.extend(possible_additions(path));
    variables.extend(["COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR"].map(String::from));
    for index in 0..SEARCHED_MAX {
        let Some(file) = files.get(index).filter(|file| index == 0 || is_compose_file(file)).cloned() else {
            continue;
        };
        let text = fs::read_to_string(&file).unwrap_or_default().replace("$$", "");
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        let words = lines.clone().flat_map(|line| line.split([' ', '"', '\'', ',', '[', ']', '{', '}']));
        for named in
            words.filter(|word| !word.starts_with('/')).chain([".env"]).map(|word| file.with_file_name(word))
        {
            if named.is_file() && !files.contains(&named) {
                files.push(named);
            }
        }
        for reference in lines.flat_map(|line| line.split('$').skip(1)) {
            let is_part = |letter: &char| letter.is_ascii_alphanumeric() || *letter == '_';
            variables.insert(reference.trim_start_matches('{').chars().take_while(is_part).collect());
        }
    }
    variables.retain(|name: &String| std::env::var_os(name).is_some());
    (files, variables)
}
