//! Creates a fully simulatable copy of a project's tokio, so that the project can be tested unmodified.
//!
//! In the patched copy, an unbiased `select!` is deterministic and `block_in_place` works on simulated hosts. On Linux,
//! tokio keeps its own sockets and files: they are simulated at a lower layer during a trial, and are real otherwise.
//! On other platforms, they are replaced with the `squall-host` types.
//!
//! The copy is built from the sources that cargo has already fetched, so it matches the project's version and features
//! and needs no git server. The `squall-host` sources become a module of the copy, and a small second package
//! re-exports that module as `squall-host`. Neither package adds a dependency, so cargo can use them as path overrides,
//! which leave `Cargo.lock` unchanged.

use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::json;
use siphasher::sip::SipHasher13;
use squall_files::results::StoreError;
use squall_pipeline::store::{SourceFiles, read_sources, write_sources};

/// A source patch: the file, the string to find, and its replacement.
type Change = (&'static str, &'static str, &'static str);

/// The patches required to simulate tokio.
const CHANGES: [Change; 3] = [
    ("src/lib.rs", "pub mod net;", "#[path = \"net/mod.rs\"] pub mod squall_net;"),
    ("src/lib.rs", "pub mod fs;", "#[path = \"fs/mod.rs\"] pub mod squall_fs;"),
    // `select!` and `watch` use a seeded RNG. Removing this process-wide counter makes the seed deterministic.
    ("src/loom/std/mod.rs", "COUNTER.fetch_add(1, Relaxed)", "0_u32"),
];

/// Optional patches that let the simulator skip idle hosts. If any fails to match, none is applied and runs are slower.
const SKIPPING: [Change; 3] = [
    (
        "src/runtime/time/source.rs",
        "fn deadline_to_tick(&self, t: Instant) -> u64 {",
        concat!(
            r#"fn deadline_to_tick(&self, t: Instant) -> u64 { #[cfg(feature = "test-util")] "#,
            "crate::squall_host::wakeups::report_deadline(t);"
        ),
    ),
    // A no-op patch that checks for a function added in tokio 1.41.
    ("src/runtime/metrics/runtime.rs", "pub fn global_queue_depth(", "pub fn global_queue_depth("),
    (
        "src/squall_host/wakeups.rs",
        "-> Option<usize> {\n    None",
        "-> Option<usize> {\n    Some(_runtime.metrics().global_queue_depth())",
    ),
];

/// Optional patches that support `block_in_place` on simulated hosts. If any fails to match, none is applied and
/// `block_in_place` panics on those hosts.
const IN_PLACE: [Change; 5] = [
    (
        "src/task/blocking.rs",
        "crate::runtime::scheduler::block_in_place(f)",
        concat!(
            r#"#[cfg(feature = "test-util")] return "#,
            "crate::runtime::scheduler::current_thread::in_place::block_in_place(f); ",
            "crate::runtime::scheduler::block_in_place(f)"
        ),
    ),
    (
        "src/runtime/scheduler/current_thread/mod.rs",
        "/// Executes tasks on the current thread",
        r#"#[cfg(all(feature = "test-util", feature = "rt-multi-thread"))] pub(crate) mod in_place;"#,
    ),
    // A no-op patch that checks for the fields that `in_place.rs` initializes.
    ("src/runtime/scheduler/current_thread/mod.rs", SCHEDULER_LITERAL, SCHEDULER_LITERAL),
    (
        "src/runtime/context.rs",
        "pub(super) fn set_scheduler<",
        "pub(super) fn without_scheduler<R>(f: impl FnOnce() -> R) -> R { CONTEXT.with(|c| c.scheduler.without(f)) }
        pub(super) fn set_scheduler<",
    ),
    (
        "src/runtime/context/scoped.rs",
        "impl<T> Scoped<T> {",
        "impl<T> Scoped<T> { pub(super) fn without<R>(&self, f: impl FnOnce() -> R) -> R {
            struct Reset<'a, T>(&'a Cell<*const T>, *const T);
            impl<T> Drop for Reset<'_, T> { fn drop(&mut self) { self.0.set(self.1) } }
            let _reset = Reset(&self.inner, self.inner.replace(ptr::null()));
            f()
        }",
    ),
];

