//! Reads the variables that programs inherit from Squall's own environment.

use std::collections::BTreeMap;

/// Returns the values of these variables in Squall's own environment.
pub(crate) fn inherit(names: &[String]) -> Result<BTreeMap<String, String>, String> {
    let read = |name: &String| match std::env::var(name) {
        Ok(value) => Ok((name.clone(), value)),
        Err(_) if name.contains('=') => {
            Err("a variable is inherited by its name alone; export its value first".into())
        }
        Err(_) => Err(format!("the programs need the variable {name}, which is not set; export it")),
    };
    names.iter().map(read).collect()
}
