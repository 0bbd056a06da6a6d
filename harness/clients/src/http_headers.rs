//! HTTP request headers configured in a cluster file.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;

/// HTTP header names and values. Names are unique, ignoring case.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "BTreeMap<String, String>")]
pub struct Headers(Vec<(String, String)>);

impl Headers {
    /// Returns the default headers for a request with the given content type.
    pub fn usual(content_type: Option<&str>) -> Self {
        let all =
            [("Host", Some("squall")), ("Connection", Some("keep-alive")), ("Content-Type", content_type)];
        Self(all.into_iter().filter_map(|(name, value)| Some((name.into(), value?.into()))).collect())
    }

    /// Merges in `others`, overriding headers with the same name.
    pub fn with(mut self, others: &Self) -> Self {
        self.0.retain(|(name, _)| !others.0.iter().any(|(other, _)| other.eq_ignore_ascii_case(name)));
        self.0.extend_from_slice(&others.0);
        self
    }

    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(_, value)| value.as_str())
    }
}

impl TryFrom<BTreeMap<String, String>> for Headers {
    type Error = String;

    fn try_from(headers: BTreeMap<String, String>) -> Result<Self, String> {
        for (name, value) in &headers {
            if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b':') {
                return Err(format!(
                    "{name:?} is not a valid header name; write it without spaces and colons"
                ));
            }
            if value.contains(char::is_control) {
                return Err(format!(
                    "the header {name} has a control character; write its value in one line"
                ));
            }
            if name.eq_ignore_ascii_case("content-length") {
                return Err(format!("Squall writes the header {name} itself; remove it"));
            }
        }
        Ok(Self(headers.into_iter().collect()))
    }
}

/// Formats the headers in HTTP wire format, one per line.
impl fmt::Display for Headers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, value)| write!(f, "{name}: {value}\r\n"))
    }
}
