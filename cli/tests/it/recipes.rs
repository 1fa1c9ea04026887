//! The recipes in `deploy/` must start the command with arguments that it knows, and kill it after its own grace.

use std::process::Command;

fn recipe(name: &str) -> String {
    let place = format!("{}/../deploy/{name}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(place).unwrap()
}

/// Seconds that the worker takes to stop, if `awa` accepts the arguments.
fn grace_s(arguments: &[&str]) -> u32 {
    let asked = Command::new(env!("CARGO_BIN_EXE_awa")).args(arguments).arg("--help").output();
    let asked = asked.unwrap();
    assert!(asked.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&asked.stderr));
    let place = arguments.iter().position(|argument| *argument == "--grace-s").unwrap();
    arguments[place + 1].parse().unwrap()
}

fn value<'a>(recipe: &'a str, name: &str) -> &'a str {
    recipe.lines().find_map(|line| line.trim_start().strip_prefix(name)).unwrap()
}

#[test]
fn systemd_waits_for_longer_than_the_worker_takes() {
    let unit = recipe("awa-worker.service");
    let command: Vec<_> = value(&unit, "ExecStart=").split(' ').skip(1).collect();
    let killed_after: u32 = value(&unit, "TimeoutStopSec=").parse().unwrap();
    assert!(grace_s(&command) < killed_after);
    assert_eq!(value(&unit, "KillMode="), "mixed", "the programs of jobs may finish");
    assert_eq!(value(&unit, "OOMPolicy="), "continue", "one killed program stops no other");
}

#[test]
fn kubernetes_waits_for_longer_than_the_worker_takes() {
    let deployment = recipe("kubernetes.yaml");
    let killed_after: u32 = value(&deployment, "terminationGracePeriodSeconds: ").parse().unwrap();
    let command: Vec<String> = serde_json::from_str(value(&deployment, "args: ")).unwrap();
    assert!(grace_s(&command.iter().map(String::as_str).collect::<Vec<_>>()) < killed_after);
}

#[test]
fn the_image_begins_with_the_worker() {
    let image = recipe("Dockerfile");
    assert_eq!(value(&image, "ENTRYPOINT "), r#"["awa"]"#, "a shell would pass no signal on");
    assert!(value(&image, "USER ").split(':').all(|id| id.parse::<u32>().is_ok_and(|id| id > 0)));
    let command: Vec<String> = serde_json::from_str(value(&image, "CMD ")).unwrap();
    assert_eq!(grace_s(&command.iter().map(String::as_str).collect::<Vec<_>>()), 25);
}
