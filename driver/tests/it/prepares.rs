//! Prepares every statement on the migrated schema, and checks that they call only PostgreSQL's own functions.

use awa_core::ask::ReadPauses;
use awa_core::{Refusal, SchemaName, Step};
use awa_devpg::Server;
use awa_driver::{Connector, Session, Sql, Statements, migrate};
use awa_model_tests::samples::one_of_each;
use awa_sqlgen::Mode;
use tokio_postgres::Column;

#[tokio::test]
async fn every_statement_prepares_on_the_migrated_schema() {
    let server = Server::shared().unwrap();
    let mut client = Connector::from_text(server.url()).unwrap().connect().await.unwrap();
    let schema = SchemaName::new("prepared \"here\"").unwrap();
    migrate(&mut client, &schema).await.unwrap();
    let sql = Sql::new(schema);
    let mut prepared = 0;
    for step in one_of_each().unwrap() {
        let statement = sql.render(&step);
        let declared = sql.columns(&statement);
        match statement.mode {
            // The types that are sent are those that the server would choose.
            Mode::Bind(values) | Mode::PlanAndBind(values) => {
                let ready = client.prepare(&statement.sql).await;
                let ready = ready.unwrap_or_else(|e| panic!("{step}: {e:?}"));
                let types: Vec<_> = values.iter().map(|(ty, _)| ty.clone()).collect();
                assert_eq!(ready.params(), types, "{step}");
                assert_declared(&step, &declared.unwrap(), ready.columns());
                prepared += 1;
            }
            // A script takes locks or truncates: it runs, and is rolled back.
            Mode::Script => {
                client.batch_execute("begin").await.unwrap();
                let ran = client.batch_execute(&statement.sql).await;
                ran.unwrap_or_else(|e| panic!("{step}: {e:?}"));
                client.batch_execute("rollback").await.unwrap();
            }
            Mode::CopyIn(_) => {}
        }
    }
    assert!(prepared > 40);
}

/// A file that declares columns declares those that the server describes.
fn assert_declared(step: &Step, declared: &[(&str, &str)], described: &[Column]) {
    assert!(declared.is_empty() || declared.len() == described.len(), "{step}: {described:?}");
    for (&(name, ty), column) in declared.iter().zip(described) {
        let is_unnamed = name == "_" || matches!(column.name(), "set_config" | "case");
        assert!(is_unnamed || name == column.name(), "{step}: {name} is {}", column.name());
        let element = match ty.trim_end_matches("[]") {
            "boolean" => "bool",
            "smallint" => "int2",
            "int" => "int4",
            "bigint" => "int8",
            other => other,
        };
        let prefix = if ty.ends_with("[]") { "_" } else { "" };
        assert_eq!(column.type_().name(), format!("{prefix}{element}"), "{step}: {name}");
    }
}

/// The COMMIT of such a flush is never sent, so the session has to roll back.
#[tokio::test]
async fn a_lock_timeout_while_preparing_leaves_no_transaction_open() {
    let server = Server::shared().unwrap();
    let connect = async || Connector::from_text(server.url()).unwrap().connect().await.unwrap();
    let (mut holder, own) = (connect().await, connect().await);
    let schema = SchemaName::new("refused_parse").unwrap();
    migrate(&mut holder, &schema).await.unwrap();
    own.batch_execute("set lock_timeout = '10ms'").await.unwrap();
    let mut session = Session::new(own, Sql::new(schema), Statements::Named);

    holder.batch_execute("begin; lock table refused_parse.pauses").await.unwrap();
    assert_eq!(session.run(ReadPauses).await.unwrap(), Err(Refusal::LockTimeout));
    holder.batch_execute("rollback").await.unwrap();
    assert_eq!(session.run(ReadPauses).await.unwrap(), Ok(Vec::new()));
}

/// H85: statements that are sent by themselves or in a producer's transaction, where anybody's
/// functions may be in the search path, name the schema of each function and operator. All others
/// begin with an empty search path, which the library's test `hostile_code` checks.
#[test]
fn statements_for_any_search_path_are_qualified() {
    let sql = Sql::new(SchemaName::new("awa").unwrap());
    let steps = one_of_each().unwrap();
    let free = steps.iter().filter(|step| step.fits_any_snapshot());
    let mut texts: Vec<String> = free.map(|step| sql.render(step).sql.to_string()).collect();
    let questions = [
        Sql::clock(),
        Sql::isolation(),
        Sql::installations(),
        Sql::clear_search_path(),
        Sql::restore_search_path(),
    ];
    texts.extend(questions.map(str::to_owned));
    texts.extend([awa_migrations::installed("awa"), awa_migrations::applied("awa")]);
    for text in texts {
        assert_eq!(unqualified(&text), Vec::<String>::new(), "{text}");
    }
    let wrong = "select lower(r), 'f(a=b)', a = 1, pg_catalog.upper(r), coalesce(a, b.*) from t where a in (1)";
    assert_eq!(unqualified(wrong), ["lower(", "=", "in"]);
}

/// Function calls and operators without a schema.
fn unqualified(text: &str) -> Vec<String> {
    // Grammar, not functions. `unnest` of several arrays can't be qualified, and is always PostgreSQL's.
    const GRAMMAR: [&str; 4] = ["coalesce(", "nullif(", "operator(", "unnest($"];
    const HIDDEN_OPERATORS: [&str; 5] = ["in", "any", "all", "like", "between"];
    let code: String = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("--"))
        .collect::<Vec<_>>()
        .join(" ");
    // Every second piece is a literal.
    let code: String = code.split('\'').step_by(2).collect();
    let code = code.split("operator(pg_catalog.").enumerate().map(|(n, piece)| {
        if n == 0 { piece } else { piece.split_once(')').map_or("", |(_, rest)| rest) }
    });
    let code =
        code.collect::<Vec<_>>().join(" ").replace(".*", "").replace("::", "").replace("[]", "");
    let is_word = |c: char| c.is_alphanumeric() || "_.\"$".contains(c);
    let mut found = Vec::new();
    let mut rest = code.as_str();
    while let Some(start) = rest.find(|c: char| !c.is_whitespace()) {
        rest = &rest[start..];
        let end = rest.find(|c| !is_word(c)).unwrap_or(rest.len());
        if end > 0 {
            let (word, after) = rest.split_at(end);
            let call = format!("{word}{}", after.chars().take(2).collect::<String>());
            let is_qualified = word.starts_with("pg_catalog.") || word.starts_with("\"awa\".");
            let is_call = after.starts_with('(') && !is_qualified;
            if is_call && !GRAMMAR.iter().any(|grammar| call.starts_with(grammar)) {
                found.push(format!("{word}("));
            } else if HIDDEN_OPERATORS.contains(&word) {
                found.push(word.to_owned());
            }
            rest = after;
        } else {
            let first = &rest[..rest.chars().next().unwrap().len_utf8()];
            if !["(", ")", ",", ";"].contains(&first) {
                found.push(first.to_owned());
            }
            rest = &rest[first.len()..];
        }
    }
    found
}
