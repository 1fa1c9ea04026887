//! Reads a pool's TLS settings, so that they can be compared with `psql`'s rules.

macro_rules! tls {
    ($module:ident, $core:ident, $postgres:ident) => {
        pub(crate) mod $module {
            use std::collections::BTreeMap;

            use awa_driver::SqlxTls;
            use $core::connection::ConnectOptions as _;
            use $postgres::PgConnectOptions;

            pub(crate) fn report_weaknesses(options: &PgConnectOptions) {
                if options.get_socket().is_some() {
                    return;
                }
                // Only the URL shows all settings. sqlx panics if the host or the user is not valid in a URL.
                let url = options.clone().host("host").username("user").to_url_lossy();
                let settings = BTreeMap::from_iter(url.query_pairs());
                let setting = |name: &str| settings.get(name).map(AsRef::as_ref);
                let host = setting("hostaddr").unwrap_or(options.get_host());
                if let Some(sslmode) = setting("sslmode")
                    && !host.starts_with('/')
                {
                    let has_tls = $core::net::tls::available();
                    SqlxTls::new(host, sslmode, setting("sslrootcert"), has_tls).report();
                }
            }
        }
    };
}

#[cfg(feature = "sqlx-0-8")]
tls!(v0_8, sqlx_core_0_8, sqlx_postgres_0_8);
#[cfg(feature = "sqlx-0-9")]
tls!(v0_9, sqlx_core_0_9, sqlx_postgres_0_9);
