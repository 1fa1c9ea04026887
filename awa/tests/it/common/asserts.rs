//! Assertions in handlers.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use awa::{Attempt, Failure};

type Handled = Pin<Box<dyn Future<Output = Result<(), Failure>> + Send>>;

/// Makes a panic in a handler fail the test. The worker catches the panic and tries the job again,
/// so a failed assertion might go unnoticed. This value panics instead when it is dropped at the
/// test's end.
#[derive(Default)]
pub struct Asserts {
    failed: Arc<AtomicBool>,
}

impl Asserts {
    /// Registers a watched handler for one kind.
    pub fn handler<A, F, Fut>(
        &self,
        handler: F,
    ) -> impl Fn(Attempt, A) -> Handled + Send + Sync + 'static
    where
        F: Fn(Attempt, A) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let failed = Arc::clone(&self.failed);
        move |attempt, args| {
            let watch = Watch(Arc::clone(&failed));
            let handled = handler(attempt, args);
            Box::pin(async move {
                let _watch = watch;
                handled.await
            })
        }
    }

    /// Registers a watched handler for all kinds.
    pub fn fallback<F, Fut>(
        &self,
        handler: F,
    ) -> impl Fn(Attempt) -> Handled + Send + Sync + 'static
    where
        F: Fn(Attempt) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let watched = self.handler(move |attempt, ()| handler(attempt));
        move |attempt| watched(attempt, ())
    }
}

impl Drop for Asserts {
    fn drop(&mut self) {
        let failed = self.failed.load(Ordering::Acquire);
        assert!(!failed || std::thread::panicking(), "an assertion in a handler failed: see above");
    }
}

/// Set when a panic drops this value.
struct Watch(Arc<AtomicBool>);

impl Drop for Watch {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.store(true, Ordering::Release);
        }
    }
}
