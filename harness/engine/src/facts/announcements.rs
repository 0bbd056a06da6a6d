//! Recognizes the phrases with which servers usually log their own role changes.
//!
//! Lines are compared as lowercase words, so `becameLeader`, `became_leader` and "Became the leader" are one phrase. A
//! wrong role misleads more than a missing one, so a line is ignored if it may be negated or about another server.

use std::collections::BTreeSet;

use super::colours::without_colours;
use super::json_line::json_parts;

/// Longer lines are dumps of data rather than announcements.
const LINE_BYTES_MAX: usize = 2_000;
/// The word that stands for punctuation between clauses.
const BREAK: &str = ",";

// In these lists, `|` separates alternatives.
const FILLERS: &str = "a|an|the|as|now|is|has|have|been|just|successfully";
const BECOMING: &str = "became|become|becomes|becoming|entering|entered";
const CHANGING: &str = "transition|transitioned|transitioning|switched|switching|converted|converting|changed|\
    changing|change|promoted|demoted|reverted|reverting|state|role|leader|candidate|follower";
const DOUBTS: &str = "not|no|never|cannot|t|unable|fail|fails|failed|error|if|unless|until|when|whether|before|\
    without|will|would|should|may|might|must|can|could|try|trying|attempting|wait|waiting|ignoring|refusing|skipping|\
    another|other|someone|who|forward|forwarding|forwarded|redirect|redirecting|send|sending|sent|asking";
const DENIALS: &str = "failed|false|aborted|rejected|ignored|skipped|timer|timeout|loop|thread|by";
const SERVER_NOUNS: &str = "node|server|peer|replica|member|n|s";

/// The phrases that do not end in the name of the new role.
const PHRASES: [(&[&str], Role); 9] = [
    (&["won|wins", "election"], Role::Leader),
    (&["election", "won"], Role::Leader),
    (&["acquired|gained", "leadership"], Role::Leader),
    (&["leadership", "acquired"], Role::Leader),
    (&["start|starts|starting|started", "election"], Role::Candidate),
    (&["election", "started"], Role::Candidate),
    (&["step|steps|stepped|stepping", "down"], Role::Follower),
    (&["lost", "leadership"], Role::Follower),
    (&["leadership", "lost"], Role::Follower),
];

/// A server's role in leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    Candidate,
    Follower,
}

impl Role {
    pub fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Candidate => "candidate",
            Self::Follower => "follower",
        }
    }

    /// Returns the kind of the event with which a server takes on this role.
    pub fn event_kind(self) -> &'static str {
        match self {
            Self::Leader => "leader-elected",
            Self::Candidate => "candidate",
            Self::Follower => "step-down",
        }
    }

    pub fn of_event_kind(kind: &str) -> Option<Self> {
        [Self::Leader, Self::Candidate, Self::Follower].into_iter().find(|role| role.event_kind() == kind)
    }
}

/// A role that a server announces in a line of its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Announcement {
    pub role: Role,
    pub term: Option<u64>,
    /// The number in a subject such as "node 2". If several servers write about one number, it could be any of them.
    pub subject: Option<u64>,
}

/// Reads the log lines of a cluster's servers.
#[derive(Clone, Debug)]
pub struct AnnouncementParser {
    /// The words of each server's name.
    names: Vec<Vec<String>>,
}

impl AnnouncementParser {
    pub fn new<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        Self { names: names.into_iter().map(words).collect() }
    }

    /// Returns the role that the server with this index announces for itself, if any.
    pub fn parse(&self, server: usize, line: &str) -> Option<Announcement> {
        let line = may_announce(line).then(|| without_colours(line))?;
        let words = words(&json_parts(&line).map_or_else(|| line.to_string(), |parts| parts.join(BREAK)));
        let (before, role) = announcement(&words)?;
        if role == Role::Leader && named_leader(&words, &self.names).is_some_and(|named| named != server) {
            return None;
        }
        let subject = match named_subject(before, &self.names) {
            Some(named) if named == server => None,
            Some(_) => return None,
            None => server_number(before),
        };
        Some(Announcement { role, term: term(&words), subject })
    }
}

/// Rules out most lines cheaply.
fn may_announce(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    let stems = ["leader", "primary", "master", "candidate", "follower", "secondary", "elect", "step"];
    line.len() <= LINE_BYTES_MAX && stems.iter().any(|stem| line.contains(stem))
}

