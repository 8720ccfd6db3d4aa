//! Changes and sizes of buckets.

use cartwheel::key::BucketId;
use cartwheel::message::Message;
use cartwheel::message::client::{BucketChange, BucketDescription, BucketEdit, BucketSize, BucketSizes, BucketUpdate};
use hyper::Method;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Content, Handler, Route};

/// The bucket that a request means.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct MeantBucket {
    /// The id from the list of buckets. With an id, a retry never deletes keys that were written after the first attempt.
    id: Option<BucketId>,
}

pub fn routes() -> Vec<Route> {
    let sizes = Action::Guarded(BucketSizes::KIND, |call| Box::pin(sizes(call)));
    vec![
        change_route("/api/v1/buckets/{bucket}/update", "Change the policy of a bucket", |call| Box::pin(update(call)))
            .body(Content::json::<BucketUpdate>()),
        change_route("/api/v1/buckets/{bucket}/truncate", "Delete all keys of a bucket", |call| {
            Box::pin(remove(call, BucketEdit::Truncate))
        })
        .body(Content::json::<MeantBucket>()),
        change_route("/api/v1/buckets/{bucket}/delete", "Delete a bucket with its keys", |call| {
            Box::pin(remove(call, BucketEdit::Delete))
        })
        .body(Content::json::<MeantBucket>()),
        Route::new(Method::GET, "/api/v1/buckets/sizes", "The estimated keys and bytes of each bucket", sizes)
            .replies::<Vec<BucketSize>>(),
    ]
}

fn change_route(path: &'static str, summary: &'static str, handler: Handler) -> Route {
    let action = Action::Guarded(BucketChange::KIND, handler);
    Route::new(Method::POST, path, summary, action).replies::<Vec<BucketDescription>>()
}

async fn sizes(call: Call<'_>) -> Result<Response, Problem> {
    call.ok(&call.ask(&BucketSizes {}).await?)
}

async fn update(mut call: Call<'_>) -> Result<Response, Problem> {
    let update = call.json::<BucketUpdate>().await?;
    send(&call, None, BucketEdit::Update(update)).await
}

async fn remove(mut call: Call<'_>, change: BucketEdit) -> Result<Response, Problem> {
    let MeantBucket { id } = call.json().await?;
    send(&call, id, change).await
}

async fn send(call: &Call<'_>, id: Option<BucketId>, change: BucketEdit) -> Result<Response, Problem> {
    let name = call.bucket.clone();

    call.ok(&call.ask(&BucketChange { name, id, change, request: 0 }).await?)
}
