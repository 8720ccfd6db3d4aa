//! The builder of an extension: its name, settings, messages and actor.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use actix::{Actor, Context, Handler, Supervised};
use cartwheel::admission::extension::{Declaration, Reach};
use cartwheel::config::settings_of_extension;
use cartwheel::message::client::Role;
use cartwheel::message::{Kind, Message};
use cartwheel::util::RestartBudget;
use futures::future::{FutureExt, LocalBoxFuture};
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;

use super::consumer::{Consumed, ConsumedHistory, Consumer, Source};
use super::handle::{Environment, NodeHandle};
use super::mailbox_proxy::{MailboxProxy, Request};
use super::runtime_state::RuntimeState;
use super::state::{Inspect, Inspection, Show, show};
use super::supervisor::ExtensionSupervisor;
use crate::bridge::Router;
use crate::runtime::{Mailbox, Shards};

/// The definition of an extension, which any number of nodes can start.
#[derive(Clone)]
pub struct Extension {
    pub(super) name: &'static str,
    pub(super) answered: Vec<Declaration>,
    pub(super) asked: Vec<Declaration>,
    pub(super) prepare: Arc<Prepare>,
}

type Prepare = dyn Fn(Arc<RuntimeState>, toml::Table) -> Result<Box<dyn Prepared>, Box<toml::de::Error>> + Send + Sync;

/// The settings type for an extension without settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NoSettings {}

impl Extension {
    /// Builds an extension from its name and the factory of its actor. The factory runs once per node, before the
    /// listeners open, on the extension's thread; the factory runs again only after a panic in the factory. The
    /// settings come from `[extensions.NAME]` in the configuration.
    #[allow(clippy::new_ret_no_self)] // A builder, as with the client.
    pub fn new<A, S>(
        name: &'static str,
        make: impl Fn(NodeHandle, S) -> A + Send + Sync + 'static,
    ) -> ExtensionBuilder<A, S>
    where
        A: Actor<Context = Context<A>> + Supervised,
        S: DeserializeOwned + Clone + Send + 'static,
    {
        ExtensionBuilder {
            name,
            make: Arc::new(make),
            answered: Vec::new(),
            asked: Vec::new(),
            consumes: None,
            needs: Vec::new(),
            parts: Parts { routes: Vec::new(), show: None },
        }
    }

    /// The extension's name, which also names its configuration section, column family and status line.
    pub fn name(&self) -> &'static str {
        self.name
    }
}

/// Builder of an [`Extension`].
pub struct ExtensionBuilder<A: Actor, S> {
    name: &'static str,
    make: Arc<dyn Fn(NodeHandle, S) -> A + Send + Sync>,
    answered: Vec<Declaration>,
    asked: Vec<Declaration>,
    parts: Parts<A>,
    consumes: Option<(BucketOf<S>, Consume<A>)>,
    needs: Vec<(Kind, Role, &'static str)>,
}

/// The parts that depend only on the actor's type.
struct Parts<A: Actor> {
    routes: Vec<fn(&mut Router, MailboxProxy<A>)>,
    show: Option<Show<A>>,
}

type BucketOf<S> = fn(&S) -> String;
type Consume<A> = fn(NodeHandle, String, MailboxProxy<A>) -> LocalBoxFuture<'static, Infallible>;

impl<A: Actor> Clone for Parts<A> {
    fn clone(&self) -> Self {
        Self { routes: self.routes.clone(), show: self.show }
    }
}

impl<A, S> ExtensionBuilder<A, S>
where
    A: Actor<Context = Context<A>> + Supervised,
    S: DeserializeOwned + Clone + Send + 'static,
{
    /// Registers a message that the actor handles. If clients may send it, they can also send it as JSON, under the name of
    /// its type.
    pub fn answers<M>(mut self, reach: Reach) -> Self
    where
        M: Message + Send + 'static,
        M::Reply: Send + 'static,
        A: Handler<Request<M>>,
    {
        self.answered.push(Declaration::of::<M>(self.name, reach));
        self.parts.routes.push(route::<A, M>);
        self
    }

    /// Names the role that a client needs for a message of [`Self::answers`], on one bucket or on `*`. The default is the
    /// role `write` on all buckets.
    pub fn needs<M: Message>(mut self, role: Role, bucket: &'static str) -> Self {
        self.needs.push((M::KIND, role, bucket));
        self
    }

    /// Sends the actor the changes of a bucket, which must have a feed. The cluster divides the changes among its nodes,
    /// and delivers each at least once. `bucket` takes the bucket's name from the settings.
    pub fn consumes(self, bucket: fn(&S) -> String) -> Self
    where
        A: Handler<Consumed>,
    {
        self.consuming::<Consumed>(bucket)
    }

    /// Sends the actor every change in a bucket's history, at least once, and in order for each key. One node of the
    /// cluster gets all changes. An extension consumes one feed or one history, so this replaces [`Self::consumes`].
    pub fn consumes_history(self, bucket: fn(&S) -> String) -> Self
    where
        A: Handler<ConsumedHistory>,
    {
        self.consuming::<ConsumedHistory>(bucket)
    }

    fn consuming<M: Source>(mut self, bucket: fn(&S) -> String) -> Self
    where
        A: Handler<M>,
    {
        let consume: Consume<A> = |node, bucket, mailbox| Consumer::<A, M>::run(node, bucket, mailbox).boxed_local();
        self.consumes = Some((bucket, consume));
        self
    }

    /// Declares a message that the actor sends to other nodes and another extension handles. All nodes run the same
    /// extensions, so a node without the handling extension refuses to start.
    pub fn asks<M: Message>(mut self) -> Self {
        self.asked.push(Declaration::of::<M>(self.name, Reach::Nodes));
        self
    }

    /// Includes the actor's state in the status of the node.
    pub fn shows_state(mut self) -> Self
    where
        A: Handler<Inspect>,
    {
        self.parts.show = Some(show);
        self
    }

    /// Builds the extension.
    pub fn build(mut self) -> Extension {
        for (kind, role, bucket) in self.needs {
            self.answered.iter_mut().filter(|own| own.kind == kind).for_each(|own| own.needs = (role, bucket));
        }
        let consumes = self.consumes;
        let (name, make, parts) = (self.name, self.make, self.parts);
        let prepare = move |state: Arc<RuntimeState>, settings: toml::Table| {
            let settings: S = settings_of_extension(settings).map_err(Box::new)?;
            let make = Arc::clone(&make);
            Ok(Box::new(Start {
                state,
                consumes: consumes.map(|(bucket, consume)| (bucket(&settings), consume)),
                make: Box::new(move |node| make(node, settings.clone())),
                parts: parts.clone(),
                mailbox: Mailbox::new(),
            }) as Box<dyn Prepared>)
        };
        Extension { name, answered: self.answered, asked: self.asked, prepare: Arc::new(prepare) }
    }
}

/// An extension with its settings, for one start of one node.
pub(super) trait Prepared {
    fn name(&self) -> &'static str;

