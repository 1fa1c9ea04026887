//! Cases for the password file.

use super::Expected::{self, Encrypted, OnlyAwaWarns, Rejected, Warns};

/// What each case adds its parameters to.
pub const BASE: &str = "hostaddr=127.0.0.1 port={R} user=ada dbname=app passfile=case.pass";

/// The file's content, parameters, and the result. The password of `odd` is `a:b\`.
pub const CASES: &[(&[u8], &str, Expected)] = &[
    (b"localhost:*:*:*:wrong\n127.0.0.1:*:*:*:sesame", "host=''", Encrypted),
    (b"127.0.0.1:*:*:*:wrong\ndb:*:*:*:sesame", "host=db", Encrypted),
    (b"::1:*:*:*:sesame", "host=::1", Encrypted),
    (br"\:\:1:*:*:*:sesame", "host=::1", Encrypted),
    (
        b"a:*:*:*:sesame\nb:*:*:*:wrong",
        "host=a,b hostaddr=127.0.0.1,127.0.0.1 target_session_attrs=standby",
        Rejected("authentication failed"),
    ),
    (b"# caf\xe9\r\n\r\n*:*:*:*:sesame\r\r\n", "", Encrypted),
    (b"*:*:*:*:sesame\r", "", Encrypted),
    (b"*:*:*:*:caf\xe9\n", "user=latin", Encrypted),
    (b"\\*:*:*:*:wrong\n*:*:*:*\n*:*:*:*:sesame", "", Encrypted),
    (b"*:*:*:ada:\n*:*:*:*:sesame", "", Rejected("password missing")),
    (b"*:*:*:*:sesame \n", "", Rejected("authentication failed")),
    (br"*:*:*:*:a\:b\\", "user=odd", Encrypted),
    (br"*:*:*:*:a\:b\", "user=odd", Encrypted),
    (br"*:*:*:*:a:b\\", "user=odd", OnlyAwaWarns("more than five fields")),
    (b"*:*:*:*:sesame:comment", "", Warns("more than five fields")),
];
