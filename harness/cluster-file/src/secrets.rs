//! Collects the secrets of a cluster from all its settings, and passes on the variables that its programs inherit.

use std::sync::Arc;

use squall_secrets::{Secrets, in_settings, is_plain, is_secret_variable};

use crate::cluster_file::{ClusterFile, ClusterFileError};
use crate::inherited::inherit;
use crate::leader::LeaderDetection;

impl ClusterFile {
    /// Lets the host's programs, such as the tests, inherit these variables.
    ///
    /// # Errors
    ///
    /// Returns an error if one is not set.
    pub fn inheriting(mut self, names: &[String]) -> Result<Self, ClusterFileError> {
        self.inherited.extend(inherit(names).map_err(|reason| self.error(reason))?);
        self.secrets.take();
        Ok(self)
    }

    /// Returns the values that must not appear in results.
    pub fn secrets(&self) -> &Arc<Secrets> {
        self.secrets.get_or_init(|| {
            let mut secrets = Secrets::default();
            self.secret_settings()
                .iter()
                .filter(|(name, value)| !self.is_stand_in(name, value))
                .for_each(|(_, value)| secrets.add(value));
            Arc::new(secrets)
        })
    }

    /// Returns the variables of all programs, except those that they inherit.
    fn all_variables(&self) -> impl Iterator<Item = (&String, &String)> {
        let roles = self.members.iter().map(|member| &member.role);
        let of_images = roles
            .clone()
            .filter_map(|role| role.container.as_ref())
            .flat_map(|container| &container.environment);
        let hooks = roles.clone().flat_map(|role| role.post_start.iter().chain(&role.pre_stop));
        let of_hooks = hooks.flat_map(|hook| &hook.environment);
        self.environment
            .iter()
            .chain(roles.flat_map(|role| &role.environment))
            .chain(of_images)
            .chain(of_hooks)
    }

    /// Returns the name and the value of each secret.
    fn secret_settings(&self) -> Vec<(String, String)> {
        let variables = self.all_variables().filter(|(name, value)| is_secret_variable(name, value));
        let inherited = self.inherited.iter().filter(|(name, value)| !is_plain(name, value));
        let mut found: Vec<_> =
            variables.chain(inherited).map(|(name, value)| (name.clone(), value.clone())).collect();
        found.extend(self.secret_contents.iter().cloned());
        let commands = self
            .members
            .iter()
            .flat_map(|member| member.role.commands())
            .map(|command| command.words().join(" "));
        let values = self.all_variables().map(|(_, value)| value).chain(self.lifecycle.files.values());
        let mut search = |text: &str, takes_doubtful: bool| {
            let secrets = in_settings(text).into_iter().filter(|secret| secret.is_certain || takes_doubtful);
            found.extend(secrets.map(|secret| (secret.name.into(), text[secret.range].into())));
        };
        commands.chain(values.cloned()).chain([self.text.clone()]).for_each(|text| search(&text, false));
        // The stored command hides every variable that might be a secret, so the output of the tests must too.
        self.test_suite.iter().for_each(|suite| search(suite.command(), true));
        found
    }

    /// Returns true for a word that the settings show anyway, as in `POSTGRES_PASSWORD=postgres`. Masking it would hide
    /// nothing, and could keep a pattern from matching.
    fn is_stand_in(&self, name: &str, value: &str) -> bool {
        let leader = self.lifecycle.leader.iter().filter_map(|leader| match leader {
            LeaderDetection::Text(text) => Some(text.as_str()),
            LeaderDetection::Command { .. } => None,
        });
        let roles = self.members.iter().map(|member| member.role.name.as_str());
        let mut public =
            roles.chain(leader).chain(self.log_rules.iter().map(|rule| rule.pattern())).chain([name]);
        let is_ordinary = |(other, own): (&String, &String)| own == value && !is_secret_variable(other, own);
        value.bytes().all(|letter| letter.is_ascii_alphabetic())
            && (public.any(|text| text.to_lowercase().contains(&value.to_lowercase()))
                || self.all_variables().any(is_ordinary))
    }
}
