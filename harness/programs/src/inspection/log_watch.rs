//! Reads the servers' logs while they run: checks the cluster file's rules, and notices elections.
//!
//! A server may log a decision before it has stored it, and rightly forget it in a crash. Squall cannot know which fsync
//! covers a line. Unless a rule says that its lines are kept, contradicting one after a crash is only a suspicion, and only
//! if the server had sent something while nothing could have delayed the fsync.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_checker::{CheckKind, Violation};
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::log_rules::LogRule;
use squall_engine::facts::{
    Announcement, AnnouncementParser, Check, CheckState, Finding, GapCause, LeaderPattern, QuotedLine,
    Remedy, Role, Suspicion, SuspicionKind, is_listed, kind_of_broken_rule, without_colours,
};
use squall_engine::trial::RunResult;

use super::leader_pattern::leader_pattern;
use super::rule_state::{Breach, KEYS_MAX, RuleState};
use crate::running::whole_lines::WHOLE_LINE_BYTES_MAX;

/// A server that has sent something must run on for this long, because a fault may have stopped it just before an fsync.
const SETTLING_US: u64 = 2_000;

/// How far a server's lines are known to describe durable state.
#[derive(Clone, Copy, Debug, Default)]
struct Durability {
    durable_us: Option<u64>,
    /// When the server first sent something that has not been evaluated.
    sent_us: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct LogWatch {
    cluster: Arc<ClusterFile>,
    rules: Vec<RuleState>,
    /// The kinds of violation that do not end the run.
    known: Vec<String>,
    servers: Vec<Durability>,
    parser: AnnouncementParser,
    /// The servers that have written about each numbered subject, such as "node 2".
    authors: BTreeMap<u64, BTreeSet<usize>>,
    /// The first announcement of leadership in each term.
    leaders: BTreeMap<u64, QuotedLine>,
    two_leaders: Option<(u64, [QuotedLine; 2])>,
    /// The rule that Squall may offer to the user, and whether all lines have obeyed it.
    offer: Option<(RuleState, bool)>,
    elections: u64,
    /// The first line that did not obey each rule, and the first that did so doubtfully, with the name of the rule.
    breaches: Vec<(String, Breach)>,
    has_long_line: bool,
}

impl LogWatch {
    pub(crate) fn new(cluster: &Arc<ClusterFile>, known: &[String]) -> Self {
        Self {
            rules: cluster.log_rules.iter().cloned().map(RuleState::new).collect(),
            known: known.to_vec(),
            servers: vec![Durability::default(); cluster.machines() as usize],
            parser: AnnouncementParser::new((1..=cluster.machines()).map(|node| cluster.name(node))),
            authors: BTreeMap::new(),
            leaders: BTreeMap::new(),
            two_leaders: None,
            offer: None,
            elections: 0,
            breaches: Vec::new(),
            has_long_line: false,
            cluster: Arc::clone(cluster),
        }
    }

    /// Returns true once a line has certainly broken a rule that is not listed as known.
    pub(crate) fn ends_run(&self) -> bool {
        self.breaches.iter().any(|(name, breach)| {
            !breach.is_doubtful() && !is_listed(&self.known, &kind_of_broken_rule(name))
        })
    }

    /// Records that a line was too long to be read.
    pub(crate) fn note_long_line(&mut self) {
        self.has_long_line = true;
    }

