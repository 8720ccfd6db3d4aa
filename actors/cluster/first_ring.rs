//! The initial ring of a node: the members of its configuration, and the default bucket.

use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::config::Config;
use cartwheel::layout::{Layout, LayoutMember};
use cartwheel::limits::N_DEFAULT;
use cartwheel::ring::Ring;

/// The ring that a configuration describes.
pub fn first_ring(config: &Config) -> Ring {
    let members = config.cluster.members.iter().map(|member| LayoutMember {
        node: member.id,
        client: member.client.clone(),
        bridge: member.bridge.clone(),
    });
    let members: Vec<LayoutMember> = members.collect();
    let layout = Layout::first(members, config.ring.partition_bits());
    Ring::new(Arc::new(layout), [Bucket::default_bucket(N_DEFAULT).resolved()])
}
