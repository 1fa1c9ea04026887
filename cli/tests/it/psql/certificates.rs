//! Cases for certificates, keys and revocation lists. `certificates.sh` writes their files.

use super::Expected::{self, Encrypted, OnlyAwaWarns, OnlyPsql, Rejected, Warns};

/// What each case adds its parameters to.
pub const BASE: &str = "host=localhost hostaddr=127.0.0.1 port={O} user=trusted password=sesame \
    dbname=app sslmode=verify-full sslrootcert=root.crt";

/// The server's certificate, parameters and variables, and the result.
pub const CASES: &[(&str, &str, Expected)] = &[
    // Revocation lists.
    ("good", "HOME=none", Encrypted),
    ("good", "HOME=good", Rejected("is revoked")),
    ("good", "HOME=good sslmode=require", Rejected("is revoked")),
    ("good", "HOME=good sslmode=prefer", Warns("is revoked")),
    ("good", "HOME=good sslmode=require sslrootcert=missing", Encrypted),
    ("good", "HOME=good sslcrl=none.crl", Encrypted),
    ("good", "HOME=empty", Warns("revocation is not checked")),
    ("good", "PGSSLCRL=v2.crl", Rejected("is revoked")),
    ("good", "PGSSLCRLDIR=good", Rejected("is revoked")),
    ("good", "sslcrldir=none", Encrypted),
    ("good", "sslcrldir=empty", Rejected("openssl rehash")),
    ("good", "sslcrl=updated.crl", Rejected("is revoked")),
    ("good", "sslcrl=root.crl", Rejected("CN=root\" is revoked")),
    ("good", "sslcrl=stale.crl", Rejected("has expired")),
    ("good", "sslcrl=namesake.crl", Rejected("no revocation list")),
    ("good", "sslcrl=odd.crl", Rejected("no revocation list")),
    ("good", "sslcrl=missing sslmode=prefer", OnlyPsql("missing can't be read")),
    ("good", "sslcrl=good.crl sslmode=require sslrootcert=missing", OnlyPsql("are not there")),
    ("chained", "sslcrl=complete.crl", Encrypted),
    ("chained", "sslcrl=none.crl", Rejected("no revocation list")),
    ("chained", "sslcrl=none.crl sslrootcert=with-list.crt", Encrypted),
    ("chained", "sslcrl=mid.crl", Rejected("CN=mid\" is revoked")),
    ("chained", "sslcrl=mid.crl sslrootcert=bundle.crt", Rejected("is revoked")),
    ("chained", "sslcrl=mid.crl sslrootcert=mid.crt", Rejected("add its issuer")),
    ("chained", "sslcrl=users.crl", Encrypted),
    ("chained", "sslcrl=authorities.crl", Rejected("no revocation list")),
    ("chained", "sslcrl=part.crl", Encrypted),
    ("bare", "sslcrl=part.crl", Rejected("no revocation list")),
    ("bare", "sslcrl=bare.crl", Rejected("is revoked")),
    // Chains.
    ("bare", "", Encrypted),
    ("bare", "sslrootcert=bundle.crt", Encrypted),
    ("bare", "sslrootcert=windows.crt", Encrypted),
    ("bare", "sslrootcert=mid.crt", OnlyAwaWarns("without its root")),
    ("bare", "sslrootcert=namesake.crt", Rejected("UnknownIssuer")),
    ("bare", "HOME=unreadable sslmode=require sslrootcert=''", Rejected("can't be read")),
    ("bare-expired", "", Rejected("is valid only")),
    ("by-leaf", "", Rejected("may not sign")),
    ("own", "sslrootcert=own.crt", Encrypted),
    ("by-own", "sslrootcert=own.crt", Rejected("may not sign")),
    ("by-unfit", "", Rejected("may not sign")),
    ("by-expired", "sslrootcert=expired.crt", Rejected("is valid only")),
    ("by-expired", "sslrootcert=both.crt", Encrypted),
    ("by-long", "sslrootcert=expired.crt", Rejected("UnknownIssuer")),
    ("by-long", "sslrootcert=both.crt", Warns("malformed certificate")),
    ("by-tall", "sslrootcert=tall.crt", Encrypted),
    ("by-stray", "host=db.in.test", Rejected("name constraints")),
    ("too-deep", "sslrootcert=short.crt", Rejected("path length")),
    ("for-clients", "", Rejected("excludes servers")),
    ("for-lists", "", Rejected("excludes servers")),
    ("odd", "", Rejected("critical extension")),
    // Names.
    ("inside", "host=db.in.test", Encrypted),
    ("outside", "host=db.main.test", Rejected("name constraints")),
    ("address", "", Encrypted),
    ("named", "host=127.0.0.1", Encrypted),
    ("misnamed", "", Rejected("not valid for name")),
    ("misnamed", "host=127.0.0.1", Rejected("not valid for name")),
    // Algorithms that Awa lacks.
    ("p521", "", OnlyPsql("algorithm that Awa lacks")),
    ("p521", "sslmode=prefer", Warns("without TLS")),
    ("sha512", "sslmode=require sslrootcert=missing", Warns("channel binding")),
    (
        "sha512",
        "user=ada sslmode=require sslrootcert=missing channel_binding=require",
        OnlyPsql("binding"),
    ),
    // Client certificates, all without extensions.
    ("good", "user=certified sslcert=client.crt sslkey=shared.key", Encrypted),
    ("good", "user=certified sslcert=client.crt sslkey=der.key", Encrypted),
    ("good", "user=certified sslcert=rsa.crt sslkey=rsa.key", Encrypted),
    ("good", "user=certified sslcert=ed25519.crt sslkey=ed25519.key", Encrypted),
    ("good", "user=certified sslcert=combined.pem sslkey=combined.pem", Encrypted),
    ("good", "user=certified sslcert=chained-client.crt sslkey=shared.key", Encrypted),
    ("good", "sslcert=chained-client.alone sslkey=shared.key sslrootcert=bundle.crt", Encrypted),
    ("good", "sslcert=client.crt sslkey=mid.key", Rejected("does not match")),
    ("good", "sslcert=client.crt sslkey=encrypted.key sslpassword=sesame", OnlyPsql("decrypt")),
    ("good", "sslcert=p521.crt sslkey=p521.key", OnlyPsql("must be of type")),
    // Parameters.
    ("good", "sslmode=''", OnlyAwaWarns("`sslmode` is empty")),
    ("good", "sslmode=disable requiressl=1", Encrypted),
];
