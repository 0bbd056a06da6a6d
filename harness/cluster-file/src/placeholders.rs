//! Expands placeholders in cluster file strings, such as `{name}` and `{each:{peer}|,}`.

use std::path::Path;

use squall_tracer::DATA_DIRECTORY;

use crate::ports::{PortKind, Ports};

/// The limits on the expansion of one string. Nested `{each}` placeholders multiply, so a short string can ask for any size.
const EXPANSIONS_MAX: usize = 20_000;
const EXPANDED_BYTES_MAX: usize = 1 << 20;
const DEPTH_MAX: usize = 16;

/// The cost of the expansion of one string so far.
#[derive(Default)]
struct Spent {
    expansions: usize,
    bytes: usize,
    /// The number of placeholders around the current one.
    depth: usize,
}

impl Spent {
    /// Counts one more expansion that has produced `bytes`, and returns an error beyond a limit.
    fn add(&mut self, place: &str, bytes: usize) -> Result<(), ConfigError> {
        (self.expansions, self.bytes) = (self.expansions + 1, self.bytes + bytes);
        if self.expansions <= EXPANSIONS_MAX && self.bytes <= EXPANDED_BYTES_MAX && self.depth <= DEPTH_MAX {
            return Ok(());
        }
        let words = format!(
            "the placeholders of one string may be nested {DEPTH_MAX} deep, and expand at most {EXPANSIONS_MAX} times, to \
             {} MiB; nest fewer of them, or generate the text in a `setup` command",
            EXPANDED_BYTES_MAX >> 20
        );
        Err(ConfigError(format!("{{{place}}}"), words))
    }
}

/// A cluster file error: the offending text, and a message that says how to fix it.
#[derive(Debug)]
pub struct ConfigError(pub String, pub String);

/// A machine's placement in the cluster: its name, role and number.
#[derive(Clone, Debug)]
pub struct Placement {
    pub name: String,
    pub role: String,
    /// The machine's 1-based number within its role, or within the cluster if there are no roles.
    pub number: u32,
}

/// The values of the placeholders for one node.
#[derive(Clone, Copy, Debug)]
pub struct Placeholders<'a> {
    pub node: u32,
    /// The number of servers.
    pub servers: u32,
    /// The machines that placeholders can refer to.
    pub placements: &'a [Placement],
    pub ports: &'a Ports,
    /// The directory of the cluster file.
    pub project: &'a Path,
}

