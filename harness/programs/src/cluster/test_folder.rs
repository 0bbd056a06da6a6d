//! A directory of the host with test commands, or with templates that have them.

use std::path::Path;
use std::{fs, io};

use squall_workloads::test_commands::{CommandKind, test_commands};

/// Lists the test commands in a directory.
pub(super) fn commands(folder: &Path) -> Result<Vec<String>, String> {
    let mut names = files(folder).map_err(|error| format!("tests: {}: {error}", folder.display()))?;
    names.retain(|name| is_command(name));
    // Without commands of its own, the directory is one of test templates.
    if names.iter().any(|name| !name.contains('/')) {
        names.retain(|name| !name.contains('/'));
    }
    names.sort_unstable();
    if !test_commands(names.iter().map(String::as_str)).has_drivers() {
        let folder = folder.display();
        return Err(format!(
            "tests: {folder} has no executable file whose name begins with parallel_driver_, serial_driver_ or singleton_driver_"
        ));
    }
    Ok(names)
}

/// Lists the files of a directory, and the entries of the directories in it.
pub(super) fn files(folder: &Path) -> io::Result<Vec<String>> {
    let list = |folder: &Path| -> io::Result<Vec<String>> {
        fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    };
    let (templates, mut names): (Vec<_>, Vec<_>) =
        list(folder)?.into_iter().partition(|name| folder.join(name).is_dir());
    for template in templates {
        names.extend(list(&folder.join(&template))?.iter().map(|name| format!("{template}/{name}")));
    }
    Ok(names)
}

/// Returns true if a path below a directory of tests is that of a command.
pub(super) fn is_command(name: &str) -> bool {
    CommandKind::of(name).is_some() && !name.starts_with("helper_") && name.matches('/').count() <= 1
}
