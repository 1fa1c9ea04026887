//! Drives Chromium by the WebDriver protocol.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::common::{Site, wait};

/// Chromium without a window, and the process that drives it.
pub struct Browser {
    driver: Child,
    site: Site,
    session: String,
}

#[derive(Clone, Copy, Debug)]
pub enum Pointer {
    Mouse,
    Touch,
}

/// Has the driver end its browser, which would go on without it, then ends the driver.
impl Drop for Browser {
    fn drop(&mut self) {
        let path = format!("/session{}", self.session);
        let asked = TcpStream::connect(self.site.0).and_then(|mut stream| {
            write!(stream, "DELETE {path} HTTP/1.1\r\nhost: {}\r\n\r\n", self.site.0)?;
            stream.read(&mut [0])
        });
        if let Err(error) = asked {
            eprintln!("the browser may still run: {error}");
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}

/// The driver picks a port that is free for one IP version, and exits if it is taken for the other. This then returns `None`.
fn start_driver() -> Option<(Child, u16)> {
    let mut driver = Command::new("chromedriver")
        .arg("--port=0")
        .stdout(Stdio::piped())
        .spawn()
        .expect("chromedriver runs: install chromium-driver");
    let lines = BufReader::new(driver.stdout.take().unwrap()).lines();
    let port = lines.map(Result::unwrap).find_map(|line| {
        let (_, port) = line.split_once("started successfully on port ")?;
        port.trim_end_matches('.').parse::<u16>().ok()
    });
    if port.is_none() {
        eprintln!("chromedriver did not start: {}", driver.wait().unwrap());
    }
    port.map(|port| (driver, port))
}

impl Browser {
    /// Starts both, with a new profile in `directory`.
    pub async fn start(directory: &Path) -> Self {
        let (driver, port) =
            (0..10).find_map(|_| start_driver()).expect("chromedriver finds a free port");
        let site = Site(([127, 0, 0, 1], port).into());
        let mut browser = Self { driver, site, session: String::new() };
        let profile = format!("--user-data-dir={}", directory.display());
        let args = [
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--hide-scrollbars",
            &profile,
        ];
        let options = json!({ "goog:chromeOptions": { "args": args }, "goog:loggingPrefs": { "browser": "ALL" } });
        let made =
            browser.send("POST", "", json!({ "capabilities": { "alwaysMatch": options } })).await;
        browser.session = format!("/{}", made["sessionId"].as_str().unwrap());
        browser
    }

    async fn send(&self, method: &str, path: &str, body: Value) -> Value {
        let path = format!("/session{}{path}", self.session);
        let body = if method == "POST" { body.to_string() } else { String::new() };
        let answer = self.site.send(method, &path, &[], &body).await;
        assert_eq!(answer.status, 200, "{method} {path}: {}", answer.body);
        serde_json::from_str::<Value>(&answer.body).unwrap()["value"].take()
    }

    /// Runs a command of the developer tools.
    async fn tell(&self, command: &str, params: Value) -> Value {
        self.send("POST", "/goog/cdp/execute", json!({ "cmd": command, "params": params })).await
    }

    /// Sets the width of the page, and whether the system is light or dark.
    pub async fn look(&self, width: u32, scheme: &str) {
        let height = if width < 600 { 844 } else { 800 };
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600 });
        self.tell("Emulation.setDeviceMetricsOverride", size).await;
        let feature = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        self.tell("Emulation.setEmulatedMedia", json!({ "features": feature })).await;
    }

    /// Adds a header to every request, as a proxy would.
    pub async fn send_header(&self, name: &str, value: &str) {
        self.tell("Network.enable", json!({})).await;
        self.tell("Network.setExtraHTTPHeaders", json!({ "headers": { name: value } })).await;
    }

    pub async fn open(&self, url: &str) {
        self.send("POST", "/url", json!({ "url": url })).await;
    }

    /// Runs the body of a function in the page, and gives what it returns. A promise is waited for.
    pub async fn run(&self, script: &str) -> Value {
        self.send("POST", "/execute/sync", json!({ "script": script, "args": [] })).await
    }

    /// Waits until an expression is true in the page.
    pub async fn until(&self, expression: &str) {
        let script = format!("return !!({expression})");
        wait::until(expression, async || self.run(&script).await == json!(true)).await;
    }

