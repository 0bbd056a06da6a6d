//! Names the servers of a cluster file for the header of a report.

use std::path::{Path, PathBuf};

use squall_programs::ClusterFile;

/// The maximum number of different programs that are named.
const NAMED_MAX: usize = 3;

/// Returns the programs of the servers and the path of their file: `python3 server.py (cluster.toml)`. A container has the
/// name of its service. `files` are the inputs of the cluster, which tell a script from the other arguments.
pub(super) fn of_servers(cluster: &ClusterFile, path: &Path, files: &[PathBuf]) -> String {
    let file_name = |word: &String| word.rsplit('/').next().unwrap_or_default().to_owned();
    let mut names: Vec<String> = Vec::new();
    for role in cluster.members.iter().map(|member| &member.role) {
        let name = if role.container.is_some() {
            role.name.clone()
        } else {
            let mut words = role.command.words().iter().map(file_name);
            let program = words.next();
            let script = words.find(|word| !word.is_empty() && files.iter().any(|file| file.ends_with(word)));
            program.into_iter().chain(script).collect::<Vec<_>>().join(" ")
        };
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let others = names.split_off(names.len().min(NAMED_MAX)).len();
    let others = if others == 0 { String::new() } else { format!(" and {others} more") };
    format!("{}{others} ({})", names.join(", "), path.display())
}