impl Placeholders<'_> {
    /// Expands placeholders in a command's arguments. An unquoted placeholder containing spaces expands to multiple
    /// arguments, and arguments that become empty are dropped.
    pub fn fill_words(self, words: &[String]) -> Result<Vec<String>, ConfigError> {
        let (mut filled, mut words) = (Vec::new(), words.iter());
        while let Some(word) = words.next() {
            let mut text = word.clone();
            while is_open(&text)
                && let Some(next) = words.next()
            {
                text = format!("{text} {next}");
            }
            match self.fill(&text)? {
                several if text != *word => filled.extend(several.split_whitespace().map(String::from)),
                one => filled.extend((!one.is_empty() || word.is_empty()).then_some(one)),
            }
        }
        Ok(filled)
    }

    /// Expands the placeholders in `text`, and unescapes `{{` and the matching `}}` to single braces.
    pub fn fill(self, text: &str) -> Result<String, ConfigError> {
        self.fill_within(text, &mut Spent::default())
    }

    fn fill_within(self, text: &str, spent: &mut Spent) -> Result<String, ConfigError> {
        let (mut filled, mut rest, mut escaped) = (String::new(), text, 0);
        while let Some(letter) = rest.chars().next() {
            let length = if rest.starts_with("{{") || escaped > 0 && rest.starts_with("}}") {
                escaped += if letter == '{' { 1 } else { -1 };
                filled.push(letter);
                2
            } else if letter == '{' {
                let unended = || {
                    let line = rest.lines().next().unwrap_or_default();
                    ConfigError(
                        line.into(),
                        format!("unclosed brace: {line}; write {{{{ for a literal brace"),
                    )
                };
                let end = position_outside(&rest[1..], '}').ok_or_else(unended)?;
                let place = &rest[1..=end];
                spent.depth += 1;
                spent.add(place, 0)?;
                filled += &self.value(place, spent)?;
                spent.depth -= 1;
                end + 2
            } else {
                filled.push(letter);
                letter.len_utf8()
            };
            rest = &rest[length..];
        }
        Ok(filled)
    }

    /// Returns the machines of `role`, or the servers if no role is given.
    fn nodes_of(self, role: Option<&str>) -> Vec<u32> {
        let Some(role) = role else { return (1..=self.servers).collect() };
        (1..)
            .zip(self.placements)
            .filter(|(_, placement)| placement.role == role)
            .map(|(node, _)| node)
            .collect()
    }

    fn value(self, place: &str, spent: &mut Spent) -> Result<String, ConfigError> {
        let mistake = |words: &str| ConfigError(format!("{{{place}}}"), format!("{{{place}}} {words}"));
        let placements = || (1..).zip(self.placements);
        if let Some((head, rest)) = place.split_once(':')
            && let Some((text, separator)) = rest.rsplit_once('|')
            && let (role, kind @ ("each" | "others")) = split_role(head)
        {
            let mut nodes = self.nodes_of(role);
            if nodes.is_empty() {
                return Err(mistake("refers to an unknown role"));
            }
            nodes.retain(|node| kind == "each" || *node != self.node);
            let texts = nodes.into_iter().map(|node| {
                let filled = Self { node, ..self }.fill_within(text, spent)?;
                spent.add(place, text.len().max(filled.len()) + separator.len()).map(|()| filled)
            });
            return Ok(texts.collect::<Result<Vec<_>, _>>()?.join(separator));
        }
        let own = self.placements.get(self.node as usize - 1);
        if let Some(texts) = place.strip_prefix("first:")
            && let Some(middle) = position_outside(texts, '|')
        {
            let (first, other) =
                (self.fill_within(&texts[..middle], spent)?, self.fill_within(&texts[middle + 1..], spent)?);
            return Ok(if own.is_some_and(|own| own.number == 1) { first } else { other });
        }
        let (node, name) = match place.rsplit_once('.').filter(|_| !place.contains(char::is_whitespace)) {
            Some((other, name)) => {
                let all: Vec<_> = self.placements.iter().map(|placement| placement.name.as_str()).collect();
                let found = placements().find(|(_, placement)| placement.name == other);
                (
                    found
                        .ok_or_else(|| {
                            mistake(&format!("refers to an unknown node; there are {}", all.join(", ")))
                        })?
                        .0,
                    name,
                )
            }
            // On the test machine, placeholders resolve to the first server's addresses.
            None => (if own.is_some() { self.node } else { 1 }, place),
        };
        let placement = &self.placements[node as usize - 1];
        let (host, port) = (self.ports.host(node), |kind| self.ports.of(node, kind));
        Ok(match name {
            "name" => placement.name.clone(),
            "number" => placement.number.to_string(),
            "index" => (placement.number - 1).to_string(),
            "dir" => if self.ports.has_own_addresses() { DATA_DIRECTORY } else { "." }.into(),
            "project" => self.project.to_string_lossy().into(),
            "host" => host.to_string(),
            "peer" => format!("{host}:{}", port(PortKind::Peer)),
            "client" => format!("{host}:{}", port(PortKind::Client)),
            "peer-port" => port(PortKind::Peer).to_string(),
            "client-port" => port(PortKind::Client).to_string(),
            _ => {
                return Err(mistake(
                    "is unknown; the placeholders are {name}, {number}, {index}, {dir}, {project}, {host}, \
                     {client}, {peer}, {client-port}, {peer-port}, {n1.client}, {each:TEXT|SEPARATOR}, \
                     {others:TEXT|SEPARATOR} and {first:TEXT|OTHER}. Write {{ and }} for braces",
                ));
            }
        })
    }
}

/// Returns advice about `{project}` as a message suffix, if a program's output says that it misses a module or a file.
pub fn project_hint(output: &str) -> &'static str {
    let output = output.to_lowercase();
    let phrases = ["no module", "no such", "not found", "not find", "not import", "not load", "not locate"];
    if !phrases.iter().any(|phrase| output.contains(phrase)) {
        return "";
    }
    "; if it needs a file of your project: its working directory is its own disk, and {project} is the directory of \
     the cluster file, as in environment.PYTHONPATH = \"{project}\""
}

/// Splits `store.each` into its role, if it has one, and the rest.
fn split_role(head: &str) -> (Option<&str>, &str) {
    head.rsplit_once('.').map_or((None, head), |(role, rest)| (Some(role), rest))
}

/// Escapes braces so that placeholder expansion yields `text` unchanged.
pub fn literal(text: &str) -> String {
    let (mut escaped, mut open) = (String::new(), 0);
    for letter in text.chars() {
        escaped.push(letter);
        if letter == '{' || letter == '}' && open > 0 {
            open += if letter == '{' { 1 } else { -1 };
            escaped.push(letter);
        }
    }
    escaped
}

