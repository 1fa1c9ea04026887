//! Limits as the fields of a form: shown, filled in from the stored limits, and read back.

use std::time::Duration;

use awa::{Fairness, Limit, Limits, Rate};
use maud::{Markup, html};

use crate::conditions::{Fields, text};

/// A period in the largest unit that divides it.
fn period_text(period: Duration) -> String {
    let us = period.as_micros();
    let units = [
        (86_400_000_000, "d"),
        (3_600_000_000, "h"),
        (60_000_000, "m"),
        (1_000_000, "s"),
        (1_000, "ms"),
    ];
    let (size, unit) =
        units.into_iter().find(|(size, _)| us.is_multiple_of(*size)).unwrap_or((1, "us"));
    format!("{}{unit}", us / size)
}

/// The fields of a limit, whose names begin with `prefix`. A default burst stays empty, so that it follows the rate.
pub(in crate::act) fn of_limit(prefix: &str, limit: Limit) -> Fields {
    let rate = limit.max_rate();
    let custom = rate.filter(|rate| *rate != Rate::new(rate.count(), rate.period()));
    let values = [
        ("running", limit.max_running().map(|jobs| jobs.to_string())),
        ("rate", rate.map(|rate| rate.count().to_string())),
        ("period", rate.map(|rate| period_text(rate.period()))),
        ("burst", custom.map(|rate| rate.max_burst().to_string())),
    ];
    let field = |(name, value): (_, Option<String>)| Some((format!("{prefix}{name}"), value?));
    values.into_iter().filter_map(field).collect()
}

pub(in crate::act) fn read_limit(prefix: &str, typed: &Fields) -> Result<Limit, String> {
    let given = |name: &str| {
        Some(text(typed, &format!("{prefix}{name}")).trim()).filter(|text| !text.is_empty())
    };
    let number = |name, label: &str| {
        let invalid =
            |text| format!("{label} must be a whole number from 1 to 1,000,000,000, not {text:?}.");
        given(name).map(|text| text.parse::<u32>().map_err(|_| invalid(text))).transpose()
    };
    let rate = match (number("rate", "A rate")?, number("burst", "A burst")?) {
        (Some(count), burst) => {
            let period = awa::parse::duration(given("period").unwrap_or("1s"));
            let rate = Rate::new(count, period.map_err(|why| format!("{why}."))?);
            Some(burst.map_or(rate, |burst| rate.burst(burst)))
        }
        (None, Some(_)) => return Err("A burst needs a rate.".to_owned()),
        (None, None) => None,
    };
    Ok(Limit::new(number("running", "The number of running jobs")?, rate))
}

pub(in crate::act) fn limit_inputs(prefix: &str, typed: &Fields, unset: &str) -> Markup {
    let input = |name: &str, label: &str, placeholder: &str| {
        let (mode, name) = ((name != "period").then_some("numeric"), format!("{prefix}{name}"));
        html! {
            label { (label) input type="text" name=(name) value=(text(typed, &name)) inputmode=[mode] placeholder=(placeholder) autocapitalize="off"; }
        }
    };
    html! {
        div.fields {
            (input("running", "Running jobs", unset))
            (input("rate", "Rate (jobs per period)", unset))
            (input("period", "Period", "1s"))
            (input("burst", "Burst", "automatic"))
        }
    }
}

/// An argument's name as it is typed, and whether dots separate nested names in it.
fn arg_text(path: &[&str]) -> (String, bool) {
    (path.join("."), path.len() > 1)
}

pub(super) fn of_limits(limits: &Limits) -> Fields {
    let mut fields = of_limit("", limits.queue_limit());
    fields.extend(of_limit("group_", limits.group_limit()));
    fields.insert("fair_by".to_owned(), limits.fairness().as_str().to_owned());
    if limits.allows_unordered() {
        fields.insert("allow_unordered".to_owned(), "on".to_owned());
    }
    if limits.halts_on_failure() {
        fields.insert("halt_on_failure".to_owned(), "on".to_owned());
    }
    for (name, path) in [("group_by", limits.group_path()), ("order_by", limits.order_path())] {
        let (arg, is_nested) = arg_text(&path.unwrap_or_default());
        fields.insert(name.to_owned(), arg);
        fields.extend(is_nested.then(|| (format!("{name}_nested"), "on".to_owned())));
    }
    fields
}

