//! The aggregate in simulated clusters whose consumers overlap. `CARTWHEEL_SEEDS=10` runs ten seeds.

mod blind_put;

use aggregate::{ORDERS, TOTALS};
use cartwheel::message::client::AskExtension;
use cartwheel_actors::extension::Extension;
use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error};
use cartwheel_simulation::{ClientResult, Cluster, Mix, Simulation, millis, secs};

/// Each customer orders for one second of the run, and then leaves: a later order would repair a wrong total.
const CUSTOMERS: u64 = 10;

#[test]
fn each_total_is_right_after_takeovers_and_random_faults() {
    let seeds = std::env::var("CARTWHEEL_SEEDS").map_or(2, |seeds| seeds.parse().unwrap());
    for seed in 1..=seeds {
        shop(seed, aggregate::extension()).run().assert_clean();
    }
}

#[test]
fn a_total_is_asked_with_json_and_is_zero_after_a_truncation() {
    let ada = async |cluster: Cluster| {
        let client = open_shop(&cluster).await?;
        client.bucket(ORDERS).put("ada/1", "30").await?;
        client.bucket(ORDERS).put("ada/2", "12").await?;
        let json = r#"{"customer": "ada"}"#.into();
        let ask = AskExtension { extension: "aggregate".into(), request: "TotalOf".into(), json };
        cluster.sleep(secs(4)).await;
        assert_eq!(client.ask(&ask).await?, "42");
        client.truncate_bucket(ORDERS).await?;
        cluster.sleep(secs(6)).await;
        assert_eq!(client.ask(&ask).await?, "0");
        Ok(())
    };
    Simulation::from_seed(1).extension(aggregate::extension(), "").client("ada", ada).run().assert_clean();
}

fn shop(seed: u64, extension: Extension) -> Simulation {
    let simulation = Simulation::from_seed(seed).named(extension.name()).extension(extension, "").step(millis(4));
    simulation.faults(Mix::takeovers().until(secs(CUSTOMERS))).client("shop", order_and_check)
}

async fn open_shop(cluster: &Cluster) -> Result<Client, Error> {
    let client = cluster.client().await.unrecorded().clone();
    let orders = BucketPolicy {
        name: ORDERS.to_owned(),
        conflict: ConflictRule::Linearizable,
        partitioned: true,
        feed_retention_ms: 600_000,
        ..BucketPolicy::default_bucket(3)
    };
    cluster.retry(async || client.create_bucket(orders.clone()).await).await?;
    Ok(client)
}

async fn order_and_check(cluster: Cluster) -> ClientResult {
    let client = open_shop(&cluster).await?;
    let mut dice = cluster.dice();
    while cluster.now() < secs(CUSTOMERS) {
        let key = format!("customer-{}/{}", cluster.now().as_secs(), cluster.now().as_millis());
        // An order may fail during a fault, so the check reads the orders that exist.
        let _ = client.bucket(ORDERS).put(key, dice.between(1, 99).to_string()).timeout(secs(1)).await;
        cluster.sleep(millis(150)).await;
    }
    // A stalled write may still make a total wrong until then.
    cluster.until(secs(CUSTOMERS + 12)).await;
    let mut wrong = Vec::new();
    for _ in 0..3 {
        wrong = cluster.retry(async || wrong_totals(&client).await).await?;
        if wrong.is_empty() {
            return Ok(());
        }
        cluster.sleep(secs(3)).await;
    }
    Err(format!("wrong totals: {wrong:?}").into())
}

async fn wrong_totals(client: &Client) -> Result<Vec<String>, Error> {
    let number = |bytes: &[u8]| String::from_utf8_lossy(bytes).parse::<i64>().expect("a number");
    let mut wrong = Vec::new();
    for customer in (0..CUSTOMERS).map(|second| format!("customer-{second}")) {
        let orders = client.bucket(ORDERS).query(&customer).page().await?.items;
        let sum: i64 = orders.iter().map(|order| number(&order.object.values[0].bytes)).sum();
        let total = client.bucket(TOTALS).get(&customer).await?.values.first().map_or(0, |total| number(&total.bytes));
        if total != sum {
            wrong.push(format!("{customer} has the total {total}, and orders of {sum}"));
        }
    }
    Ok(wrong)
}
