//! A job table: jobs pass through a partition key of their own, so each query for the next job has one right answer.

use serde_json::{Value, json};

use super::items::elements;
use super::sdk::Sdk;
use super::tables::{self, BY_COLOUR, BY_GRADE, JOBS};

/// The jobs of one queue.
const COUNT: usize = 4;

/// Adds some jobs, and then finds and finishes them in turn. Ends at the first error, which leaves the queue unknown.
pub(super) async fn run_queue(sdk: &mut Sdk<'_>) -> Option<()> {
    let queue = format!("queue-{}", sdk.cluster.history.borrow_mut().next_client());
    let job = |number: usize, status: &str| {
        let (colour, grade) = (format!("{queue}-{status}"), format!("{status}-{number}"));
        json!({"pk": {"S": queue}, "sk": {"S": number.to_string()}, "colour": {"S": colour}, "grade": {"S": grade}})
    };
    let keeps_done_jobs = sdk.dice.one_in(2);
    for number in 0..COUNT {
        put(sdk, job(number, "pending")).await?;
    }
    for number in 0..COUNT {
        let expected = job(number, "pending");
        // Done jobs sort before the pending ones in the local index.
        let mut reads = vec![(Some(BY_GRADE.0), "pk = :key AND begins_with(grade, :pending)")];
        reads.push(if keeps_done_jobs { (Some(BY_COLOUR.0), "colour = :key") } else { (None, "pk = :key") });
        for (index, condition) in reads {
            let is_global = index == Some(BY_COLOUR.0);
            let mut query = json!({"TableName": JOBS, "KeyConditionExpression": condition, "Limit": 1});
            query["ExpressionAttributeValues"] = json!({":key": expected[if is_global { "colour" } else { "pk" }]});
            if let Some(index) = index {
                query["IndexName"] = json!(index);
            }
            if index == Some(BY_GRADE.0) {
                query["ExpressionAttributeValues"][":pending"] = json!({"S": "pending"});
            }
            let page = sdk.access(JOBS, "Query", &query).await.1?;
            let is_right = match elements(&page["Items"]) {
                // A global index may lack a job for a while, but shows no finished one.
                found if is_global => {
                    found.iter().all(|found| (number..COUNT).any(|later| *found == job(later, "pending")))
                }
                found => *found == [expected.clone()],
            };
            if !is_right && sdk.cluster.history.borrow().rollback.is_none() {
                sdk.cluster.fail(format!("the next job is {expected}, but {query} has found {page}"));
            }
        }
        if keeps_done_jobs {
            put(sdk, job(number, "done")).await?;
        } else {
            sdk.access(JOBS, "DeleteItem", &json!({"TableName": JOBS, "Key": tables::key_of(&expected)})).await.1?;
        }
    }
    sdk.cluster.happened("the next job behind finished ones");
    Some(())
}

async fn put(sdk: &mut Sdk<'_>, job: Value) -> Option<Value> {
    tables::note_records(sdk.cluster, JOBS, &job);
    sdk.access(JOBS, "PutItem", &json!({"TableName": JOBS, "Item": job})).await.1
}
