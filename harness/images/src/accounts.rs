//! User and group lookup in an image's `/etc/passwd` and `/etc/group`.

use std::fs::File;
use std::io::Read;

use crate::bundle::DESCRIPTION_BYTES_MAX;
use crate::image::Image;

/// A user of an image, resolved to numeric IDs.
#[derive(Debug)]
pub struct Login {
    pub user: u32,
    pub group: u32,
    pub groups: Vec<u32>,
    pub home: String,
}

/// Column indexes in `/etc/passwd` and `/etc/group`. The first two are common to both files.
const NAME: usize = 0;
const NUMBER: usize = 2;
const GROUP_OF_USER: usize = 3;
const HOME: usize = 5;
const MEMBERS: usize = 3;

impl Image {
    /// Resolves `USER` or `USER:GROUP` (names or numeric IDs) and supplementary groups. An empty string means root.
    ///
    /// # Errors
    ///
    /// If a user or group name is not defined in the image.
    pub fn log_in(&self, who: &str, supplementary_groups: &[String]) -> Result<Login, String> {
        let (users, groups) = (self.rows("/etc/passwd", HOME), self.rows("/etc/group", MEMBERS));
        let (user, named_group) = who.split_once(':').unwrap_or((who, ""));
        let user = if user.is_empty() { "0" } else { user };
        let row = users.iter().find(|row| row[NAME] == user || row[NUMBER] == user);
        let group =
            if named_group.is_empty() { row.map_or("0", |row| &row[GROUP_OF_USER]) } else { named_group };
        let is_member = |group: &&Vec<String>| {
            named_group.is_empty()
                && row.is_some_and(|row| group[MEMBERS].split(',').any(|name| name == row[NAME]))
        };
        let others = groups.iter().filter(is_member).map(|group| &group[NUMBER]).chain(supplementary_groups);
        let all = [group].into_iter().chain(others.map(String::as_str));
        Ok(Login {
            user: number(user, &users, "user")?,
            group: number(group, &groups, "group")?,
            groups: all.map(|group| number(group, &groups, "group")).collect::<Result<_, _>>()?,
            home: row.map_or("/", |row| &row[HOME]).into(),
        })
    }

    /// Returns the rows of a file that are long enough to contain `column`. An unreadable file yields no rows.
    fn rows(&self, path: &str, column: usize) -> Vec<Vec<String>> {
        let mut bytes = Vec::new();
        if let Some(Ok(file)) = self.file(path).map(File::open) {
            let _ = file.take(DESCRIPTION_BYTES_MAX).read_to_end(&mut bytes);
        }
        let text = String::from_utf8_lossy(&bytes);
        let rows = text.lines().map(|line| line.split(':').map(String::from).collect::<Vec<_>>());
        rows.filter(|row| row.len() > column).collect()
    }
}

fn number(name: &str, rows: &[Vec<String>], kind: &str) -> Result<u32, String> {
    let number = rows.iter().find(|row| row[NAME] == name).map_or(name, |row| &row[NUMBER]);
    number
        .parse()
        .map_err(|_| format!("the image has no {kind} {name:?}; use an existing name or a numeric ID"))
}