const SCHEDULER_LITERAL: &str =
    "CurrentThread {\n            core,\n            notify: Notify::new(),\n        }";

/// The `cfg` predicate for platforms with simulated system calls, where tokio keeps its own sockets and files.
const SYSTEM_IS_SIMULATED: &str = r#"all(target_os = "linux", target_env = "gnu", target_pointer_width = "64",
    any(target_arch = "x86_64", target_arch = "aarch64"), not(target_feature = "crt-static"))"#;

/// The source of the replacement `squall-host` package. Its file and TCP types are tokio's on every platform. It keeps
/// its own `UdpSocket`, because `Hosts` need a socket outside a trial.
const HOST_EXPORTS: &str = r"pub use tokio::squall_host::*;
#[cfg(KEEPS_MODULES)] pub use tokio::fs;
#[cfg(KEEPS_MODULES)] pub mod net {
    pub use tokio::net::{TcpListener, TcpSocket, TcpStream, ToSocketAddrs, lookup_host, tcp};
    pub use tokio::squall_host::net::*;
}
";

/// Code appended to tokio's `lib.rs`.
const EXPORTS: &str = r#"
#[cfg(feature = "test-util")] pub mod squall_host;
#[cfg(feature = "test-util")] mod squall_durability;
#[cfg(not(KEEPS_MODULES))] mod squall_modules;
#[cfg(not(KEEPS_MODULES))] pub use squall_modules::{fs, net};
#[cfg(KEEPS_MODULES)] pub use squall_net as net;
#[cfg(all(feature = "fs", KEEPS_MODULES))] pub use squall_fs as fs;
"#;

/// The reason why a project's tokio cannot be patched.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PatchError {
    #[error("this project does not depend on Squall; add it with `cargo add squall --dev`")]
    WithoutSquall,
    #[error(
        "this project has several versions of {0}; `cargo tree --duplicates` shows which packages need them"
    )]
    SeveralVersions(&'static str),
    #[error(
        "cannot patch tokio {version}, because its {file} does not contain `{text}`; update Squall, or choose another tokio \
         with `cargo update tokio --precise VERSION`"
    )]
    UnknownTokio { version: String, file: &'static str, text: &'static str },
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A project, as `cargo metadata` describes it.
#[derive(Debug, Deserialize)]
pub(crate) struct Project {
    packages: Vec<Package>,
    target_directory: PathBuf,
}

#[derive(Debug, Deserialize)]
struct Package {
    name: String,
    version: String,
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(Debug, Deserialize)]
struct Dependency {
    name: String,
    req: String,
    features: Vec<String>,
    path: Option<PathBuf>,
    /// The dependency's source, such as `git+https://host/squall?tag=v1`.
    source: Option<String>,
    /// The registry index URL, or `None` for the default registry.
    registry: Option<String>,
}

impl Dependency {
    /// Formats the dependency as a `Cargo.toml` line.
    fn line(&self) -> String {
        let mut keys = vec![("version", json!(self.req)), ("features", json!(self.features))];
        keys.extend(self.path.iter().map(|path| ("path", json!(path))));
        keys.extend(self.registry.iter().map(|index| ("registry-index", json!(index))));
        if let Some(git) = self.source.as_ref().and_then(|source| source.strip_prefix("git+")) {
            let git = git.split_once('#').map_or(git, |(wanted, _commit)| wanted);
            let (url, query) = git.split_once('?').unwrap_or((git, ""));
            keys.push(("git", json!(url)));
            keys.extend(query.split_once('=').map(|(kind, name)| (kind, json!(without_escapes(name)))));
        }
        let keys: Vec<String> = keys.iter().map(|(key, value)| format!("{key} = {value}")).collect();
        format!("{} = {{ {} }}\n", self.name, keys.join(", "))
    }
}

