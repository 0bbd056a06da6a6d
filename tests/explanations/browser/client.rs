//! A minimal DevTools protocol client for a headless browser.
//!
//! The protocol is JSON over two pipes, with a zero byte after each message. A client library would take minutes to
//! compile for these few calls. Each browser has its own profile and is killed when its test ends.

use std::cell::RefCell;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread::{self, sleep};
use std::time::Duration;

use base64::Engine as _;
use serde_json::{Value, json};

use crate::common::needs::has_program;

const STEP: Duration = Duration::from_millis(50);
/// The maximum number of polling attempts. They add up to a minute, because test machines can be busy.
const STEPS_MAX: usize = 1_200;
/// The time after which a browser that does not answer fails its test.
const ANSWER_TIME_MAX: Duration = Duration::from_mins(2);

/// Starts its arguments with the standard input and output as the descriptors 3 and 4, on which Chromium speaks the
/// protocol. As root, Chromium starts only without its sandbox.
const LAUNCHER: &str =
    r#"[ "$(id -u)" != 0 ] || set -- "$@" --no-sandbox; exec "$@" 3<&0 4>&1 </dev/null >/dev/null"#;

/// A running browser, which is killed when this value is dropped.
pub(crate) struct Browser {
    process: Child,
    messages: Receiver<Vec<u8>>,
    events: RefCell<Vec<Value>>,
    calls: RefCell<u64>,
    _profile: tempfile::TempDir,
}

impl Drop for Browser {
    fn drop(&mut self) {
        // This fails if the browser has already exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
        // The pipe closes when the last of the browser's own processes has exited.
        while self.messages.recv_timeout(ANSWER_TIME_MAX).is_ok() {}
    }
}

impl Browser {
    /// Starts `$CHROMIUM` or `chromium`. Skips the test and returns `None` if there is no browser.
    pub(crate) fn start() -> Option<Self> {
        let program =
            std::env::var_os("CHROMIUM").or_else(|| has_program("chromium").then(|| "chromium".into()))?;
        let profile = tempfile::tempdir().expect("a directory for the profile");
        let mut process = Command::new("sh")
            .args(["-c", LAUNCHER, "sh"])
            .arg(program)
            .args(["--headless", "--disable-gpu", "--disable-quic", "--no-first-run"])
            .args(["--disable-background-networking", "--disable-component-update", "--disable-sync"])
            .args(["--hide-scrollbars", "--disable-dev-shm-usage", "--remote-debugging-pipe"])
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .arg("about:blank")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("the browser starts");
        let output = BufReader::new(process.stdout.take().expect("a pipe"));
        let (sender, messages) = channel();
        thread::spawn(move || {
            output.split(0).map_while(Result::ok).try_for_each(|message| sender.send(message))
        });
        Some(Self {
            process,
            messages,
            events: RefCell::default(),
            calls: RefCell::new(0),
            _profile: profile,
        })
    }

    /// Calls a DevTools method on the browser, or on the page identified by `session`. Buffers events that arrive in
    /// the meantime.
    fn call(&self, session: Option<&str>, method: &str, parameters: Value) -> Value {
        *self.calls.borrow_mut() += 1;
        let id = *self.calls.borrow();
        let mut request = json!({ "id": id, "method": method, "params": parameters });
        if let Some(session) = session {
            request["sessionId"] = session.into();
        }
        let mut input = self.process.stdin.as_ref().expect("a pipe");
        input.write_all(format!("{request}\0").as_bytes()).expect("the browser listens");
        loop {
            let message = self.messages.recv_timeout(ANSWER_TIME_MAX).expect("the browser answers");
            let answer: Value = serde_json::from_slice(&message).expect("the browser speaks JSON");
            if answer["id"] != id {
                self.events.borrow_mut().push(answer);
                continue;
            }
            assert!(answer["error"].is_null(), "{method}: {}", answer["error"]);
            return answer["result"].clone();
        }
    }

