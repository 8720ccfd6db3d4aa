//! Requests that record and accept the loss of a majority's data (CONSENSUS.md, "Lost slices").

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::cluster::CommandId;
use cartwheel::consensus::messages::register::SlicesLost;
use cartwheel::consensus::register::Voters;
use cartwheel::message::client::{AcceptDataLoss, ClusterDescription, RequestError};
use cartwheel::store::SliceId;

use super::MetadataAdmin;
use crate::bridge::Router;

impl MetadataAdmin {
    pub(super) fn route_lost_slices(&self, router: &mut Router) {
        let own = self.clone();
        router.route_within(move |SlicesLost { slices }, wait| own.clone().record_loss(slices, wait));
        let own = self.clone();
        router.route_command(move |AcceptDataLoss { request }, envelope| {
            own.on_behalf_of(&envelope).accept_loss(own.command_id(request, envelope.is_repeated), envelope.wait)
        });
    }

    async fn record_loss(self, slices: BTreeSet<SliceId>, wait: Duration) -> Result<(), RequestError> {
        let deadlines = self.deadlines(wait);
        self.refresh("records of lost data").await?;
        let ring = self.revise(wait, |ring| Ok(ring.with_lost_slices(&slices))).await?;
        // An owner that has not heard of the loss could form a quorum with another one.
        let mut owners = BTreeSet::new();
        for slice in slices {
            let voters = Voters::of(ring.layout(), slice);
            owners.extend(voters.all().iter().map(|place| voters.node(place)));
        }
        let pushed = self.push_to(&ring, &owners & &self.members(), deadlines).await;
        pushed.map_err(|silent| RequestError::LayoutUndecided { cause: format!("{silent} did not reply") })
    }

    async fn accept_loss(self, command: CommandId, wait: Duration) -> Result<ClusterDescription, RequestError> {
        self.refresh("acceptances of lost data").await?;
        self.revise(wait, |ring| ring.with_command(command, || Ok(ring.with_accepted_loss()))).await?;
        Ok(self.layouts.describe())
    }
}
