//! Runs random tests: with the same values every time, unless the environment asks for others.
//!
//! - `AWA_TEST_SEED`: a number, or `random` for a fresh seed.
//! - `AWA_TEST_CASES`: how many values each random test tries, from 1. It defaults to `PROPTEST_CASES`.
//! - `AWA_TEST_SECONDS`: repeat each random test with the following seeds for this long.
//!
//! The seed is printed. `.ci/run` unsets these variables.

use std::env::{self, VarError};
use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use proptest::strategy::Strategy;
use proptest::test_runner::{
    Config, FileFailurePersistence, RngAlgorithm, RngSeed, TestCaseError, TestRunner,
};

/// The seed if `AWA_TEST_SEED` isn't set.
const USUAL_SEED: u64 = 1;

/// Runs `test` on `cases` values, after all that failed in earlier runs: `regressions` is the path of the
/// file that keeps their seeds, and need not exist.
///
/// # Panics
///
/// If `test` fails: with the smallest failing value found, and with the variables that repeat the
/// run. If a variable has an invalid value.
pub fn run<S: Strategy>(
    cases: u32,
    regressions: &'static str,
    values: &S,
    test: impl Fn(S::Value) -> Result<(), String>,
) {
    if let Err(failure) = try_run(cases, Some(regressions), values, test) {
        panic!("{failure}");
    }
}

/// Like [`run`], with an optional file of regressions.
///
/// # Errors
///
/// The message that [`run`] panics with.
pub fn try_run<S: Strategy>(
    cases: u32,
    regressions: Option<&'static str>,
    values: &S,
    test: impl Fn(S::Value) -> Result<(), String>,
) -> Result<(), String> {
    let seed = variable("AWA_TEST_SEED")?;
    let chosen_cases = variable("AWA_TEST_CASES")?.or(variable("PROPTEST_CASES")?);
    let mut sample = Sample::chosen(seed.as_deref(), chosen_cases.as_deref(), cases)?;
    let seconds = variable("AWA_TEST_SECONDS")?.map_or(Ok(0), |text| {
        text.parse().map_err(|_| format!("AWA_TEST_SECONDS is {text:?}: set it to a whole number"))
    })?;
    let begun = Instant::now();
    loop {
        eprintln!("random values: {sample}");
        sample.run(regressions, values, &test)?;
        if begun.elapsed() >= Duration::from_secs(seconds) {
            return Ok(());
        }
        sample.seed = sample.seed.wrapping_add(1);
    }
}

fn variable(name: &str) -> Result<Option<String>, String> {
    match env::var(name) {
        Ok(value) => Ok(Some(value)),
        Err(VarError::NotPresent) => Ok(None),
        Err(VarError::NotUnicode(value)) => Err(format!("{name} is not text: {value:?}")),
    }
}

/// The values that a random test draws.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sample {
    seed: u64,
    cases: u32,
}

impl std::fmt::Display for Sample {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "AWA_TEST_SEED={} AWA_TEST_CASES={}", self.seed, self.cases)
    }
}

impl Sample {
    /// The sample that the environment variables ask for.
    fn chosen(seed: Option<&str>, cases: Option<&str>, usual_cases: u32) -> Result<Self, String> {
        let seed = match seed {
            None => USUAL_SEED,
            Some("random") => RandomState::new().hash_one("seed"),
            Some(number) => number.parse().map_err(|_| {
                format!("AWA_TEST_SEED is {number:?}: set it to a number below 2^64 or to random")
            })?,
        };
        let cases = match cases {
            None => usual_cases,
            Some(number) => number.parse::<NonZeroU32>().map(NonZeroU32::get).map_err(|_| {
                format!("AWA_TEST_CASES is {number:?}: set it to a number from 1 to {}", u32::MAX)
            })?,
        };
        Ok(Self { seed, cases })
    }

    fn run<S: Strategy>(
        self,
        regressions: Option<&'static str>,
        values: &S,
        test: impl Fn(S::Value) -> Result<(), String>,
    ) -> Result<(), String> {
        let config = Config {
            cases: self.cases,
            rng_seed: RngSeed::Fixed(self.seed),
            // This algorithm is used even if proptest's own variables ask for another.
            rng_algorithm: RngAlgorithm::ChaCha,
            failure_persistence: regressions
                .map(|path| Box::new(FileFailurePersistence::Direct(path)) as _),
            max_shrink_iters: 1_000,
            max_shrink_time: 60_000,
            ..Config::default()
        };
        let ran =
            TestRunner::new(config).run(values, |value| test(value).map_err(TestCaseError::fail));
        ran.map_err(|error| format!("{error:#}\nto repeat this run, set {self}"))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::history::random::{Clock, as_text, history};

    /// The histories that a test sees, as text.
    fn drawn(seed: u64, clock: Clock) -> Vec<String> {
        let seen = RefCell::new(Vec::new());
        let ran = Sample { seed, cases: 20 }.run(None, &history(clock, 10..=40), |ops| {
            seen.borrow_mut().push(as_text(&ops));
            Ok(())
        });
        assert_eq!(ran, Ok(()));
        seen.into_inner()
    }

    #[test]
    fn a_seed_always_draws_the_same_histories() {
        for clock in [Clock::Stands, Clock::Goes] {
            let histories = drawn(7, clock);
            assert_eq!(histories.len(), 20);
            assert_eq!(histories, drawn(7, clock));
            assert_ne!(histories, drawn(8, clock));
        }
    }

    #[test]
    fn a_failure_says_how_to_repeat_it() {
        let sample = Sample { seed: 7, cases: 1_000 };
        let failed =
            sample.run(None, &(0..100u8), |n| if n < 10 { Ok(()) } else { Err(n.to_string()) });
        let failure = failed.unwrap_err();
        assert!(failure.contains("minimal failing input: 10"), "{failure}");
        assert!(failure.ends_with("set AWA_TEST_SEED=7 AWA_TEST_CASES=1000"), "{failure}");
    }

    #[test]
    fn variables_choose_the_sample() {
        let usual = Sample { seed: USUAL_SEED, cases: 40 };
        assert_eq!(Sample::chosen(None, None, 40), Ok(usual));
        assert_eq!(Sample::chosen(Some("9"), Some("3"), 40), Ok(Sample { seed: 9, cases: 3 }));
        let fresh = || Sample::chosen(Some("random"), None, 40).unwrap().seed;
        assert_ne!(fresh(), fresh());
        for wrong in ["", "Random", "-1", "1e3", "18446744073709551616"] {
            assert!(Sample::chosen(Some(wrong), None, 40).is_err(), "{wrong:?}");
            assert!(Sample::chosen(None, Some(wrong), 40).is_err(), "{wrong:?}");
        }
        assert!(Sample::chosen(None, Some("0"), 40).is_err());
    }
}
