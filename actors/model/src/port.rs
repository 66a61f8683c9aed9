//! Ports decouple actors: each is an asynchronous function from a request to a response. Callers
//! await the response, which provides backpressure.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

/// A boxed future.
pub type Later<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// An asynchronous function from a request `Q` to a response `R`.
pub type Port<Q, R = ()> = Arc<dyn Fn(Q) -> Later<R> + Send + Sync>;

/// Wraps an async closure as a port.
pub fn port<Q, R, F, Fut>(f: F) -> Port<Q, R>
where
    F: Fn(Q) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = R> + Send + 'static,
{
    Arc::new(move |q| Box::pin(f(q)))
}