/// Percent-decodes a URL query value: `fix%2Fdisk` becomes `fix/disk`.
fn without_escapes(name: &str) -> String {
    let mut parts = name.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        match part
            .split_at_checked(2)
            .and_then(|(code, rest)| Some((u8::from_str_radix(code, 16).ok()?, rest)))
        {
            Some((byte, rest)) => bytes.extend([byte].into_iter().chain(rest.bytes())),
            None => bytes.extend(format!("%{part}").bytes()),
        }
    }
    String::from_utf8_lossy(&bytes).into()
}

impl Project {
    /// Returns the target directory for builds with the patched tokio, which is separate from production builds.
    pub(crate) fn build_directory(&self) -> PathBuf {
        self.target_directory.join("simulation")
    }

    /// Writes the patched tokio and `squall-host` packages if they do not exist yet. Returns their parent directory.
    pub(crate) fn patch(&self) -> Result<PathBuf, PatchError> {
        let (host, tokio) = (self.package("squall-host")?, self.package("tokio")?);
        let host_sources = host.sources()?;
        let mut patched = patched_tokio(&tokio.version, tokio.sources()?, &host_sources)?;
        for (path, source) in self.package("squall-durability")?.sources()? {
            patched.extend(module_path("squall_durability", &path).map(|path| (path, source)));
        }
        let mut files: SourceFiles =
            patched.into_iter().map(|(path, text)| (Path::new("tokio").join(path), text)).collect();
        files.insert("host/Cargo.toml".into(), host.plain_manifest());
        files.insert("host/src/lib.rs".into(), HOST_EXPORTS.replace("KEEPS_MODULES", SYSTEM_IS_SIMULATED));
        let mut hasher = SipHasher13::new();
        files.hash(&mut hasher);
        let directory = self.build_directory().join(format!("patched-{:016x}", hasher.finish()));
        write_sources(&directory, &files)?;
        Ok(directory)
    }

    fn package(&self, name: &'static str) -> Result<&Package, PatchError> {
        match self.packages.iter().filter(|package| package.name == name).collect::<Vec<_>>()[..] {
            [] => Err(PatchError::WithoutSquall),
            [package] => Ok(package),
            _ => Err(PatchError::SeveralVersions(name)),
        }
    }
}

impl Package {
    fn sources(&self) -> Result<SourceFiles, StoreError> {
        read_sources(self.manifest_path.parent().expect("a manifest is in a directory"))
    }

    /// Returns a standalone manifest (outside any workspace) with this package's name, version and dependencies.
    fn plain_manifest(&self) -> String {
        let Self { name, version, dependencies, .. } = self;
        let lines: String = dependencies.iter().map(Dependency::line).collect();
        format!(
            "[package]\nname = {name:?}\nversion = {version:?}\nedition = \"2021\"\n[workspace]\n[dependencies]\n{lines}"
        )
    }
}

/// Returns the path in tokio of a crate's source file, as a part of the module with this name.
fn module_path(module: &str, path: &Path) -> Option<PathBuf> {
    let path = path.strip_prefix("src").ok()?;
    Some(Path::new("src").join(module).join(if path == Path::new("lib.rs") {
        Path::new("mod.rs")
    } else {
        path
    }))
}

