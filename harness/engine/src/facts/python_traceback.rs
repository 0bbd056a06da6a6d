//! Parses the traceback that Python prints for an exception.
//!
//! ```text
//! Traceback (most recent call last):
//!   File "/app/store.py", line 13, in compact
//!     assert entry
//! AssertionError
//! ```
//!
//! It takes one line at a time, because other output can come between the lines.

/// The frames of a traceback, the outermost first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PythonTraceback {
    pub frames: Vec<PythonFrame>,
}

/// A call in a traceback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PythonFrame {
    pub path: String,
    /// The line number as it is printed. Python prints `None` or `-1` if it has none.
    pub line: String,
    /// The name of the function. The place of a syntax error has none.
    pub function: Option<String>,
    /// The lines of source code, without the lines that only underline them.
    pub source: Vec<String>,
}

impl PythonTraceback {
    /// The first line of a traceback.
    pub const HEADER: &str = "Traceback (most recent call last):";

    /// Returns an empty traceback if `line` begins one.
    pub fn begin(line: &str) -> Option<Self> {
        (line == Self::HEADER).then_some(Self { frames: Vec::new() })
    }

    /// Adds the next line. Returns false if it is no part of the frames, like the line that names the exception.
    pub fn add(&mut self, line: &str) -> bool {
        if !line.starts_with(' ') {
            return false;
        }
        if let Some(frame) = PythonFrame::parse(line) {
            self.frames.push(frame);
        } else if let Some(frame) = self.frames.last_mut()
            && line.contains(char::is_alphanumeric)
        {
            frame.source.push(line.trim().into());
        }
        true
    }
}

impl PythonFrame {
    /// Parses a line such as `File "store.py", line 13, in compact`.
    pub fn parse(line: &str) -> Option<Self> {
        let (path, rest) = line.trim().strip_prefix("File \"")?.split_once("\", line ")?;
        let (number, function) = match rest.split_once(", in ") {
            Some((number, function)) => (number, Some(function.into())),
            None => (rest, None),
        };
        Some(Self { path: path.into(), line: number.into(), function, source: Vec::new() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_keep_their_source_and_end_at_the_exception() {
        assert_eq!(PythonTraceback::begin("no Traceback (most recent call last):"), None);
        let mut traceback = PythonTraceback::begin(PythonTraceback::HEADER).unwrap();
        for line in
            ["  File \"/a b.py\", line 3, in f", "    g(x)", "    ^^^^", "  File \"<string>\", line 1"]
        {
            assert!(traceback.add(line), "{line}");
        }
        assert!(!traceback.add("SyntaxError: invalid syntax"));
        let [outer, inner] = &traceback.frames[..] else { panic!("{traceback:?}") };
        assert_eq!((&*outer.path, &*outer.line, outer.function.as_deref()), ("/a b.py", "3", Some("f")));
        assert_eq!(outer.source, ["g(x)"]);
        assert_eq!((&*inner.path, &inner.function), ("<string>", &None));
    }
}
