//! The mistake that the recommended mix must catch: an aggregate without the compare-and-set.

use actix::{Actor, Context, Handler, ResponseFuture, Supervised};
use aggregate::{ORDERS, TOTALS, create_totals, customers_of, sum_of_orders};
use cartwheel::message::client::RequestError;
use cartwheel_actors::extension::{Consumed, Data, Extension, NoSettings, NodeHandle};

struct Blind(Data);

impl Actor for Blind {
    type Context = Context<Self>;
}

impl Supervised for Blind {}

impl Handler<Consumed> for Blind {
    type Result = ResponseFuture<Result<(), RequestError>>;

    fn handle(&mut self, consumed: Consumed, _: &mut Self::Context) -> Self::Result {
        let data = self.0.clone();
        Box::pin(async move {
            create_totals(&data).await?;
            for customer in customers_of(&consumed) {
                let total = sum_of_orders(&data, customer.clone()).await?;
                data.key(TOTALS, customer).replace(total.to_string().into(), None, None).await?;
            }
            Ok(())
        })
    }
}

#[test]
fn a_blind_put_leaves_a_wrong_total_within_ten_seeds() {
    let blind = Extension::new("blind", |node: NodeHandle, NoSettings {}| Blind(node.data().clone()));
    let blind = blind.consumes(|_| ORDERS.to_owned()).build();
    for seed in 1..=10 {
        let complaints = super::shop(seed, blind.clone()).run().complaints();
        if complaints.iter().any(|complaint| complaint.contains("wrong totals")) {
            return println!("seed {seed}: {complaints:?}");
        }
    }
    panic!("ten seeds have not caught the blind put");
}
