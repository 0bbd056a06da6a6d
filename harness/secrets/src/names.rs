//! Decides whether a setting is a secret, from its name and the shape of its value.

/// The endings of the names of credentials, in lowercase and without separators. `key` alone is not among them, because
/// every store has keys.
const ENDINGS: [&str; 18] = [
    "accesskey",
    "apikey",
    "auth",
    "authorization",
    "cookie",
    "credential",
    "credentials",
    "pass",
    "passphrase",
    "passwd",
    "password",
    "privatekey",
    "pwd",
    "secret",
    "secretkey",
    "sessionid",
    "signature",
    "token",
];
/// The variables that describe a machine or an account, and the endings of those that hold a place.
const AMBIENT: [&str; 8] = ["HOME", "LANG", "LC_ALL", "OLDPWD", "PWD", "TERM", "TZ", "USER"];
const PLACES: [&str; 5] = ["DIR", "FILE", "HOST", "PATH", "PORT"];

/// The length below which a value is not masked on its own, because it would also match ordinary text.
pub(crate) const SECRET_BYTES_MIN: usize = 6;
const RANDOM_BYTES_MIN: usize = 12;

/// Returns true for a name such as `password`, `X-Api-Key` or `refreshToken`.
pub(crate) fn is_credential(name: &str) -> bool {
    let letters =
        || name.bytes().rev().filter(u8::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase());
    ENDINGS.iter().any(|ending| letters().take(ending.len()).eq(ending.bytes().rev()))
        && !AMBIENT.contains(&name)
}

/// Returns true for a name such as `API_URL`.
pub(crate) fn is_variable(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_uppercase() || first == '_')
        && name.bytes().all(|letter| letter.is_ascii_uppercase() || letter.is_ascii_digit() || letter == b'_')
}

/// Returns true for a generated token: one word with a part in which letters and digits take turns.
fn is_random(value: &str) -> bool {
    let turns = |part: &str| {
        part.as_bytes()
            .array_windows()
            .filter(|[one, next]| one.is_ascii_digit() != next.is_ascii_digit())
            .count()
    };
    value.len() >= RANDOM_BYTES_MIN
        && !value.starts_with(['/', '.'])
        && value.bytes().all(|letter| letter.is_ascii_alphanumeric() || b"+-./=_".contains(&letter))
        && value.split(|letter: char| !letter.is_ascii_alphanumeric()).any(|part| turns(part) >= 3)
}

/// Returns true if the name or the value of a setting shows that it is a secret.
pub fn is_secret_variable(name: &str, value: &str) -> bool {
    let is_key = is_variable(name) && name.rsplit('_').next() == Some("KEY");
    is_credential(name) || is_key || is_random(value)
}

/// Returns true if a variable is evidently no secret: a short value, a number, a word, an option, or a place.
pub fn is_plain(name: &str, value: &str) -> bool {
    let is_number = value.bytes().all(|letter| letter.is_ascii_digit() || letter == b'.');
    let is_word = value.bytes().all(|letter| letter.is_ascii_alphabetic() || b"._".contains(&letter));
    let is_address = value.contains("://") && !value.contains(['@', '?']) && !value.split('/').any(is_random);
    let is_place =
        value.starts_with(['/', '.', '~', '-']) || PLACES.iter().any(|ending| name.ends_with(ending));
    AMBIENT.contains(&name)
        || !is_secret_variable(name, value)
            && (value.len() < SECRET_BYTES_MIN || is_number || is_word || is_address || is_place)
}