    /// Opens `file` in a `width` by `height` viewport, and waits until the page is ready.
    pub(crate) fn open(&self, file: &Path, width: u32, height: u32, dark: bool) -> Page<'_> {
        let page = self.navigate(&format!("file://{}", file.display()), width, height, dark);
        page.wait("document.documentElement?.dataset.ready === 'yes'");
        page
    }

    /// Starts loading a URL in a page of this size.
    pub(crate) fn navigate(&self, url: &str, width: u32, height: u32, dark: bool) -> Page<'_> {
        let target = self.call(None, "Target.createTarget", json!({ "url": "about:blank" }));
        let attach = json!({ "targetId": target["targetId"], "flatten": true });
        let session = self.call(None, "Target.attachToTarget", attach);
        let session = session["sessionId"].as_str().expect("a session").to_owned();
        let page = Page { browser: self, session };
        for domain in ["Page.enable", "Runtime.enable", "Network.enable", "Log.enable"] {
            page.call(domain, json!({}));
        }
        page.resize(width, height);
        let scheme = if dark { "dark" } else { "light" };
        // Disable animations so that scrolling finishes immediately.
        let features = json!([
            { "name": "prefers-color-scheme", "value": scheme },
            { "name": "prefers-reduced-motion", "value": "reduce" },
        ]);
        page.call("Emulation.setEmulatedMedia", json!({ "features": features }));
        page.call("Page.navigate", json!({ "url": url }));
        page
    }
}

/// An open browser tab.
pub(crate) struct Page<'a> {
    browser: &'a Browser,
    session: String,
}

