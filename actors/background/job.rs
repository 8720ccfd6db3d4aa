//! The actor of a job that receives no messages.

use actix::{Actor, AsyncContext, Context, Supervised};

/// Runs the future that the function `F` returns. After a panic the actor restarts, and calls `F` again.
pub struct JobActor<F>(pub F);

impl<F, Run> Actor for JobActor<F>
where
    F: Fn() -> Run + Unpin + 'static,
    Run: Future<Output = ()> + 'static,
{
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.spawn(actix::fut::wrap_future((self.0)()));
    }
}

impl<F, Run> Supervised for JobActor<F>
where
    F: Fn() -> Run + Unpin + 'static,
    Run: Future<Output = ()> + 'static,
{
}
