//! The status of all members as this node sees them, for a client that can't reach the members itself.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::message::client::{MemberStatus, Status, Survey};
use cartwheel::time::Moment;
use futures::future::join_all;
use tokio::sync::Mutex;

use super::LayoutAdmin;
use crate::bridge::Router;

/// The timeout per member, so that a frozen member does not hold up the reply.
const PATIENCE: Duration = Duration::from_millis(1500);

/// The last survey with its start. One survey runs at a time, since calls take the same credits of a link as gossip.
type Last = Mutex<(Moment, Vec<MemberStatus>)>;

pub fn routes(router: &mut Router, layouts: LayoutAdmin) {
    let last = Arc::<Last>::default();
    router.route(move |Survey {}| {
        let (layouts, last) = (layouts.clone(), Arc::clone(&last));
        async move { Ok(survey(&layouts, &last).await) }
    });
}

async fn survey(layouts: &LayoutAdmin, last: &Last) -> Vec<MemberStatus> {
    let asked = layouts.clock.now();
    let mut last = last.lock().await;
    if last.0 <= asked {
        let began = layouts.clock.now();
        let members = layouts.describe().members.into_iter().filter(|member| !member.is_gone());
        let statuses = members.map(async |member| MemberStatus {
            node: member.node,
            status: layouts.peers.call_within(member.node, Status {}, PATIENCE).await.ok(),
        });
        *last = (began, join_all(statuses).await);
    }
    last.1.clone()
}
