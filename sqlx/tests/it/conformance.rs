//! Runs the conformance suite of `awa-driver` over both versions of `sqlx`.

use awa_driver::{Executor, Sql};
use awa_sqlx::Sqlx;

use crate::common::url;
use crate::on_postgres::Connection;
use crate::on_postgres::suite::{histories, scenarios};

macro_rules! connection {
    ($core:ident, $postgres:ident, |$text:ident| $safe:expr) => {
        impl Connection for $postgres::PgConnection {
            async fn connect(server: &str, _: &Sql) -> Self {
                <Self as $core::connection::Connection>::connect(&url(server)).await.unwrap()
            }

            async fn script(&mut self, $text: &str) {
                let script = $core::raw_sql::raw_sql($safe);
                $core::executor::Executor::execute(&mut *self, script).await.unwrap();
            }

            fn executor(&mut self) -> impl Executor {
                Sqlx(self)
            }
        }
    };
}
connection!(sqlx_core_0_8, sqlx_postgres_0_8, |text| text);
connection!(sqlx_core_0_9, sqlx_postgres_0_9, |text| {
    sqlx_core_0_9::sql_str::AssertSqlSafe(text.to_owned())
});

/// R026-01: a client library may be swapped: the answers and the tables stay the same.
#[test]
fn histories_agree_over_sqlx_0_8() {
    histories::<sqlx_postgres_0_8::PgConnection>(1);
}

#[test]
fn histories_agree_over_sqlx_0_9() {
    histories::<sqlx_postgres_0_9::PgConnection>(1);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "slow tier"]
    fn histories_agree_over_sqlx_0_8() {
        histories::<sqlx_postgres_0_8::PgConnection>(10);
    }

    #[test]
    #[ignore = "slow tier"]
    fn histories_agree_over_sqlx_0_9() {
        histories::<sqlx_postgres_0_9::PgConnection>(40);
    }

    #[test]
    #[ignore = "slow tier"]
    fn scenarios_agree_over_sqlx_0_8() {
        scenarios::<sqlx_postgres_0_8::PgConnection>();
    }

    #[test]
    #[ignore = "slow tier"]
    fn scenarios_agree_over_sqlx_0_9() {
        scenarios::<sqlx_postgres_0_9::PgConnection>();
    }
}