/// Splits text into lowercase words, numbers and clause breaks, without filler words.
fn words(text: &str) -> Vec<String> {
    let text = text.replace("->", " to ").replace("=>", " to ").replace('→', " to ").replace("I'm", "I am");
    let mut spaced = String::new();
    let mut previous = ' ';
    for letter in text.chars() {
        if previous.is_lowercase() && letter.is_uppercase() || previous.is_numeric() != letter.is_numeric() {
            spaced.push(' ');
        }
        match letter {
            ',' | ';' | '.' | '!' => spaced.extend([" ", BREAK, " "]),
            _ if letter.is_alphanumeric() => spaced.extend(letter.to_lowercase()),
            _ => spaced.push(' '),
        }
        previous = letter;
    }
    spaced.split_whitespace().filter(|word| !is_in(FILLERS, word)).map(String::from).collect()
}

fn is_in(alternatives: &str, word: &str) -> bool {
    alternatives.split('|').any(|alternative| alternative == word)
}

/// Finds the last phrase that announces a role. Returns the words before it in its clause, and the role.
fn announcement(words: &[String]) -> Option<(&[String], Role)> {
    words.rsplit(|word| word == BREAK).find_map(|clause| {
        let (start, (length, role)) =
            (0..clause.len()).find_map(|start| Some((start, phrase(&clause[start..])?)))?;
        let before = &clause[..start];
        let is_about_others = |word: &String| is_in("to|peer|new", word);
        let is_doubtful = before.iter().any(|word| is_in(DOUBTS, word))
            || before.last().is_some_and(is_about_others)
            || clause.get(start + length).is_some_and(|word| is_in(DENIALS, word));
        (!is_doubtful).then_some((before, role))
    })
}

/// Returns the length and the role of the phrase with which `words` start.
fn phrase(words: &[String]) -> Option<(usize, Role)> {
    let starts_with = |pattern: &[&str]| {
        words.len() >= pattern.len() && pattern.iter().zip(words).all(|(choices, word)| is_in(choices, word))
    };
    if let Some((pattern, role)) = PHRASES.iter().find(|(pattern, _)| starts_with(pattern)) {
        return Some((pattern.len(), *role));
    }
    if starts_with(&["elected", "leader"]) {
        // Every member of etcd logs "A elected leader B".
        let names_nobody = words.get(2).is_none_or(|word| is_in("in|at|for|with|term", word));
        return names_nobody.then_some((2, Role::Leader));
    }
    let prefixes: [&[&str]; 6] = [
        &["i", "am", "new"],
        &["i", "am"],
        &[BECOMING, "new"],
        &[BECOMING],
        &[CHANGING, "to"],
        &["new", "state|role"],
    ];
    let length = prefixes.into_iter().find(|prefix| starts_with(prefix))?.len();
    let role = match words.get(length)?.as_str() {
        "leader" | "primary" | "master" => Role::Leader,
        "candidate" => Role::Candidate,
        "follower" | "secondary" => Role::Follower,
        _ => return None,
    };
    // "switching to leader n2" and "entering leader election" announce no role.
    let next = words.get(length + 1).map_or("", String::as_str);
    let names_server = is_in(SERVER_NOUNS, next) || next.parse::<u64>().is_ok();
    let is_other = next == "election" || words[length - 1] == "to" && names_server;
    (!is_other).then_some((length + 1, role))
}

/// Returns the server with whose name the words start.
fn server_at(words: &[String], names: &[Vec<String>]) -> Option<usize> {
    names.iter().position(|name| !name.is_empty() && words.starts_with(name))
}

/// Returns the last server that the words name, other than as the sender of a message.
fn named_subject(words: &[String], names: &[Vec<String>]) -> Option<usize> {
    let starts = (0..words.len()).rev().filter(|start| *start == 0 || words[start - 1] != "from");
    starts.map(|start| &words[start..]).find_map(|rest| server_at(rest, names))
}

/// Returns the server in a field such as `leader=n2`.
fn named_leader(words: &[String], names: &[Vec<String>]) -> Option<usize> {
    words.split(|word| word == "leader").skip(1).find_map(|rest| server_at(rest, names))
}

/// Returns the number if the words end in a subject such as "node 2".
fn server_number(words: &[String]) -> Option<u64> {
    let [.., noun, number] = words else { return None };
    number.parse().ok().filter(|_| is_in(SERVER_NOUNS, noun))
}

/// Returns the term that a line states, unless it states several and does not say which is the new one.
fn term(words: &[String]) -> Option<u64> {
    let word = |index: usize| words.get(index).map_or("", String::as_str);
    let mut terms: BTreeSet<u64> = BTreeSet::new();
    for index in (0..words.len()).filter(|index| words[*index] == "term") {
        let Ok(term) = word(index + 1).parse() else { continue };
        let qualifier = index.checked_sub(1).map_or("", word);
        if let ("to", Ok(next)) = (word(index + 2), word(index + 3).parse()) {
            return Some(next);
        } else if is_in("new|higher|newer", qualifier) {
            return Some(term);
        } else if !is_in("old|prev|previous|last|log", qualifier) {
            terms.insert(term);
        }
    }
    terms.pop_first().filter(|_| terms.is_empty())
}