/// Returns the position of the first `wanted` character that is outside all braces.
fn position_outside(text: &str, wanted: char) -> Option<usize> {
    let mut depth = 0;
    text.find(|letter| {
        let is_found = letter == wanted && depth == 0;
        depth += i32::from(letter == '{') - i32::from(letter == '}');
        is_found
    })
}

/// Returns true if `text` ends inside an unclosed placeholder that may contain spaces.
fn is_open(text: &str) -> bool {
    let starts = ["{each:", ".each:", "{others:", ".others:", "{first:"]
        .into_iter()
        .flat_map(|start| text.match_indices(start));
    let starts = starts.filter(|(start, _)| text[..=*start].contains('{'));
    starts.into_iter().any(|(start, _)| position_outside(&text[start + 1..], '}').is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(command: &str, node: u32, ports: &Ports) -> Vec<String> {
        let words = shlex::split(command).expect("words");
        let placements = &[(1, "a"), (2, "b"), (3, "b")].map(|(number, role)| Placement {
            name: format!("n{number}"),
            role: role.into(),
            number,
        });
        Placeholders { node, servers: 2, placements, ports, project: Path::new("/") }
            .fill_words(&words)
            .expect("known placeholders")
    }

    #[test]
    fn addresses_are_those_of_the_network() {
        let command = "{client} '{each:{name}=http://{peer}|,}' {n1.client-port} {dir}";
        assert_eq!(
            filled(command, 2, &Ports::fixed(3)),
            ["127.0.0.1:22002", "n1=http://127.0.0.1:21001,n2=http://127.0.0.1:21002", "22001", "."]
        );
        assert_eq!(
            filled(
                "{client} {n3.host} {dir}",
                2,
                &Ports::addressed((1..=3).map(crate::ports::server_address).collect(), 80)
            ),
            ["10.0.0.2:80", "10.0.0.3", "/squall/data"]
        );
    }

    #[test]
    fn a_placeholder_gives_any_number_of_words_unless_it_is_quoted() {
        let (command, ports) =
            ("{first:--new|} {first:|--of {each:{name}|+} 7} '{each:{name}| }' ''", Ports::fixed(3));
        assert_eq!(filled(command, 1, &ports), ["--new", "n1 n2", ""]);
        assert_eq!(filled(command, 2, &ports), ["--of", "n1+n2", "7", "n1 n2", ""]);
    }

    #[test]
    fn expansion_has_a_budget() {
        let placements: Vec<_> = (1..=64)
            .map(|number| Placement { name: format!("n{number}"), role: "a".into(), number })
            .collect();
        let (ports, project) =
            (&Ports::addressed((1..=64).map(crate::ports::server_address).collect(), 80), Path::new("/"));
        let fill = |start: &str, middle: &str, end: &str, depth| {
            let text = [start.repeat(depth), middle.into(), end.repeat(depth)].concat();
            Placeholders { node: 1, servers: 64, placements: &placements, ports, project }
                .fill(&text)
                .map(|text| text.len())
        };
        assert!(fill("{each:", "{name}=http://{peer}", "|,}", 2).is_ok_and(|bytes| bytes > 64 * 64 * 20));
        for refused in [
            fill("{each:", "", "|}", 5),
            fill("{each:", &"x".repeat(1 << 15), "|}", 1),
            fill("{first:", "", "|}", 17),
        ] {
            assert!(refused.is_err_and(|ConfigError(_, words)| words.contains("nest fewer")));
        }
    }

    #[test]
    fn each_can_name_a_role() {
        assert_eq!(filled("{b.each:-p {name}| }", 1, &Ports::fixed(3)), ["-p", "n2", "-p", "n3"]);
    }

    #[test]
    fn a_literal_text_stays_as_it_is() {
        for text in ["{name}", "}}{", "${a:-{b}}}", "{{.Id}}"] {
            assert_eq!(filled(&literal(text), 1, &Ports::fixed(3)), [text]);
        }
    }

    #[test]
    fn doubled_braces_are_braces() {
        let command = r#"'{{"a": {{"id": {number}}}}}' '${{HOME}}' '{each:{{{name}}}|,}' 'a}}'"#;
        assert_eq!(
            filled(command, 2, &Ports::fixed(3)),
            [r#"{"a": {"id": 2}}"#, "${HOME}", "{n1},{n2}", "a}}"]
        );
    }
}
