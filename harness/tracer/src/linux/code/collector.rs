//! Records which sites the runs of a soak have reached, and translates them into functions and source lines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use squall_model::code_coverage::{
    CodeCoverage, CoverageObstacle, CoveredExecutable, CoveredFile, CoveredFunction,
};

use super::code_map::{CodeMap, Function};
use super::lines::SourceLine;

/// The code coverage that many programs collect together, on any number of threads.
#[derive(Debug, Default)]
pub struct CoverageCollector(Mutex<Collected>);

#[derive(Debug, Default)]
struct Collected {
    /// The file name and the sites of each executable that has started, by its id.
    executables: BTreeMap<u64, (String, Arc<ReachedSites>)>,
    /// The executables that have listened on a socket. The others are tools that a start script has called.
    servers: BTreeSet<u64>,
    unmeasured: BTreeMap<String, CoverageObstacle>,
    has_stopped: bool,
}

/// The sites of one executable that have been reached.
#[derive(Debug)]
pub(super) struct ReachedSites {
    map: Arc<CodeMap>,
    log: Mutex<SiteLog>,
}

#[derive(Debug)]
pub(super) struct SiteLog {
    pub(super) is_reached: Vec<bool>,
    /// The reached sites, oldest first.
    pub(super) order: Vec<usize>,
}

impl CoverageCollector {
    fn collected(&self) -> MutexGuard<'_, Collected> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives up the measurement, because breakpoints have changed a run.
    pub fn stop(&self) {
        self.collected().has_stopped = true;
    }

    /// Returns true if the measurement has been given up.
    pub fn has_stopped(&self) -> bool {
        self.collected().has_stopped
    }

    /// Returns the coverage so far.
    pub fn coverage(&self) -> CodeCoverage {
        let collected = self.collected();
        let mut coverage = CodeCoverage { executables: Vec::new(), unmeasured: collected.unmeasured.clone() };
        for (id, (name, sites)) in &collected.executables {
            let (name, is_server) = (name.clone(), collected.servers.contains(id));
            // Breakpoints may have kept every server from listening.
            if collected.has_stopped && (is_server || collected.servers.is_empty()) {
                coverage.unmeasured.insert(name, CoverageObstacle::ChangedRun);
            } else if is_server {
                let is_reached = sites.log().is_reached.clone();
                coverage.executables.push(CoveredExecutable {
                    name,
                    id: format!("{id:016x}"),
                    files: sites.files(&is_reached),
                });
            }
        }
        coverage
    }

    pub(super) fn sites_of(&self, name: &str, map: &Arc<CodeMap>) -> Arc<ReachedSites> {
        let new = || {
            let log = SiteLog { is_reached: vec![false; map.sites.len()], order: Vec::new() };
            (name.into(), Arc::new(ReachedSites { map: Arc::clone(map), log: log.into() }))
        };
        Arc::clone(&self.collected().executables.entry(map.id).or_insert_with(new).1)
    }

    /// Records that an executable has listened on a socket.
    pub(super) fn note_server(&self, name: &str, map: Result<&CodeMap, CoverageObstacle>) {
        let mut collected = self.collected();
        match map {
            Ok(map) => collected.servers.extend([map.id]),
            Err(obstacle) => collected.unmeasured.extend([(name.into(), obstacle)]),
        }
    }
}

impl SiteLog {
    pub(super) fn add(&mut self, site: usize) {
        if !std::mem::replace(&mut self.is_reached[site], true) {
            self.order.push(site);
        }
    }
}

impl ReachedSites {
    pub(super) fn log(&self) -> MutexGuard<'_, SiteLog> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the coverage of each source file in which a function begins.
    fn files(&self, is_reached: &[bool]) -> Vec<CoveredFile> {
        let map = &self.map;
        let mut lines: BTreeMap<SourceLine, bool> = BTreeMap::new();
        for (site, is_reached) in map.sites.iter().zip(is_reached) {
            site.lines.iter().for_each(|line| *lines.entry(*line).or_default() |= is_reached);
        }
        let first_lines: BTreeSet<SourceLine> =
            map.functions.iter().filter_map(|one| one.first_line).collect();
        let (mut files, mut positions) = (BTreeMap::<_, CoveredFile>::new(), BTreeMap::new());
        for function in &map.functions {
            let index = function.first_line.map(|line| line.file);
            let functions = &mut files.entry(index).or_default().functions;
            let position = *positions.entry((index, &function.name)).or_insert(functions.len());
            let line = function.first_line.map(|line| line.number);
            if position == functions.len() {
                functions.push(CoveredFunction {
                    name: function.name.clone(),
                    line,
                    bytes: 0,
                    has_run: false,
                });
            }
            let covered = &mut functions[position];
            covered.line = covered.line.min(line);
            covered.bytes += function.bytes;
            covered.has_run |= is_reached[function.sites.start]
                || body(map, function, &first_lines).iter().any(|line| lines[line]);
        }
        for (line, has_run) in lines {
            if let Some(file) = files.get_mut(&Some(line.file)) {
                file.lines.insert(line.number, has_run);
            }
        }
        let with_path = |(index, file): (Option<usize>, CoveredFile)| CoveredFile {
            path: index.map(|index| map.files[index].clone()),
            ..file
        };
        let mut files: Vec<CoveredFile> = files.into_iter().map(with_path).collect();
        files.sort_by(|one, other| one.path.cmp(&other.path));
        files
    }
}

/// Returns lines that run only if the function does, even where it is inlined: those between its first line and that of
/// the next function. The first line of a closure also runs when the closure is created, so it counts only if there is
/// no other.
fn body(map: &CodeMap, function: &Function, first_lines: &BTreeSet<SourceLine>) -> Vec<SourceLine> {
    let Some(first) = function.first_line else { return Vec::new() };
    let next = first_lines.range(first..).nth(1);
    let lines = map.sites[function.sites.clone()].iter().flat_map(|site| &site.lines);
    let later: Vec<SourceLine> =
        lines.filter(|line| line.file == first.file && **line > first).copied().collect();
    if later.is_empty() {
        return vec![first];
    }
    later.into_iter().filter(|line| next.is_none_or(|next| line < next)).collect()
}
