//! The catalog of history formats. See `readers/mod.rs` for how each one is detected and parsed.

use std::fmt;
use std::str::FromStr;

use super::error::UnknownName;

/// A history file format. See [`Format::ALL`].
#[derive(Clone, Copy)]
pub struct Format(&'static FormatDefinition);

/// The name, aliases and description of a [`Format`].
struct FormatDefinition {
    name: &'static str,
    aliases: &'static [&'static str],
    description: &'static str,
    /// A sample of the format, shown in error messages.
    example: &'static str,
}

impl Format {
    /// JSON Lines: one object per event, as Squall writes them.
    pub const JSON_LINES: Self = Self(&FormatDefinition {
        name: "jsonl",
        aliases: &["json-lines", "json", "ndjson"],
        description: "JSON Lines, one event each: process, type, f, key, value; or one array of events",
        example: r#"{"process":1,"type":"invoke","f":"read","key":"x","value":null}"#,
    });
    /// Operation maps in EDN, as Jepsen, Knossos, Elle, Maelstrom and Porcupine write them.
    pub const JEPSEN_EDN: Self = Self(&FormatDefinition {
        name: "edn",
        aliases: &["jepsen", "jepsen-edn", "knossos", "porcupine", "maelstrom", "elle", "elle-list-append"],
        description: "Jepsen operation maps or [process type f value], one per line or in one vector; Porcupine, Maelstrom, Elle",
        example: "{:process 1, :type :invoke, :f :read, :value nil}",
    });
    /// Jepsen's text logs.
    pub const JEPSEN_LOG: Self = Self(&FormatDefinition {
        name: "jepsen-log",
        aliases: &["log", "jepsen-txt"],
        description: "Jepsen text log or history.txt: process, :invoke/:ok/:fail/:info, :f, value",
        example: "INFO  jepsen.util - 3 :invoke :read nil",
    });
    /// A table with one operation per line, including its call and return timestamps.
    pub const COMPACT_TSV: Self = Self(&FormatDefinition {
        name: "tsv",
        aliases: &["compact", "compact-tsv"],
        description: "one operation per line: client, call, return (-1: never), g/p/a/r/w/c, key, value",
        example: "0\t10\t20\tw\tx\t1",
    });
    /// A table with a header.
    pub const CSV: Self = Self(&FormatDefinition {
        name: "csv",
        aliases: &["spreadsheet"],
        description: "table with a header: process, type, f, key, value; or start and end in place of type; --map names columns",
        example: "process,type,f,key,value",
    });
    /// JSON objects whose fields are the columns of a table.
    pub const JSON_TABLE: Self = Self(&FormatDefinition {
        name: "json-table",
        aliases: &[],
        description: "JSON objects with the fields of a CSV table, such as client, op, key, value, start, end; --map names fields",
        example: r#"{"client":0,"op":"write","key":"x","value":1,"start":0,"end":5}"#,
    });
    /// Porcupine operations or events, as JSON.
    pub const PORCUPINE: Self = Self(&FormatDefinition {
        name: "porcupine-json",
        aliases: &["porcupine-operations"],
        description: "Porcupine's operations (ClientId, Input, Call, Output, Return) or events as JSON",
        example: r#"[{"ClientId":0,"Input":{"Op":"put","Key":"x","Value":"1"},"Call":0,"Output":null,"Return":5}]"#,
    });
    /// dbcop's JSON format: transactions grouped by session.
    pub const DBCOP: Self = Self(&FormatDefinition {
        name: "dbcop",
        aliases: &[],
        description: "sessions of transactions in JSON, as dbcop writes them, bare or with their parameters",
        example: r#"[[{"events":[{"Write":{"variable":0,"version":1}}],"committed":true}]]"#,
    });
    /// The PolySI and Plume text format, with one transaction step per line.
    pub const SESSION_TEXT: Self = Self(&FormatDefinition {
        name: "session-text",
        aliases: &["polysi", "plume"],
        description: "reads and writes of transactions by session, one per line: r(key,value,session,transaction) or w(…)",
        example: "w(1,5,0,0)",
    });

    /// All formats.
    pub const ALL: [Self; 9] = [
        Self::JSON_LINES,
        Self::JEPSEN_EDN,
        Self::JEPSEN_LOG,
        Self::COMPACT_TSV,
        Self::CSV,
        Self::JSON_TABLE,
        Self::PORCUPINE,
        Self::DBCOP,
        Self::SESSION_TEXT,
    ];

    /// Returns the format's command-line name.
    pub fn name(self) -> &'static str {
        self.0.name
    }

    /// Returns the aliases accepted on the command line.
    pub fn aliases(self) -> &'static [&'static str] {
        self.0.aliases
    }

    /// Describes the format in one line.
    pub fn description(self) -> &'static str {
        self.0.description
    }

    /// Returns an example of an operation in this format.
    pub fn example(self) -> &'static str {
        self.0.example
    }

    /// Returns true if histories can be converted to the format.
    pub fn is_writable(self) -> bool {
        [Self::JSON_LINES, Self::JEPSEN_EDN, Self::COMPACT_TSV].contains(&self)
    }
}

impl PartialEq for Format {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl Eq for Format {}

impl fmt::Debug for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Format({})", self.name())
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Format {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let has_name = |format: &Self| format.name() == name || format.aliases().contains(&name);
        Self::ALL
            .into_iter()
            .find(has_name)
            .ok_or_else(|| UnknownName::new("format", name, &Self::ALL.map(Self::name)))
    }
}
