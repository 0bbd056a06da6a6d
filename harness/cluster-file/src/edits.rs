//! Makes the changes to a cluster file's text that a soak suggests, so that it can try them as a user would.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// A change to a cluster file.
#[derive(Clone, Debug)]
pub enum ClusterEdit {
    /// `boot_faults = false`.
    SpareFirstBoot,
    /// A further entry in a role's `exclude_faults`.
    Exclude { role: String, fault: String },
}

impl ClusterEdit {
    /// Returns the changed text, or `None` if `text` is not TOML, as a Compose file is not.
    pub(crate) fn apply(&self, text: &str) -> Option<String> {
        let document = DeTable::parse(text).ok()?.into_inner();
        let (place, replacement) = match self {
            Self::SpareFirstBoot => match document.get("boot_faults") {
                Some(value) => (value.span(), "false".into()),
                None => (0..0, "boot_faults = false\n".into()),
            },
            Self::Exclude { role, fault } => {
                let roles = document.get("roles").and_then(|roles| roles.get_ref().as_table());
                let entry = format!("exclude_faults = [{fault:?}]");
                match roles.and_then(|roles| roles.get(role.as_str())) {
                    Some(table) => insertion(text, table, fault, &entry)?,
                    None => (text.len()..text.len(), format!("\n[roles.{role:?}]\n{entry}\n")),
                }
            }
        };
        let mut edited = text.to_owned();
        edited.replace_range(place, &replacement);
        Some(edited)
    }
}

/// Returns the place and the text that add an exclusion to a role's table, in whichever way that is written.
fn insertion(
    text: &str,
    role: &Spanned<DeValue<'_>>,
    fault: &str,
    entry: &str,
) -> Option<(Range<usize>, String)> {
    let (table, start) = (role.get_ref().as_table()?, role.span().start);
    let (at, inserted) = if let Some(list) = table.get("exclude_faults") {
        (list.span().start + 1, format!("{fault:?}, "))
    } else if text[start..].starts_with('{') {
        (start + 1, format!("{entry}{}", if table.is_empty() { "" } else { "," }))
    } else {
        // The line of another key shows the dotted prefix that the new one needs, if any.
        let at = table.iter().find(|(_, value)| !value.get_ref().is_table())?.0.span().start;
        let line_start = text[..at].rfind('\n').map_or(0, |end| end + 1);
        (at, format!("{entry}\n{}", &text[line_start..at]))
    };
    Some((at..at, inserted))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edited(edit: &ClusterEdit, text: &str) -> toml::Table {
        toml::from_str(&edit.apply(text).expect(text)).expect(text)
    }

    #[test]
    fn an_exclusion_reaches_a_role_however_its_table_is_written() {
        let edit = ClusterEdit::Exclude { role: "db".into(), fault: "crash".into() };
        for text in [
            "[roles.db] # the store\r\n  command = 'db'\r\n[roles.api]\r\ncommand = 'api'",
            "[roles.db]\nexclude_faults = [\n  'clock',\n]",
            "[roles]\ndb = { command = 'db' }",
            "roles.db.command = 'db'\nroles.db.environment.A = 'b'",
            "compose = 'compose.yaml'\n[client]\nkind = 'http'",
        ] {
            assert_eq!(edited(&edit, text)["roles"]["db"]["exclude_faults"][0].as_str(), Some("crash"));
        }
        assert_eq!(edit.apply("services:\n  db:\n    image: db"), None);
    }

    #[test]
    fn the_first_boot_is_spared_whether_or_not_the_file_has_the_key() {
        for text in ["boot_faults = true # usual", "[client]\nkind = 'http'"] {
            assert_eq!(edited(&ClusterEdit::SpareFirstBoot, text)["boot_faults"].as_bool(), Some(false));
        }
    }
}
