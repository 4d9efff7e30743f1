use std::io::Write;
use std::process::{Command, Stdio};

/// Sends the messages to a new network of four nodes, and returns the agreed answers.
fn run(messages: &[&str]) -> Vec<String> {
    let mut network = Command::new("hp-p2p")
        .args(["dev", "--once"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("hp-p2p must be installed");
    let input = messages.join("\n");
    write!(network.stdin.take().unwrap(), "{input}").unwrap();
    let output = network.wait_with_output().unwrap();
    // Exit code 3 says that only some messages were done. The answers show which were refused.
    assert!(matches!(output.status.code(), Some(0 | 3)));
    let answers = String::from_utf8_lossy(&output.stdout);
    answers.lines().map(String::from).collect()
}

#[test]
fn adds_numbers_and_refuses_anything_else() {
    assert_eq!(
        run(&["add 2", "add 3", "add many", "get"]),
        ["2", "5", r#"error: send "add <1 to 1000>" or "get""#, "5"]
    );
}