    /// Waits for the first element that an XPath finds, and clicks it with the mouse. If a navigation or a live update
    /// replaces the element in between, looks for it again.
    pub async fn click(&self, xpath: &str) {
        let found = format!("document.evaluate({}, document).iterateNext()", json!(xpath));
        let find = format!("return document.readyState === 'complete' && {found}");
        let try_click = async || {
            let Value::Object(element) = self.run(&find).await else { return false };
            let id = element.values().next().unwrap().as_str().unwrap();
            let path = format!("/session{}/element/{id}/click", self.session);
            let answer = self.site.send("POST", &path, &[], "{}").await;
            // A button that has just appeared takes no clicks yet.
            let is_stale = ["stale element reference", "click intercepted"]
                .iter()
                .any(|it| answer.body.contains(it));
            assert!(answer.status == 200 || is_stale, "{xpath}: {}", answer.body);
            !is_stale
        };
        wait::until(xpath, try_click).await;
    }

    /// Adds 200 ms to each request. With touch, it also emulates a phone.
    pub async fn use_slow_link(&self, pointer: Pointer) {
        self.tell("Network.enable", json!({})).await;
        let link = json!({ "offline": false, "latency": 200, "downloadThroughput": -1, "uploadThroughput": -1 });
        self.tell("Network.emulateNetworkConditions", link).await;
        let is_touch = matches!(pointer, Pointer::Touch);
        self.look(if is_touch { 390 } else { 1280 }, "light").await;
        self.tell("Emulation.setTouchEmulationEnabled", json!({ "enabled": is_touch })).await;
    }

    /// Presses twice, 120 ms apart, at the centre of the first element that an XPath finds.
    pub async fn double_press(&self, pointer: Pointer, xpath: &str) {
        let centre = format!(
            "const it = document.evaluate({}, document).iterateNext(); it.scrollIntoView({{ block: 'center' }});
             const box = it.getBoundingClientRect(); return [box.x + box.width / 2, box.y + box.height / 2].map(Math.round)",
            json!(xpath)
        );
        let at = self.run(&centre).await;
        let press = [
            json!({ "type": "pointerMove", "x": at[0], "y": at[1], "duration": 0 }),
            json!({ "type": "pointerDown", "button": 0 }),
            json!({ "type": "pointerUp", "button": 0 }),
            json!({ "type": "pause", "duration": 120 }),
        ];
        let kind = format!("{pointer:?}").to_lowercase();
        let steps = [press.clone(), press].concat();
        let source = json!({ "type": "pointer", "id": kind, "parameters": { "pointerType": kind }, "actions": steps });
        self.send("POST", "/actions", json!({ "actions": [source] })).await;
    }

    /// Presses keys, as in the WebDriver protocol: `\u{e004}` is Tab, `\u{e007}` Enter.
    pub async fn press(&self, keys: &str) {
        let both = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key })));
        let actions = json!([{ "type": "key", "id": "keys", "actions": both.collect::<Vec<_>>() }]);
        self.send("POST", "/actions", json!({ "actions": actions })).await;
    }

    /// Writes a picture of the whole page.
    pub async fn picture(&self, file: &Path) {
        let taken =
            self.tell("Page.captureScreenshot", json!({ "captureBeyondViewport": true })).await;
        std::fs::write(file, decoded(taken["data"].as_str().unwrap())).unwrap();
    }

    /// Errors on the console since the last call, such as what the page's policy forbids.
    pub async fn errors(&self) -> Vec<String> {
        let all = self.send("POST", "/se/log", json!({ "type": "browser" })).await;
        let severe = all.as_array().unwrap().iter().filter(|entry| entry["level"] == "SEVERE");
        severe.map(|entry| entry["message"].to_string()).collect()
    }
}

/// The bytes of a text in Base64.
fn decoded(text: &str) -> Vec<u8> {
    let digits = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let values = text.bytes().filter_map(|byte| digits.iter().position(|digit| *digit == byte));
    let (mut bytes, mut bits, mut held) = (Vec::new(), 0_u32, 0);
    for value in values {
        (bits, held) = (bits << 6 | value as u32, held + 6);
        if held >= 8 {
            held -= 8;
            bytes.push((bits >> held) as u8);
            bits &= (1 << held) - 1;
        }
    }
    bytes
}
