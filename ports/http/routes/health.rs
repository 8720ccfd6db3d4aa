//! Probes and metrics.

use cartwheel::cluster::health::{Health, HealthReport, Observations, StopVerdict, Verdict};
use cartwheel::message::Message;
use cartwheel::message::client::{BucketList, Cluster, Counters, RequestError, Ring, Status};
use hyper::{Method, StatusCode};

use crate::body::{JSON, Response, response};
use crate::call::Call;
use crate::members::ask_members;
use crate::metrics::{self, CONTENT_TYPE};
use crate::problem::Problem;
use crate::route::{Action, Content, Route};
use crate::shared::Shared;

const TEXT: &str = "text/plain; charset=utf-8";

pub fn routes() -> Vec<Route> {
    let get = |path, summary, action| Route::new(Method::GET, path, summary, action);
    let live = Action::Open(|_, _| Ok(response(StatusCode::OK, TEXT, "live\n")));
    vec![
        get("/health/live", "Whether the process runs", live).responds(200, "The process runs.", Content::of(TEXT)),
        get("/health/ready", "Whether this node serves, with or without a quorum", Action::Open(ready))
            .responds(200, "The node serves.", Content::of(TEXT))
            .responds(503, "This node is sick, or can serve no request: `detail` says why.", None),
        get(
            "/health/cluster",
            "The verdict of `cartwheel health`",
            Action::Guarded(Status::KIND, |call| Box::pin(cluster(call))),
        )
        .responds(200, "Healthy or degraded: see docs/operating/HEALTH.md.", Content::of(JSON))
        .responds(503, "Unavailable for some keys.", Content::of(JSON)),
        get(
            "/health/safe-to-stop",
            "Whether this node can be stopped",
            Action::Guarded(Status::KIND, |call| Box::pin(safe_to_stop(call))),
        )
        .responds(200, "Every partition keeps its quorum: `is_safe` is true.", Content::of(JSON))
        .responds(503, "The stop is not safe: `reasons` says why.", Content::of(JSON)),
        get(
            "/metrics",
            "This node's metrics for Prometheus",
            Action::Guarded(Counters::KIND, |call| Box::pin(scrape(call))),
        )
        .responds(200, "The text format of Prometheus.", Content::of(CONTENT_TYPE)),
    ]
}

fn ready(shared: &Shared, _: &[u8]) -> Result<Response, Problem> {
    shared.gateway()?.check_ready()?;
    Ok(response(StatusCode::OK, TEXT, "ready\n"))
}

async fn scrape(call: Call<'_>) -> Result<Response, Problem> {
    Ok(response(StatusCode::OK, CONTENT_TYPE, metrics::scrape(&call).await?))
}

async fn cluster(call: Call<'_>) -> Result<Response, Problem> {
    let health = judge(&call, Health::of).await?;
    call.reply(status(health.verdict != Verdict::Unavailable), &HealthReport::from(&health))
}

async fn safe_to_stop(call: Call<'_>) -> Result<Response, Problem> {
    let verdict = judge(&call, |seen| StopVerdict::of(seen, call.shared.node)).await?;
    call.reply(status(verdict.is_safe), &verdict)
}

fn status(is_fine: bool) -> StatusCode {
    if is_fine { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}

async fn judge<T>(call: &Call<'_>, verdict: impl FnOnce(&Observations<'_>) -> T) -> Result<T, RequestError> {
    let replies = ask_members(call, Status {}).await?;
    let statuses: Vec<_> =
        replies.iter().filter_map(|member| member.reply.clone()).filter(|status| status.is_serving).collect();
    let (cluster, ring) = (call.ask(&Cluster {}).await?, call.ask(&Ring {}).await?);
    let buckets: Vec<_> = call.ask(&BucketList::ALL).await?.into_iter().map(|own| own.bucket).collect();
    Ok(verdict(&Observations { cluster: &cluster, ring: &ring, buckets: &buckets, statuses: &statuses }))
}