impl Page<'_> {
    fn call(&self, method: &str, parameters: Value) -> Value {
        self.browser.call(Some(&self.session), method, parameters)
    }

    /// Sets the size of the window, in CSS pixels.
    pub(crate) fn resize(&self, width: u32, height: u32) {
        let metrics =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600 });
        self.call("Emulation.setDeviceMetricsOverride", metrics);
    }

    /// Evaluates a JavaScript expression.
    pub(crate) fn evaluate(&self, expression: &str) -> Value {
        let parameters = json!({ "expression": expression, "returnByValue": true, "awaitPromise": true });
        let result = self.call("Runtime.evaluate", parameters);
        assert!(result["exceptionDetails"].is_null(), "{expression}: {}", result["exceptionDetails"]);
        result["result"]["value"].clone()
    }

    /// Evaluates a JavaScript expression that returns a string.
    pub(crate) fn text(&self, expression: &str) -> String {
        let value = self.evaluate(expression);
        value.as_str().unwrap_or_else(|| panic!("{expression} is {value}, not a string")).to_owned()
    }

    /// Returns the number of elements that match a selector.
    pub(crate) fn count(&self, selector: &str) -> u64 {
        self.evaluate(&format!("document.querySelectorAll({}).length", json!(selector)))
            .as_u64()
            .expect("a count")
    }

    /// Returns the text of each element that matches a selector.
    pub(crate) fn texts(&self, selector: &str) -> Vec<String> {
        let all =
            format!("[...document.querySelectorAll({})].map((one) => one.textContent)", json!(selector));
        serde_json::from_value(self.evaluate(&all)).expect("strings")
    }

    /// Returns the text of all elements that match a selector, one per line.
    pub(crate) fn lines(&self, selector: &str) -> String {
        self.texts(selector).join("\n")
    }

    /// Returns the left, top, right and bottom edge of the first element that matches a selector.
    pub(crate) fn edges(&self, selector: &str) -> [f64; 4] {
        let rectangle = format!("document.querySelector({}).getBoundingClientRect()", json!(selector));
        let edges =
            self.evaluate(&format!("['left', 'top', 'right', 'bottom'].map((edge) => {rectangle}[edge])"));
        serde_json::from_value(edges).expect("four numbers")
    }

    /// Scrolls to the first element that matches a selector, and clicks its middle with the pointer.
    pub(crate) fn click(&self, selector: &str) {
        self.evaluate(&format!(
            "document.querySelector({}).scrollIntoView({{ block: 'nearest' }})",
            json!(selector)
        ));
        let [left, top, right, bottom] = self.edges(selector);
        let middle = [f64::midpoint(left, right), f64::midpoint(top, bottom)];
        self.drag(middle, middle);
    }

    /// Chooses an option of a menu.
    pub(crate) fn choose(&self, id: &str, value: &str) {
        let menu = format!("Object.assign(document.getElementById('{id}'), {{ value: {} }})", json!(value));
        self.evaluate(&format!("{menu}.dispatchEvent(new Event('change'))"));
    }

    /// Waits until a condition holds.
    pub(crate) fn wait(&self, condition: &str) {
        for _ in 0..STEPS_MAX {
            if self.evaluate(condition) == true {
                return;
            }
            sleep(STEP);
        }
        panic!("{condition} is still false; problems of the page: {:?}", self.problems());
    }

    /// Waits until all pending changes are drawn.
    pub(crate) fn settle(&self) {
        self.evaluate(
            "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(true))))",
        );
    }

    /// Presses and releases a key.
    pub(crate) fn press(&self, key: &str) {
        let typed = if key.chars().count() == 1 { key } else { "" };
        self.call("Input.dispatchKeyEvent", json!({ "type": "keyDown", "key": key, "text": typed }));
        self.call("Input.dispatchKeyEvent", json!({ "type": "keyUp", "key": key }));
        self.settle();
    }

    /// Presses the pointer's button at one point, and releases it at another.
    pub(crate) fn drag(&self, from: [f64; 2], to: [f64; 2]) {
        for (kind, [x, y]) in [("mousePressed", from), ("mouseMoved", to), ("mouseReleased", to)] {
            let event = json!({ "type": kind, "x": x, "y": y, "button": "left", "clickCount": 1 });
            self.call("Input.dispatchMouseEvent", event);
        }
        self.settle();
    }

    /// Returns the problems seen so far: exceptions, logged errors, and requests for anything but the page itself.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.evaluate("0");
        let events = self.browser.events.borrow();
        let own = events.iter().filter(|event| event["sessionId"] == self.session.as_str());
        own.filter_map(problem).collect()
    }

    /// Saves a full-page screenshot.
    pub(crate) fn screenshot(&self, file: &Path) {
        self.settle();
        let height = self.evaluate("document.documentElement.scrollHeight").as_f64().expect("a height");
        let width = self.evaluate("innerWidth").as_f64().expect("a width");
        let is_taller = self.evaluate("document.documentElement.scrollHeight > innerHeight");
        let clip = json!({ "x": 0, "y": 0, "width": width, "height": height, "scale": 1 });
        let picture =
            self.call("Page.captureScreenshot", json!({ "captureBeyondViewport": is_taller, "clip": clip }));
        save(file, picture["data"].as_str().expect("a picture"));
        // A picture of a taller page resizes the window for a moment.
        self.settle();
    }

    /// Applies the page's print stylesheet at the current window width.
    pub(crate) fn as_paper(&self) {
        self.call("Emulation.setEmulatedMedia", json!({ "media": "print" }));
        self.settle();
    }

    /// Saves the page as a PDF file.
    pub(crate) fn print(&self, file: &Path) {
        let printed = self.call("Page.printToPDF", json!({ "printBackground": true }));
        save(file, printed["data"].as_str().expect("a document"));
    }
}

fn save(file: &Path, encoded: &str) {
    let bytes = base64::engine::general_purpose::STANDARD.decode(encoded).expect("base64");
    std::fs::write(file, bytes).expect("the file is written");
}

fn problem(event: &Value) -> Option<String> {
    let parameters = &event["params"];
    match event["method"].as_str()? {
        "Runtime.exceptionThrown" => Some(parameters["exceptionDetails"].to_string()),
        "Runtime.consoleAPICalled" if parameters["type"] == "error" => Some(parameters["args"].to_string()),
        "Log.entryAdded" if parameters["entry"]["level"] == "error" => Some(parameters["entry"].to_string()),
        "Page.javascriptDialogOpening" => Some(parameters.to_string()),
        "Network.requestWillBeSent" => {
            let url = parameters["request"]["url"].as_str().unwrap_or("");
            let own = url.starts_with("file://") && parameters["type"] == "Document";
            (!own).then(|| format!("request for {url}"))
        }
        _ => None,
    }
}
