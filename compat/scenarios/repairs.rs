//! The downstream retry of repairs.py.

use awa::Client;

/// Arguments: the terms of the selection, and `interrupt` to exit after the first page.
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(&std::env::var("DATABASE_URL")?, "awa").await?;
    let selection = std::env::args().nth(1).expect("terms").parse()?;
    let is_interrupted = std::env::args().any(|argument| argument == "interrupt");
    let after_page = move |_, total: Option<u64>| {
        if is_interrupted && total.is_some() {
            std::process::exit(0);
        }
    };
    client.jobs(selection).retry_downstream().page_size(3).on_progress(after_page).await?;
    Ok(())
}
