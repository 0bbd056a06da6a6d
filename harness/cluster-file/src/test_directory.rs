//! Finds test commands in a host directory, either directly or in test template subdirectories.

use std::path::Path;
use std::{fs, io};

use squall_workloads::test_commands::{CommandKind, test_commands};

/// Lists the test commands in a directory.
pub(crate) fn commands(directory: &Path) -> Result<Vec<String>, String> {
    let mut names = files(directory).map_err(|error| format!("tests: {}: {error}", directory.display()))?;
    names.retain(|name| is_command(name));
    // Subdirectories are treated as test templates only if there are no top-level commands.
    if names.iter().any(|name| !name.contains('/')) {
        names.retain(|name| !name.contains('/'));
    }
    names.sort_unstable();
    if !test_commands(names.iter().map(String::as_str)).has_drivers() {
        let directory = directory.display();
        return Err(format!(
            "tests: {directory} has no executable file whose name begins with parallel_driver_, serial_driver_ or singleton_driver_"
        ));
    }
    Ok(names)
}

/// Lists the files in a directory and the entries of its immediate subdirectories.
pub(crate) fn files(directory: &Path) -> io::Result<Vec<String>> {
    let list = |directory: &Path| -> io::Result<Vec<String>> {
        fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    };
    let (templates, mut names): (Vec<_>, Vec<_>) =
        list(directory)?.into_iter().partition(|name| directory.join(name).is_dir());
    for template in templates {
        names.extend(list(&directory.join(&template))?.iter().map(|name| format!("{template}/{name}")));
    }
    Ok(names)
}

/// Returns true if `name`, a path relative to the test directory, is a test command.
pub(crate) fn is_command(name: &str) -> bool {
    CommandKind::of(name).is_some() && !name.starts_with("helper_") && name.matches('/').count() <= 1
}