    /// Registers a handler for each message of the extension.
    fn routes(&self, shards: &Arc<dyn Shards>, router: &mut Router);

    /// Reads the state of the actor for the status of the node.
    fn inspection(&self, shards: &Arc<dyn Shards>) -> Inspection;

    /// Starts the actor. The returned channel closes when the factory has returned or panicked.
    fn start(self: Box<Self>, node: NodeHandle, environment: &Environment) -> oneshot::Receiver<Infallible>;
}

struct Start<A: Actor> {
    state: Arc<RuntimeState>,
    make: Box<dyn Fn(NodeHandle) -> A + Send>,
    parts: Parts<A>,
    consumes: Option<(String, Consume<A>)>,
    mailbox: Mailbox<A>,
}

impl<A: Actor<Context = Context<A>>> Start<A> {
    fn proxy(&self, shards: &Arc<dyn Shards>) -> MailboxProxy<A> {
        MailboxProxy { state: Arc::clone(&self.state), shards: Arc::clone(shards), address: self.mailbox.address() }
    }
}

impl<A> Prepared for Start<A>
where
    A: Actor<Context = Context<A>> + Supervised,
{
    fn name(&self) -> &'static str {
        self.state.name
    }

    fn routes(&self, shards: &Arc<dyn Shards>, router: &mut Router) {
        for route in &self.parts.routes {
            route(router, self.proxy(shards));
        }
    }

    fn inspection(&self, shards: &Arc<dyn Shards>) -> Inspection {
        Inspection::new(self.proxy(shards), self.parts.show)
    }

    fn start(self: Box<Self>, node: NodeHandle, environment: &Environment) -> oneshot::Receiver<Infallible> {
        let proxy = self.proxy(&environment.shards);
        let (started, made) = oneshot::channel();
        let failpoint = environment.supervision.failpoint(self.state.name);
        let supervision = Arc::clone(&environment.supervision);
        let restarts = RestartBudget::new(environment.rule);
        let Self { make, mailbox, consumes, .. } = *self;
        let here = proxy.clone();
        proxy.run(move || {
            let consumer = match consumes {
                Some((bucket, consume)) => consume(node.clone(), bucket, here.clone()),
                None => pending().boxed_local(),
            };
            let supervisor = ExtensionSupervisor {
                state: Arc::clone(&here.state),
                clock: Arc::clone(&node.clock),
                make: Box::new(move || make(node.clone())),
                restarts,
                failpoint,
                supervision,
            };
            supervisor.run(mailbox.into_context(), consumer, started)
        });
        made
    }
}

fn route<A, M>(router: &mut Router, mailbox: MailboxProxy<A>)
where
    A: Actor<Context = Context<A>> + Handler<Request<M>>,
    M: Message + Send + 'static,
    M::Reply: Send + 'static,
{
    router.route_with_len(move |message: M, len| mailbox.clone().request(message, len));
}
