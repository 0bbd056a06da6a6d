//! The placeholders in the texts of a cluster's file, such as `{name}` and `{each:{peer}|,}`.

use squall_conductor::DATA_DIRECTORY;

use crate::cluster::ports::{PortKind, Ports};

/// A mistake in a text: the part that has it, and a sentence with the remedy.
#[derive(Debug)]
pub(crate) struct Mistake(pub(crate) String, pub(crate) String);

/// The values of the placeholders for one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Placeholders<'a> {
    pub(crate) node: u32,
    /// The number of servers, and that of all nodes.
    pub(crate) servers: u32,
    pub(crate) nodes: u32,
    pub(crate) ports: &'a Ports,
}

impl Placeholders<'_> {
    /// Fills in the words of a command. A placeholder with spaces that no quotes protect gives several words, and a word that
    /// becomes empty is dropped.
    pub(crate) fn fill_words(self, words: &[String]) -> Result<Vec<String>, Mistake> {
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

    /// Replaces the placeholders of a text, and `{{` and its `}}` by single braces.
    pub(crate) fn fill(self, text: &str) -> Result<String, Mistake> {
        let (mut filled, mut rest, mut escaped) = (String::new(), text, 0);
        while let Some(letter) = rest.chars().next() {
            let length = if rest.starts_with("{{") || escaped > 0 && rest.starts_with("}}") {
                escaped += if letter == '{' { 1 } else { -1 };
                filled.push(letter);
                2
            } else if letter == '{' {
                let line = rest.lines().next().unwrap_or_default();
                let unended =
                    || Mistake(line.into(), format!("a brace has no end: {line}; write {{{{ for a brace"));
                let end = position_outside(&rest[1..], '}').ok_or_else(unended)?;
                filled += &self.value(&rest[1..=end])?;
                end + 2
            } else {
                filled.push(letter);
                letter.len_utf8()
            };
            rest = &rest[length..];
        }
        Ok(filled)
    }

    fn value(self, place: &str) -> Result<String, Mistake> {
        if let Some((text, separator)) = place.strip_prefix("each:").and_then(|text| text.rsplit_once('|')) {
            let each: Result<Vec<_>, _> =
                (1..=self.servers).map(|node| Self { node, ..self }.fill(text)).collect();
            return Ok(each?.join(separator));
        }
        if let Some(texts) = place.strip_prefix("first:")
            && let Some(middle) = position_outside(texts, '|')
        {
            let (first, other) = (self.fill(&texts[..middle])?, self.fill(&texts[middle + 1..])?);
            return Ok(if self.node == 1 { first } else { other });
        }
        let mistake = |words: &str| Mistake(format!("{{{place}}}"), format!("{{{place}}} {words}"));
        let other = place.strip_prefix('n').and_then(|rest| rest.split_once('.'));
        let (node, name) = match other.and_then(|(number, name)| Some((number.parse().ok()?, name))) {
            Some((node, name)) if (1..=self.nodes).contains(&node) => (node, name),
            Some(_) => return Err(mistake(&format!("names no node; the last one is n{}", self.nodes))),
            // The test machine has the addresses of the first server.
            None => (if self.node > self.nodes { 1 } else { self.node }, place),
        };
        let (host, port) = (self.ports.host(node), |kind| self.ports.of(node, kind));
        Ok(match name {
            "name" => format!("n{node}"),
            "number" => node.to_string(),
            "dir" => if self.ports.has_own_addresses() { DATA_DIRECTORY } else { "." }.into(),
            "host" => host.to_string(),
            "peer" => format!("{host}:{}", port(PortKind::Peer)),
            "client" => format!("{host}:{}", port(PortKind::Client)),
            "peer-port" => port(PortKind::Peer).to_string(),
            "client-port" => port(PortKind::Client).to_string(),
            _ => {
                return Err(mistake(
                    "is unknown; known are {name}, {number}, {dir}, {host}, {client}, {peer}, {client-port}, {peer-port}, \
                     {n1.client}, {each:TEXT|SEPARATOR} and {first:TEXT|OTHER}. Write {{ and }} for braces",
                ));
            }
        })
    }
}

/// Returns the position of the first such letter that stands in no braces.
fn position_outside(text: &str, wanted: char) -> Option<usize> {
    let mut depth = 0;
    text.find(|letter| {
        let is_found = letter == wanted && depth == 0;
        depth += i32::from(letter == '{') - i32::from(letter == '}');
        is_found
    })
}

/// Returns true if a text ends within a placeholder that can have spaces.
fn is_open(text: &str) -> bool {
    let starts = text.match_indices("{each:").chain(text.match_indices("{first:"));
    starts.into_iter().any(|(start, _)| position_outside(&text[start + 1..], '}').is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(command: &str, node: u32, ports: &Ports) -> Vec<String> {
        let words = shlex::split(command).expect("words");
        Placeholders { node, servers: 2, nodes: 3, ports }.fill_words(&words).expect("known placeholders")
    }

    #[test]
    fn addresses_are_those_of_the_network() {
        let command = "{client} '{each:{name}=http://{peer}|,}' {n1.client-port} {dir}";
        assert_eq!(
            filled(command, 2, &Ports::fixed(3)),
            ["127.0.0.1:22002", "n1=http://127.0.0.1:21001,n2=http://127.0.0.1:21002", "22001", "."]
        );
        assert_eq!(
            filled("{client} {n3.host} {dir}", 2, &Ports::addressed(3, 80)),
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
    fn doubled_braces_are_braces() {
        let command = r#"'{{"a": {{"id": {number}}}}}' '${{HOME}}' '{each:{{{name}}}|,}' 'a}}'"#;
        assert_eq!(
            filled(command, 2, &Ports::fixed(3)),
            [r#"{"a": {"id": 2}}"#, "${HOME}", "{n1},{n2}", "a}}"]
        );
    }
}
