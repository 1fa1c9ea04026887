//! The flags that decide which connections a worker opens.

use crate::common::{Bench, Ended};

#[test]
#[ignore = "slow tier"]
fn a_worker_takes_a_pool_size_and_a_direct_url() {
    let (bench, twin) = (Bench::new(), Bench::new());
    bench.enqueue("{\"kind\":\"k\"}");
    let work = |flags: &[&str]| {
        let mut command = bench.command(&["work", "q", "--drain", "--exec", "true"]);
        Ended::from(command.args(flags).env("AWA_DIRECT_URL", &twin.url).output().unwrap())
    };
    work(&[]).fails(1, &["direct URL", "same database"]);
    work(&["--connections", "0"]).fails(2, &["--connections"]);
    assert_eq!(bench.count("available"), 1);
    work(&["--connections", "1", "--direct-url", &bench.url]).done();
    assert_eq!(bench.count("completed"), 1);
    work(&["--direct-url", ""]).done();
}