    /// Reads a line of the server with this index. Returns true if it announces that this server is the leader.
    pub(crate) fn note_line(&mut self, server: usize, time_us: u64, text: &str) -> bool {
        let text = if text.contains('\x1b') { without_colours(text) } else { text.into() };
        let line = QuotedLine { server, time_us, text: text.trim_end().into() };
        let (name, durable_us) =
            (&self.cluster.members[server].placement.name, self.servers[server].durable_us);
        let mut is_ruled = false;
        for state in &mut self.rules {
            let matches = state.matches;
            if let Err(breach) = state.add(name, &line, durable_us)
                && !self
                    .breaches
                    .iter()
                    .any(|(name, old)| *name == state.rule.name && old.is_doubtful() == breach.is_doubtful())
            {
                self.breaches.push((state.rule.name.clone(), breach));
            }
            is_ruled |= state.matches > matches && state.rule.value.iter().any(|name| name == "server");
        }
        let announced =
            self.parser.parse(server, &line.text).filter(|one| self.is_of_own_leadership(server, one));
        self.elections += u64::from(announced.is_some());
        // If the user has a rule about who writes such lines, it knows better what a term is.
        if let Some(term) = announced.and_then(|one| one.term)
            && !is_ruled
        {
            self.note_leader(term, &line);
        }
        if let Some((state, is_obeyed)) = &mut self.offer
            && ["term", "Term", "TERM"].iter().any(|word| text.contains(word))
        {
            *is_obeyed &= state.add(&self.cluster.members[server].placement.name, &line, durable_us).is_ok();
        }
        announced.is_some()
    }

    fn is_of_own_leadership(&mut self, server: usize, announced: &Announcement) -> bool {
        let is_own = announced.subject.is_none_or(|number| {
            let authors = self.authors.entry(number).or_default();
            authors.insert(server);
            authors.len() == 1
        });
        is_own && announced.role == Role::Leader && server < self.cluster.servers as usize
    }

    fn note_leader(&mut self, term: u64, line: &QuotedLine) {
        if self.leaders.is_empty() {
            let rule = leader_pattern(&line.text, term).and_then(|pattern| LogRule::one_leader(&pattern));
            self.offer = rule.map(|rule| (RuleState::new(rule), true));
        }
        let has_room = self.leaders.len() < KEYS_MAX;
        match self.leaders.entry(term) {
            Entry::Vacant(entry) if has_room => _ = entry.insert(line.clone()),
            Entry::Occupied(first) if first.get().server != line.server => {
                self.two_leaders.get_or_insert((term, [first.get().clone(), line.clone()]));
            }
            Entry::Vacant(_) | Entry::Occupied(_) => {}
        }
    }

    /// Records that a server has sent data to another machine, or replied to a client.
    pub(crate) fn note_output(&mut self, server: usize, now_us: u64) {
        self.servers[server].sent_us.get_or_insert(now_us);
    }

    /// Evaluates the server's last output. `delayed_us` is the last time at which an fsync or a fault held the server up.
    pub(crate) fn advance(&mut self, server: usize, now_us: u64, delayed_us: Option<u64>) {
        let own = &mut self.servers[server];
        if Some(own.sent_us.unwrap_or(u64::MAX)) <= delayed_us {
            own.sent_us = None;
        }
        own.durable_us = own.sent_us.take_if(|sent_us| *sent_us + SETTLING_US <= now_us).or(own.durable_us);
    }

    /// Records that a server has crashed or exited.
    pub(crate) fn note_stop(&mut self, server: usize) {
        let durable_us = self.servers[server].durable_us;
        self.servers[server].sent_us = None;
        let offered = self.offer.as_mut().map(|(state, _)| state);
        for state in self.rules.iter_mut().chain(offered) {
            state.note_stop(server, durable_us);
        }
    }

    /// Makes every rule forget a server's lines, because the server may have lost synced data.
    pub(crate) fn forget(&mut self, server: usize) {
        let offered = self.offer.as_mut().map(|(state, _)| state);
        for state in self.rules.iter_mut().chain(offered) {
            state.forget(server, None);
        }
    }

    /// Quotes two lines, each with its server and time.
    fn quote(&self, lines: &[QuotedLine; 2]) -> String {
        let quote = |line: &QuotedLine| {
            let name = &self.cluster.members[line.server].placement.name;
            format!("{name} logged {:?} at {} ms", line.text, line.time_us / 1_000)
        };
        format!("{}, and {}", quote(&lines[0]), quote(&lines[1]))
    }

