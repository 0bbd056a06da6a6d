//! Reads the environment variables that configure a trial, and builds the command that reruns its test.

use std::ops::Range;
use std::path::Path;
use std::{env, fs};

use squall_engine::trial::shell_quote;
use squall_files::results::test_name;
use squall_pipeline::invocation::PATCHED_VARIABLE;
use squall_pipeline::seed_text::{parse_seed, parse_seeds};

/// Cargo's options that select what is built, without a value and with one.
const BUILD_FLAGS: [&str; 4] = ["--all-features", "--no-default-features", "--release", "-r"];
const BUILD_OPTIONS: [&str; 5] = ["--features", "-F", "--profile", "--manifest-path", "--target"];

/// Returns the command that runs the current test again; outside of tests, the command that runs this program.
/// `needs_cli` adds the feature that `SQUALL_COMMAND` needs.
pub(super) fn test_command(needs_cli: bool) -> String {
    let program = if env::var_os(PATCHED_VARIABLE).is_some() { "squall" } else { "cargo" };
    let mut words: Vec<String> = env::args().collect();
    if let Some(name) = test_name() {
        let is_ignored = words.iter().any(|word| word == "--ignored" || word == "--include-ignored");
        words = [program, "test", &name].map(String::from).into();
        words.extend(cargo_options().unwrap_or_default());
        if needs_cli && !words.iter().any(|word| word.contains("squall/cli")) {
            words.extend(["--features", "squall/cli"].map(String::from));
        }
        words.extend(
            ["--", "--exact"].into_iter().chain(is_ignored.then_some("--include-ignored")).map(String::from),
        );
    }
    words.iter().map(|word| shell_quote(word)).collect::<Vec<_>>().join(" ")
}

/// Returns the options with which Cargo has built this test. Only Linux shows them, in the parent process.
fn cargo_options() -> Option<Vec<String>> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let parent = Path::new("/proc").join(status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim());
    let line = fs::read_to_string(parent.join("cmdline")).ok()?;
    let mut options = build_options(line.split('\0'))?;
    // Cargo runs a test in the directory of its package.
    if !fs::read_link(parent.join("cwd")).ok()?.starts_with(env::current_dir().ok()?) {
        options.extend(["-p".to_owned(), env::var("CARGO_PKG_NAME").ok()?]);
    }
    Some(options)
}

/// Returns the options of `cargo test` that build what this command of Cargo or nextest does, or `None` for any other
/// command.
fn build_options<'a>(command: impl Iterator<Item = &'a str>) -> Option<Vec<String>> {
    let mut words = command.take_while(|word| *word != "--");
    let is_nextest = match Path::new(words.next()?).file_name()?.to_str()? {
        "cargo-nextest" => true,
        program if program.ends_with("cargo") => false,
        _ => return None,
    };
    let mut options = Vec::new();
    while let Some(word) = words.next() {
        let (name, value) = match word.split_at_checked(2) {
            Some(("-F", features)) if !features.is_empty() => ("-F", Some(features.trim_start_matches('='))),
            _ => word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value))),
        };
        let name = match name {
            // Nextest has profiles of its own.
            "--profile" if is_nextest => continue,
            "--cargo-profile" if is_nextest => "--profile",
            name => name,
        };
        if BUILD_OPTIONS.contains(&name) {
            options.extend([name, value.or_else(|| words.next())?].map(String::from));
        } else if BUILD_FLAGS.contains(&word) {
            options.push(word.to_owned());
        }
    }
    Some(options)
}

/// Returns true if this thread runs a test in an executable that Cargo has built for tests, and named `NAME-HASH`.
pub(super) fn is_cargo_test() -> bool {
    let program = env::current_exe().unwrap_or_default();
    let hash = program.file_stem().and_then(|name| Some(name.to_str()?.rsplit_once('-')?.1));
    hash.is_some_and(|hash| hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
        && test_name().is_some()
}

/// Returns the command line that re-executes this binary with only the current test.
pub(super) fn own_command() -> Vec<String> {
    let program = env::current_exe().expect("a program knows its file").to_string_lossy().into();
    let arguments: Vec<String> = match std::thread::current().name() {
        Some(name) if name != "main" => {
            [name, "--exact", "--nocapture", "--include-ignored", "--test-threads=1"].map(Into::into).into()
        }
        _ => env::args().skip(1).collect(),
    };
    [program].into_iter().chain(arguments).collect()
}

/// Returns the names of the user's crates: the crate that defines `T`, the package under test and the test binary.
pub(super) fn own_crates<T>() -> Vec<String> {
    let of_type = std::any::type_name::<T>().split(':').next().map(Into::into);
    let program = env::current_exe()
        .ok()
        .and_then(|path| Some(path.file_name()?.to_str()?.rsplit_once('-')?.0.to_owned()));
    let all = [of_type, env::var("CARGO_PKG_NAME").ok(), program].into_iter().flatten();
    all.map(|name| name.replace('-', "_")).filter(|name| !name.starts_with("squall")).collect()
}

/// Returns the seeds in `SQUALL_SEED` or `SQUALL_SEEDS`, if one of them is set.
pub(super) fn seeds() -> Option<Range<u64>> {
    if let Ok(seed) = env::var("SQUALL_SEED") {
        let seed = parse_seed(&seed).unwrap_or_else(|| panic!("SQUALL_SEED is not a seed: {seed:?}"));
        return Some(seed..seed + 1);
    }
    let seeds = env::var("SQUALL_SEEDS").ok()?;
    Some(
        parse_seeds(&seeds)
            .unwrap_or_else(|| panic!("SQUALL_SEEDS is not a range of seeds such as 0..100: {seeds:?}")),
    )
}

/// Returns true if `SQUALL_LOG` is set to request a run's log.
pub(super) fn wants_log() -> bool {
    let Ok(level) = env::var("SQUALL_LOG") else { return false };
    let is_level = level.parse::<tracing::level_filters::LevelFilter>().is_ok();
    assert!(is_level, "SQUALL_LOG is not a level: {level:?}; use error, warn, info, debug or trace");
    true
}

#[cfg(test)]
mod tests {
    use super::build_options;

    #[test]
    fn the_build_options_of_cargo_and_nextest_are_kept() {
        for (command, expected) in [
            (
                "/bin/cargo test x --features a --profile=quick -r -- --target t",
                Some("--features a --profile quick -r"),
            ),
            ("cargo-nextest nextest run --profile ci -Fsim --no-fail-fast", Some("-F sim")),
            (
                "/bin/cargo-nextest nextest run --cargo-profile quick --all-features",
                Some("--profile quick --all-features"),
            ),
            ("gdb --features a", None),
        ] {
            assert_eq!(
                build_options(command.split(' ')).map(|options| options.join(" ")).as_deref(),
                expected
            );
        }
    }
}
