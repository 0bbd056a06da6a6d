//! The `mode` of a plan, which names the system that it tests.

use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use super::{CUSTOM, NAMED, SystemDescription};

/// The name of a system in plans and results, and the description that it refers to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct SystemMode {
    name: Cow<'static, str>,
    description: &'static SystemDescription,
}

impl SystemMode {
    /// Returns the mode with this name. An unrecognized name is either a typo or that of a [custom](CUSTOM) system.
    pub fn from_name(name: &str) -> Self {
        match NAMED.into_iter().find(|description| description.name == name) {
            Some(description) => description.mode(),
            None => Self { name: Cow::Owned(name.into()), description: &CUSTOM },
        }
    }

    /// Returns the name of the mode.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the name for messages, such as `tokio`. Plans and results keep the name that was released.
    pub fn label(&self) -> &str {
        if self.description.is_of_a_test { self.description.label } else { self.name() }
    }

    /// Returns the description of the mode's system.
    pub fn description(&self) -> &'static SystemDescription {
        self.description
    }
}

impl SystemDescription {
    /// Returns the mode of this system's plans.
    pub fn mode(&'static self) -> SystemMode {
        SystemMode { name: Cow::Borrowed(self.name), description: self }
    }
}

impl Display for SystemMode {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl From<String> for SystemMode {
    fn from(name: String) -> Self {
        Self::from_name(&name)
    }
}

impl From<SystemMode> for String {
    fn from(mode: SystemMode) -> Self {
        mode.name.into_owned()
    }
}
