//! `awa rate`: shows and changes named rates.

use std::process::ExitCode;

use awa::{Client, NamedRate};
use serde_json::{Value, json};

use super::limits::report::rate_json;
use super::{Done, Invocation, shown};
use crate::options::rates::Action;
use crate::output::NOT_ALLOWED;

pub(super) async fn run(invocation: &Invocation, action: Action) -> Done {
    let client = &invocation.client().await?;
    match action {
        Action::Show { name: None } => show_all(invocation, client).await,
        Action::Show { name: Some(name) } => show(invocation, client, &name).await,
        Action::Set { name, rate, burst } => {
            // A smaller burst would fail the costliest calls, so only --burst lowers it.
            let current = find(client, &name).await?.map(|named| named.rate.max_burst());
            let burst = burst.or(current).unwrap_or(rate.max_burst());
            client.set_rate(&name, rate.burst(burst)).await?;
            show(invocation, client, &name).await
        }
        Action::Remove { name } => remove(invocation, client, &name).await,
    }
}

async fn find(client: &Client, name: &str) -> Result<Option<NamedRate>, awa::Error> {
    Ok(client.rates().await?.into_iter().find(|named| named.name.as_str() == name))
}

async fn show_all(invocation: &Invocation, client: &Client) -> Done {
    let rates = client.rates().await?;
    let text = if rates.is_empty() {
        "There are no named rates.".to_owned()
    } else {
        Vec::from_iter(rates.iter().map(as_text)).join("\n")
    };
    invocation.say(&text, &rates.iter().map(as_json).collect::<Value>())?;
    Ok(ExitCode::SUCCESS)
}

async fn show(invocation: &Invocation, client: &Client, name: &str) -> Done {
    let Some(named) = find(client, name).await? else {
        return missing(invocation, name, &json!({ "name": name, "rate": null, "declared": null }));
    };
    invocation.say(&as_text(&named), &as_json(&named))?;
    Ok(ExitCode::SUCCESS)
}

async fn remove(invocation: &Invocation, client: &Client, name: &str) -> Done {
    let removed = client.remove_rate(name).await?;
    let value = json!({ "name": name, "removed": removed });
    if !removed {
        return missing(invocation, name, &value);
    }
    invocation.say(&format!("Removed rate {}.", shown(name)), &value)?;
    Ok(ExitCode::SUCCESS)
}

fn missing(invocation: &Invocation, name: &str, value: &Value) -> Done {
    invocation.say(&format!("There is no rate {}.", shown(name)), value)?;
    Ok(ExitCode::from(NOT_ALLOWED))
}

fn as_text(named: &NamedRate) -> String {
    let line = format!("Rate {}: {}", shown(named.name.as_str()), named.rate);
    match named.declared {
        Some(declared) if declared != named.rate => format!("{line}; the code declares {declared}"),
        Some(_) | None => line,
    }
}

fn as_json(named: &NamedRate) -> Value {
    let declared = named.declared.map(rate_json);
    json!({ "name": named.name.as_str(), "rate": rate_json(named.rate), "declared": declared })
}
