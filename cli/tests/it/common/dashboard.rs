//! A running `awa serve`.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command};

use serde_json::Value;

use super::Bench;

pub const SERVE: [&str; 4] = ["serve", "--listen", "127.0.0.1:0", "--json"];

/// Killed when it is dropped.
pub struct Dashboard {
    pub process: Child,
    pub address: String,
    /// What it printed at its start.
    pub started: Value,
}

impl Dashboard {
    pub fn start(bench: &Bench) -> Self {
        Self::of(bench.command(&SERVE).env_remove("AWA_PAGE_TOKEN"))
    }

    pub fn of(command: &mut Command) -> Self {
        let mut process = command.spawn().unwrap();
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let started: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(started["write"], false);
        let url = started["url"].as_str().unwrap();
        let address = url.trim_start_matches("http://").trim_end_matches('/').to_owned();
        Self { process, address, started }
    }

    /// The header line with the generated token.
    pub fn authorization(&self) -> String {
        format!("authorization: Bearer {}", self.started["token"].as_str().unwrap())
    }

    /// Returns the whole response to a request with these header lines.
    pub fn send(&self, path: &str, headers: &[&str]) -> String {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        let headers = [headers, &["connection: close"]].concat().join("\r\n");
        let head = format!("GET {path} HTTP/1.1\r\nhost: {}\r\n{headers}\r\n\r\n", self.address);
        stream.write_all(head.as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    /// Sends the generated token, and returns the whole response, whose status must be 200.
    pub fn get(&self, path: &str) -> String {
        let response = self.send(path, &[&self.authorization()]);
        assert!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
        response
    }
}

impl Drop for Dashboard {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}