/// The path that the field `name` gives. An unchanged field keeps the stored path, whose names may contain dots or spaces.
fn read_path<'a>(
    typed: &'a Fields,
    name: &str,
    stored: Option<Vec<&'a str>>,
) -> Option<Vec<&'a str>> {
    let (arg, is_nested) = (text(typed, name), typed.contains_key(&format!("{name}_nested")));
    let unchanged = stored.filter(|path| arg_text(path) == (arg.to_owned(), is_nested));
    unchanged.or_else(|| match arg.trim() {
        "" => None,
        arg if is_nested => Some(arg.split('.').collect()),
        arg => Some(vec![arg]),
    })
}

pub(super) fn read_limits(typed: &Fields, stored: &Limits) -> Result<Limits, String> {
    let fairness = match text(typed, "fair_by") {
        "" | "turn" => Fairness::Turn,
        "running" => Fairness::Running,
        other => return Err(format!("Unknown fairness {other:?}.")),
    };
    let (total, each_group) = (read_limit("", typed)?, read_limit("group_", typed)?);
    let mut limits = Limits::new().total(total).each_group(each_group).fair_by(fairness);
    if let Some(path) = read_path(typed, "group_by", stored.group_path()) {
        limits = limits.group_by_path(&path);
    }
    if let Some(path) = read_path(typed, "order_by", stored.order_path()) {
        limits = limits.order_by_path(&path);
        if typed.contains_key("allow_unordered") {
            limits = limits.allow_unordered();
        }
        if typed.contains_key("halt_on_failure") {
            limits = limits.halt_on_failure();
        }
    }
    Ok(limits)
}

pub(super) fn limits_inputs(typed: &Fields) -> Markup {
    let arg = |name: &str, label: &str| {
        let nested = format!("{name}_nested");
        html! {
            label { (label) input type="text" name=(name) value=(text(typed, name)) placeholder="none" spellcheck="false" autocapitalize="off"; }
            label.check { input type="checkbox" name=(nested) checked[typed.contains_key(&nested)]; "Nested, as in " code { "account.id" } }
        }
    };
    let fairness = [("turn", "has waited longest"), ("running", "has the fewest running jobs")];
    html! {
        fieldset { legend { "The whole queue" } (limit_inputs("", typed, "unlimited")) }
        fieldset {
            legend { "Each group" }
            (arg("group_by", "Argument to group by. Changing it ends all pauses and overrides of groups."))
            (limit_inputs("group_", typed, "unlimited"))
            label { "Free capacity goes to the group that" select name="fair_by" {
                @for (value, label) in fairness { option value=(value) selected[text(typed, "fair_by") == value] { (label) } }
            } }
        }
        fieldset {
            legend { "Order" }
            (arg("order_by", "Argument whose jobs run one at a time, in order"))
            label.check { input type="checkbox" name="allow_unordered" checked[typed.contains_key("allow_unordered")]; "Run jobs without it in any order, instead of failing them" }
            label.check { input type="checkbox" name="halt_on_failure" checked[typed.contains_key("halt_on_failure")]; "Halt a key when its head fails" }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unchanged_form_gives_the_stored_limits() {
        let periods = [1_001, 20_000, 90_000_000, 300_000_000, 7_200_000_000, 86_400_000_000];
        for period in periods.map(Duration::from_micros) {
            let (rate, each) = (Rate::new(500, period), Limit::running(2));
            let limits = Limits::new().rate(rate).each_group(each.and_rate(rate.burst(3)));
            let limits = limits.group_by_path(&["a.b", "c"]).order_by_arg(" d.e");
            let limits = limits.fair_by(Fairness::Running).allow_unordered().halt_on_failure();
            assert_eq!(read_limits(&of_limits(&limits), &limits), Ok(limits));
        }
    }
}
