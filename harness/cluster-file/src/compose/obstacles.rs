//! Collects everything that keeps a Compose file from running, so that the user can fix it all in one pass.

/// The problems found so far, each with the services that have it.
#[derive(Debug, Default)]
pub(super) struct Obstacles(Vec<(String, Vec<String>)>);

impl Obstacles {
    /// Returns the result of a step for the whole file, or records its error.
    pub(super) fn of_file<T>(&mut self, result: Result<T, String>) -> Option<T> {
        result.map_err(|problem| self.0.push((problem, Vec::new()))).ok()
    }

    /// Returns the result of a step for one service, or records its error.
    pub(super) fn of_service<T>(&mut self, name: &str, result: Result<T, String>) -> Option<T> {
        let record = |problem| match self.0.iter_mut().find(|(known, _)| *known == problem) {
            Some((_, services)) => services.push(name.into()),
            None => self.0.push((problem, vec![name.into()])),
        };
        result.map_err(record).ok()
    }

    /// Returns an error that lists all problems, if there are any.
    pub(super) fn finish(self) -> Result<(), String> {
        let describe = |(problem, services): (String, Vec<String>)| match &services[..] {
            [] => problem,
            [name] => format!("service {name}: {problem}"),
            names => format!("services {}: {problem}", names.join(", ")),
        };
        let problems: Vec<_> = self.0.into_iter().map(describe).collect();
        match &problems[..] {
            [] => Ok(()),
            [problem] => Err(problem.clone()),
            all => Err(format!("it has {} problems:\n- {}", all.len(), all.join("\n- "))),
        }
    }
}
