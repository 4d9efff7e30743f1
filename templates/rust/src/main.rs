mod hp;

use std::fs;

const TOTAL: &str = "state/total";

/// Every node calls this for each message. The result is the user's answer.
fn handle(request: &hp::Request) -> Result<String, String> {
    let total: u64 = fs::read_to_string(TOTAL).map_or(0, |text| text.parse().unwrap());
    let text = String::from_utf8_lossy(&request.bytes);
    if text == "get" {
        return Ok(total.to_string());
    }

    let amount = match text.strip_prefix("add ").map(str::parse::<u64>) {
        Some(Ok(amount @ 1..=1000)) => amount,
        _ => return Err(r#"send "add <1 to 1000>" or "get""#.into()),
    };
    if request.read_only {
        return Err("a read cannot change the state".into());
    }
    let total = (total + amount).to_string();
    // Unlike `fs::write`, this is undone if the request fails later.
    hp::write(TOTAL, &total).unwrap();
    println!("{} adds {amount}", &request.user[..8]);
    Ok(total)
}

fn main() -> std::io::Result<()> {
    hp::serve(handle)
}