    /// Adds to the result whether each rule was performed, and the lines that have not obeyed it.
    fn complete_rules(&mut self, outcome: &mut RunResult) {
        let RunResult { findings, check_results, .. } = outcome;
        for state in &self.rules {
            let name = &state.rule.name;
            let result = if self.has_long_line || state.has_dropped_key {
                CheckState::not_performed(Remedy::FixFailure, "it has skipped lines")
            } else if state.matches == 0 {
                CheckState::not_performed(Remedy::Configuration, "no line matched its pattern")
            } else {
                CheckState::Held
            };
            check_results.set(Check::LogRule(name.clone()), result);
            if state.has_dropped_key {
                let words = format!(
                    "the log rule {name} has checked only its first {KEYS_MAX} keys; lower --duration, or narrow its pattern"
                );
                findings.add(Finding::Undecided { words });
            }
        }
        if self.has_long_line && !self.rules.is_empty() {
            let limit = WHOLE_LINE_BYTES_MAX >> 10;
            let words = format!(
                "the log rules have skipped a line of more than {limit} KiB; make the server log shorter lines"
            );
            findings.add(Finding::Undecided { words });
        }
        for (name, breach) in std::mem::take(&mut self.breaches) {
            match breach {
                Breach::Contradiction { claim, lines, is_doubtful: false } => {
                    let message =
                        format!("{claim}, which breaks the log rule {name}: {}", self.quote(&lines));
                    findings.add(Violation::new(
                        CheckKind::LogRule.name(),
                        &kind_of_broken_rule(&name),
                        message,
                    ));
                    findings.add(Finding::Contradiction { kind: kind_of_broken_rule(&name), lines: *lines });
                    check_results.set(Check::LogRule(name), CheckState::Failed);
                }
                Breach::Contradiction { claim, lines, is_doubtful: true } => {
                    let (kind, server) =
                        (SuspicionKind::LogRule, &self.cluster.members[lines[0].server].placement.name);
                    let message = format!(
                        "{claim}: {}. That breaks the log rule {name} if {server} must remember its line after a restart; \
                         if so, set after_crash = \"keep\"",
                        self.quote(&lines)
                    );
                    findings.add(Finding::Suspicion(Suspicion { kind, subject: name, message }));
                    findings.add(Finding::Contradiction { kind: kind.name().into(), lines: *lines });
                }
                Breach::NoNumber(text) => {
                    let words = format!(
                        "the log rule {name} has captured {text:?} for `never_decreases`; capture an integer, as in (?<index>\\d+)"
                    );
                    findings.add_gaps(GapCause::Setup, [words]);
                }
            }
        }
    }

    /// Adds what the logs have shown to the result of the run.
    pub(crate) fn complete(&mut self, outcome: &mut RunResult) {
        outcome.activity.get_or_insert_default().logged_elections = self.elections;
        self.complete_rules(outcome);
        let unobservable = [
            (
                SuspicionKind::TwoLeaders,
                self.leaders.is_empty(),
                "no line outside the log rules announced a leader's term",
            ),
            (SuspicionKind::LogRule, self.rules.is_empty(), "the cluster file has no log rule"),
        ];
        for (kind, is_blind, reason) in unobservable {
            if is_blind && self.cluster.fail_on.contains(&kind) {
                outcome
                    .check_results
                    .set(Check::Suspicion(kind), CheckState::not_performed(Remedy::Configuration, reason));
            }
        }
        let findings = &mut outcome.findings;
        let is_each_subject_one_server = self.authors.values().all(|authors| authors.len() == 1);
        if let Some((term, lines)) = self.two_leaders.take()
            && is_each_subject_one_server
        {
            let (kind, message) =
                (SuspicionKind::TwoLeaders, format!("two servers claim term {term}: {}", self.quote(&lines)));
            findings.add(Finding::Suspicion(Suspicion { kind, subject: String::new(), message }));
            findings.add(Finding::Contradiction { kind: kind.name().into(), lines });
        }
        if let Some((state, is_obeyed)) = self.offer.take().filter(|(state, _)| state.matches > 0)
            && self.cluster.servers > 1
        {
            findings.add(Finding::LeaderPattern(LeaderPattern {
                pattern: state.rule.pattern().into(),
                is_obeyed,
            }));
        }
    }
}
