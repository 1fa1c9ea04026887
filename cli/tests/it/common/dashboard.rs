//! A running `awa serve`.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Child;

use super::Bench;

/// Killed when it is dropped.
pub struct Dashboard {
    pub process: Child,
    pub address: String,
}

impl Dashboard {
    pub fn start(bench: &Bench) -> Self {
        let mut process = bench.start(&["serve", "--listen", "127.0.0.1:0", "--json"]);
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let started: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert_eq!(started["write"], false);
        let url = started["url"].as_str().unwrap();
        Self {
            process,
            address: url.trim_start_matches("http://").trim_end_matches('/').to_owned(),
        }
    }

    /// Returns the whole response, whose status must be 200.
    pub fn get(&self, path: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nhost: {}\r\nconnection: close\r\n\r\n",
            self.address
        )
        .unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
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
