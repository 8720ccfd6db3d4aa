//! The move of a copied store into a cluster of its own: a new id, a new secret, and no address of the original.

use bytes::Bytes;

use super::{EpochVote, VOTE_KEY};
use crate::anti_entropy::transfer::StoreState;
use crate::config::Config;
use crate::fixed_settings::{FixedSettings, SettingConflict};
use crate::gossip::membership::{Member, MemberList};
use crate::message::{DecodeError, decode_stored, encode_stored};
use crate::node::{ClusterId, NodeId};
use crate::ring::layout::{Epoch, LayoutState};
use crate::store::{Batch, Family, Identity, IdentityError, StoreError};

#[derive(Debug, thiserror::Error)]
pub enum ReidentifyError {
    #[error("the store belongs to cluster {0} already: the configuration needs a new cluster.id")]
    SameId(ClusterId),
    #[error("the configuration has the secret of the original cluster: it needs a new cluster.secret")]
    SameSecret,
    #[error("the store was created with {0}: a copy must keep this setting")]
    SettingDiffers(#[from] SettingConflict),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("the store's metadata is damaged: {0}")]
    Damaged(#[from] DecodeError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The batch that moves a store into the cluster of `config`. `read` returns an entry of the node's metadata.
pub fn reidentify(
    config: &Config,
    read: impl Fn(&[u8]) -> Result<Option<Bytes>, StoreError>,
) -> Result<Batch, ReidentifyError> {
    let original = Identity::decode(&read(Identity::KEY)?.unwrap_or_default())?;
    let settings = FixedSettings::decode(&read(FixedSettings::KEY)?.unwrap_or_default())?;
    check(config, original, settings)?;
    let mut batch = Batch::new();
    let mut put = |key, value| batch.put(Family::Meta, Bytes::from_static(key), value);
    let cluster = config.cluster.id;
    put(Identity::KEY, Identity { cluster, ..original }.encode());
    put(FixedSettings::KEY, config.fixed_settings().encode());
    if let Some(stored) = read(MemberList::KEY)? {
        let mut members = MemberList::parse(&stored)?;
        members.iter_mut().for_each(|member| readdress_member(member, config));
        put(MemberList::KEY, encode_stored(&members));
    }
    if let Some(stored) = read(LayoutState::KEY)? {
        let mut layout = LayoutState::parse(&stored)?;
        layout.former.iter_mut().chain([&mut layout.epoch]).for_each(|epoch| readdress_epoch(epoch, config));
        put(LayoutState::KEY, layout.to_bytes());
        // Forget the peers: stores copied at slightly different times would each look rolled back to the others, and
        // the only owners of n = 1 registers would be refused.
        if layout.has_unreplicated_registers()
            && let Some(stored) = read(StoreState::KEY)?
        {
            put(StoreState::KEY, StoreState::parse(&stored)?.without_peers().to_bytes());
        }
    }
    // An accepted layout may be chosen later, so the vote is kept, with new addresses.
    if let Some(stored) = read(VOTE_KEY)? {
        let mut vote: EpochVote = decode_stored(&stored)?;
        vote.1.values_mut().for_each(|epoch| readdress_epoch(epoch, config));
        put(VOTE_KEY, encode_stored(&vote));
    }
    // A saved refusal came from a peer of the original cluster, and does not apply to the new one.
    batch.delete(Family::Meta, Bytes::from_static(StoreState::REFUSAL_KEY));
    Ok(batch)
}

fn check(config: &Config, original: Identity, settings: FixedSettings) -> Result<(), ReidentifyError> {
    if original.cluster == config.cluster.id {
        return Err(ReidentifyError::SameId(original.cluster));
    }
    if config.cluster.secret.accepted().any(|secret| settings.accepts(secret.digest(original.cluster))) {
        return Err(ReidentifyError::SameSecret);
    }
    let (node, secret) = (config.node.id, settings.secret);
    original.check(&Identity { node, ..original })?;
    Ok(settings.check(&FixedSettings { secret, ..config.fixed_settings() })?)
}

/// Replaces a member's addresses. The rest of its profile stays, since it shows that a decommissioned node is drained.
fn readdress_member(member: &mut Member, config: &Config) {
    if let Some(published) = &mut member.published {
        let profile = &mut published.profile;
        (profile.client, profile.bridge) = addresses(member.node, config);
        profile.own_bridge = false;
    }
}

fn readdress_epoch(epoch: &mut Epoch, config: &Config) {
    for member in &mut epoch.members {
        (member.client, member.bridge) = addresses(member.node, config);
    }
}

/// The configured addresses of a founding member. Any other member has none until it starts and gossips its own.
fn addresses(node: NodeId, config: &Config) -> (String, String) {
    let founder = config.cluster.members.iter().find(|member| member.id == node);
    founder.map(|member| (member.client.clone(), member.bridge.clone())).unwrap_or_default()
}
