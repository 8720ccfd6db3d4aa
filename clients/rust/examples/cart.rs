use std::collections::BTreeSet;

use cartwheel_client::{Client, Error};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let endpoints = std::env::var("CARTWHEEL_ENDPOINTS").unwrap_or("127.0.0.1:7400".into());
    let nodes = Client::builder().endpoints(endpoints.split(','));
    let client = nodes.build().await?;
    let carts = client.bucket("default").json::<BTreeSet<String>>();

    // Read, merge the siblings, change, and replace what was read.
    let merge = |siblings: Vec<_>| siblings.into_iter().flatten().collect();
    let add_tea = |cart: Option<BTreeSet<String>>| {
        let mut cart = cart.unwrap_or_default();
        cart.insert("tea".into());
        cart
    };
    let cart = carts.update("cart:ada", merge, add_tea).await?;
    println!("{:?}", cart.value);
    Ok(())
}