/// Returns tokio's source files with the patches applied and the `squall-host` sources added.
fn patched_tokio(
    version: &str,
    mut tokio: SourceFiles,
    host: &SourceFiles,
) -> Result<SourceFiles, PatchError> {
    replace_all(&mut tokio, &CHANGES).map_err(|(file, text, _)| PatchError::UnknownTokio {
        version: version.into(),
        file,
        text,
    })?;
    for (path, source) in host {
        let Some(path) = module_path("squall_host", path) else { continue };
        let source = source.replace("crate::", "crate::squall_host::").replace("tokio::", "crate::");
        let source = source.replace("squall_durability::", "crate::squall_durability::");
        tokio.insert(path, source);
    }
    let _ = replace_all(&mut tokio, &SKIPPING);
    if replace_all(&mut tokio, &IN_PLACE).is_ok() {
        tokio.insert(
            "src/runtime/scheduler/current_thread/in_place.rs".into(),
            include_str!("in_place.rs").into(),
        );
    }
    // Tokio's own code keeps using the real modules.
    for source in tokio.values_mut() {
        for (before, module) in
            [("crate::", "net"), ("crate::", "fs"), ("crate::{", "net"), ("crate::{", "fs")]
        {
            *source = source.replace(&format!("{before}{module}"), &format!("{before}squall_{module}"));
        }
    }
    tokio.insert("src/squall_modules.rs".into(), include_str!("modules.rs").into());
    // When tokio is compiled for a build script, the `test-util` feature is off.
    let exports = EXPORTS
        .replace("KEEPS_MODULES", &format!(r#"any(not(feature = "test-util"), {SYSTEM_IS_SIMULATED})"#));
    let root = tokio.entry("src/lib.rs".into()).or_default();
    *root = format!("#![allow(warnings)] {root}{exports}");
    Ok(tokio)
}

/// Applies all patches or none. On failure, returns the first patch whose search string was not found.
fn replace_all(files: &mut SourceFiles, changes: &[Change]) -> Result<(), Change> {
    let is_missing =
        |(file, text, _): &&Change| !files.get(Path::new(file)).is_some_and(|source| source.contains(text));
    if let Some(change) = changes.iter().find(is_missing) {
        return Err(*change);
    }
    for (file, text, replacement) in changes {
        files.entry(file.into()).and_modify(|source| *source = source.replace(text, replacement));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An optional patch that fails to match silently disables its feature, so only this test would catch the mistake.
    #[test]
    fn every_change_fits_the_tokio_of_this_workspace() {
        let mut cargo = std::process::Command::new(env!("CARGO"));
        let metadata = cargo.args(["metadata", "--locked", "--format-version", "1"]).output().expect("cargo");
        let project: Project =
            serde_json::from_slice(&metadata.stdout).unwrap_or_else(|_| panic!("{metadata:?}"));
        let sources = |name| project.package(name).expect("a dependency").sources().expect("its files");
        let patched = patched_tokio("", sources("tokio"), &sources("squall-host")).expect("a known tokio");
        for (file, _, replacement) in SKIPPING.into_iter().chain(IN_PLACE) {
            assert!(patched[Path::new(file)].contains(replacement), "{file} lacks {replacement}");
        }
    }

    #[test]
    fn a_dependency_keeps_its_source() {
        for (key, source, expected) in [
            ("source", "registry+https://github.com/rust-lang/crates.io-index", ""),
            ("source", "git+file:///squall", r#", git = "file:///squall""#),
            (
                "source",
                "git+ssh://host/squall?branch=fix%2Fdisk#12ab",
                r#", git = "ssh://host/squall", branch = "fix/disk""#,
            ),
            ("registry", "sparse+https://own/", r#", registry-index = "sparse+https://own/""#),
            ("path", "/squall", r#", path = "/squall""#),
        ] {
            let described = json!({"name": "a", "req": "^1", "features": [], key: source});
            let line = serde_json::from_value::<Dependency>(described).expect("a dependency").line();
            assert_eq!(line, format!("a = {{ version = \"^1\", features = []{expected} }}\n"));
        }
    }

    #[test]
    fn a_tokio_that_has_changed_is_refused() {
        let tokio = SourceFiles::from([("src/lib.rs".into(), "pub mod net;".into())]);
        let error = patched_tokio("1.999.0", tokio, &SourceFiles::new()).expect_err("a pattern is missing");
        assert!(
            error
                .to_string()
                .contains("tokio 1.999.0, because its src/lib.rs does not contain `pub mod fs;`")
        );
    }
}
