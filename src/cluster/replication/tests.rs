use super::*;
use crate::cluster::{NewBucket, PlanError};
use crate::entropy::Entropy;
use crate::gossip::membership::{Member, MemberList, MemberState};
use crate::key::BucketId;
use crate::message::client::{BucketEdit, BucketUpdate, RestoreBegin};
use crate::ring::layout::{Layout, LayoutMember, Phase};
use crate::ring::quorum::QuorumKind;
use crate::time::WallTime;
use crate::version::{ConflictRule, Generation};

struct Counting(u64);

impl Entropy for Counting {
    fn next_u64(&mut self) -> u64 {
        self.0 += 1 << 40;
        self.0
    }
}

/// A cluster with these founders, and 16 partitions.
fn ring(founders: u64) -> Ring {
    let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
    let state = Layout::first((1..=founders).map(member).collect(), 4).state().clone();
    Ring::new(Arc::new(Layout::new(state)), [Bucket::default_bucket(3)])
}

/// The active nodes from 1 on, in these zones.
fn list(zones: &[&str]) -> MemberList {
    let mut list = MemberList::default();
    for (node, zone) in (1..).map(NodeId).zip(zones) {
        let mut member = Member::new(node, MemberState::Active);
        member.command.settings.zone = Some((*zone).to_owned());
        list.merge(member);
    }
    list
}

fn after(ring: &Ring, next: Epoch) -> Ring {
    ring.with_layout(Layout::new(ring.layout.state().next(next)))
}

fn in_phase(ring: &Ring, phase: Phase) -> Ring {
    ring.with_layout(Layout::new(ring.layout.state().clone().in_phase(phase)))
}

fn staged(ring: &Ring, replication: &str) -> Ring {
    after(ring, ring.with_staged_replication("default", &replication.parse().unwrap()).unwrap().unwrap())
}

fn changed(ring: &Ring, replication: &str, zones: &[&str]) -> Ring {
    let ring = staged(ring, replication);
    in_phase(&after(&ring, ring.plan(&list(zones)).unwrap()), Phase::Stable)
}

fn created(ring: &Ring, bucket: Bucket) -> Result<Ring, RequestError> {
    let seed = ring.buckets().count() as u64 * (1 << 48);
    Ok(match ring.with_bucket(bucket, &mut Counting(seed))? {
        NewBucket::Exists(_) => ring.clone(),
        NewBucket::Next(next) => after(ring, *next),
    })
}

fn bucket(name: &str, n: u8, r: u8, w: u8) -> Bucket {
    Bucket { name: name.to_owned(), r: r.into(), w: w.into(), ..Bucket::default_bucket(n) }
}

fn levels(ring: &Ring, name: &str) -> (u8, u8, u8) {
    let bucket = ring.bucket(name).unwrap();
    (bucket.n, bucket.r.count(), bucket.w.count())
}

#[test]
fn each_zone_gets_its_replicas_evenly_and_the_first_zone_keeps_its_data() {
    let zones = ["a", "a", "a", "b", "b", "b", "b", "c"];
    let in_one_zone = staged(&changed(&ring(8), "a=3", &zones), "a=3,b=2");
    let next = in_one_zone.plan(&list(&zones)).unwrap();
    let plan = in_one_zone.describe_plan(&next);
    let shares = Vec::from_iter(plan.shares.iter().map(|share| (share.after, share.gained)));
    assert_eq!(shares, [(16, 0), (16, 0), (16, 0), (8, 8), (8, 8), (8, 8), (8, 8)]);
    assert_eq!((plan.n, plan.moved, plan.replication[0].moved), (5, 32, 32));
}

#[test]
fn a_bucket_has_the_n_of_the_epoch_that_serves_reads_and_keeps_its_slices() {
    let before = created(&ring(5), bucket("all", 3, 1, 3)).unwrap();
    let stored = |ring: &Ring| ring.locate("all", &"key".into()).unwrap().stored;
    let open = staged(&before, "5");
    let open = after(&open, open.plan(&list(&[""; 5])).unwrap());
    assert_eq!(levels(&in_phase(&open, Phase::Copying), "all"), (3, 1, 3));
    let done = in_phase(&open, Phase::ReadingNew);
    assert_eq!((levels(&done, "all"), levels(&done, "default")), ((5, 1, 5), (5, 3, 3)));
    assert_eq!(stored(&done), stored(&before));
}

#[test]
fn a_level_returns_to_its_number_after_a_detour_through_fewer_replicas() {
    let two = changed(&created(&ring(3), bucket("all", 3, 1, 3)).unwrap(), "2", &[""; 3]);
    assert_eq!(levels(&two, "all"), (2, 1, 2));
    let three = changed(&two, "3", &[""; 3]);
    assert_eq!(levels(&three, "all"), (3, 1, 3));
    assert_eq!((three.describe_keyspaces(), three.bucket("all").unwrap().keyspace), (Vec::new(), None));
}

#[test]
fn a_plan_needs_enough_members_in_each_zone() {
    let plan = |replication, zones: &[&str]| staged(&ring(4), replication).plan(&list(zones));
    let out_of_space = |zone: &str, members, replicas, is_staged| {
        let (zone, bucket) = (zone.to_owned(), "default".to_owned());
        Err(PlanError::TooFewMembers(TooFewMembers { zone, members, bucket, replicas, is_staged }))
    };
    assert_eq!(plan("5", &[""; 4]), out_of_space("", 4, 5, true));
    assert_eq!(plan("a=3,b=2", &["a", "a", "a", "b"]), out_of_space("b", 1, 2, true));
    let by_zone = changed(&ring(4), "a=2,b=2", &["a", "a", "b", "b"]);
    assert_eq!(by_zone.plan(&list(&["a", "a", "a", "b"])), out_of_space("b", 1, 2, false));
    assert!(plan("5", &[""; 4]).unwrap_err().to_string().ends_with("with `cluster clear`"));
}

#[test]
fn a_force_removal_needs_enough_members_for_the_committed_or_the_staged_replication() {
    let members = list(&[""; 4]);
    let remove = |ring: &Ring| ring.check_plain_removal(&members, NodeId(1), &[]).map_err(|error| error.to_string());
    assert_eq!(remove(&staged(&ring(4), "4")), Ok(()));
    let four = changed(&ring(4), "4", &[""; 4]);
    assert_eq!(remove(&staged(&four, "3")), Ok(()));
    assert!(remove(&four).unwrap_err().contains("needs 4"));
    assert!(remove(&staged(&four, "5")).unwrap_err().contains("needs 4"));
}

#[test]
fn a_plan_that_weakens_the_quorums_of_a_bucket_needs_force() {
    let check = |bucket: Bucket, replication, zones: &[&str]| {
        let ring = staged(&created(&ring(7), bucket).unwrap(), replication);
        let plan = ring.describe_plan(&ring.plan(&list(zones)).unwrap());
        check_guarantees(&plan).map_err(|error| error.to_string())
    };
    let numeric = Bucket { keyspace: Some(Keyspace(3)), ..bucket("numeric", 5, 2, 4) };
    assert_eq!(check(numeric.clone(), "5", &[""; 7]), Ok(()));
    assert!(check(numeric, "6", &[""; 7]).unwrap_err().contains("buckets numeric would no longer overlap"));
    let locks = Bucket { conflict: ConflictRule::Linearizable, ..bucket("locks", 3, 2, 2) };
    let zones = ["a", "a", "a", "b", "b", "b", "c"];
    assert!(check(locks.clone(), "a=3,b=3", &zones).unwrap_err().contains("linearizable buckets locks"));
    assert_eq!(check(locks.clone(), "a=3,b=3,c=1", &zones), Ok(()));
    assert_eq!(check(locks, "a=3", &zones), Ok(()));
}

#[test]
fn a_new_bucket_follows_the_keyspace_of_its_n_unless_it_asks_for_its_own() {
    let grown = changed(&ring(6), "6", &[""; 6]);
    let own = |name| Bucket { keyspace: Some(Keyspace::OWN), ..bucket(name, 3, 2, 2) };
    let mut ring = grown.clone();
    // Each is created twice, as by an application at each start.
    for wanted in [bucket("shared", 3, 2, 2), own("first"), own("second")] {
        ring = created(&created(&ring, wanted.clone()).unwrap(), wanted).unwrap();
    }
    assert_eq!((levels(&ring, "shared"), levels(&ring, "first")), ((6, 4, 4), (3, 2, 2)));
    assert_eq!(Vec::from_iter(ring.keyspaces()), [3, 19, 35].map(Keyspace));
    let local = Bucket { r: QuorumKind::Local, w: QuorumKind::Local, ..bucket("local", 3, 2, 2) };
    assert!(created(&grown, local).is_ok());
    let numeric = Bucket { keyspace: Some(Keyspace(3)), ..bucket("numeric", 5, 2, 4) };
    std::assert_matches!(created(&grown, numeric), Err(RequestError::BadBucket { .. }));
}

#[test]
fn a_restored_bucket_gets_the_replicas_that_it_had() {
    let grown = Bucket { id: BucketId(7), ..bucket("grown", 1, 1, 1) }.with_n(3);
    let begin = RestoreBegin { backup: "1-a".to_owned(), buckets: vec![grown], users: Vec::new(), omitted: Vec::new() };
    let restored = after(&ring(3), ring(3).with_restore(&begin, Generation(0)).unwrap().unwrap());
    assert_eq!(levels(&restored, "grown"), (3, 2, 2));
    assert_eq!(restored.with_restore(&begin, Generation(0)), Ok(None));
}

#[test]
fn the_owners_that_stay_copy_if_their_zone_shrinks_while_the_total_rises() {
    let zones = ["a", "a", "a", "a", "a", "b", "b", "b"];
    let copying = |from, to| {
        let ring = staged(&changed(&ring(8), from, &zones), to);
        let open = after(&ring, ring.plan(&list(&zones)).unwrap());
        Vec::from_iter(open.moves().map(|moved| moved.gaining().count()))
    };
    assert_eq!(copying("a=5", "a=3,b=3"), [6; 16]);
    assert_eq!(copying("a=5", "a=5,b=3"), [3; 16]);
}

#[test]
fn a_truncation_keeps_the_levels_as_they_were_set() {
    let ring = created(&ring(3), bucket("fast", 3, 1, 1)).unwrap();
    let single = changed(&ring, "1", &[""; 3]);
    let (id, entropy) = (single.bucket("fast").unwrap().id, &mut Counting(1 << 60));
    let next = single.with_changed_bucket("fast", id, BucketEdit::Truncate, Default::default(), entropy);
    let truncated = after(&single, next.unwrap().unwrap());
    assert_eq!(levels(&changed(&truncated, "3", &[""; 3]), "fast"), (3, 1, 1));
}

#[test]
fn a_forced_commit_leaves_a_replication_staged() {
    let ring = staged(&ring(3), "1");
    let forced = ring.successor(&list(&[""; 2]), ring.layout.lineage().without(&[NodeId(3)], 7)).unwrap();
    assert_eq!((forced.n(Keyspace(3)), forced.next_replication(Keyspace(3))), (3, Replication::Total(1)));
}

#[test]
fn a_bucket_names_only_a_keyspace_that_exists_or_fits_its_n() {
    let named = |n, number| created(&ring(15), Bucket { keyspace: Some(Keyspace(number)), ..bucket("named", n, 1, n) });
    assert!(named(3, 19).is_ok());
    std::assert_matches!(named(3, 15), Err(RequestError::BadBucket { .. }));
    std::assert_matches!(named(15, 255), Err(RequestError::BadBucket { .. }));
}

#[test]
fn an_update_replaces_the_levels_that_were_set_even_if_they_are_the_same_now() {
    let single = changed(&created(&ring(3), bucket("fast", 3, 1, 1)).unwrap(), "1", &[""; 3]);
    let update = BucketUpdate { r: Some(1.into()), w: Some(1.into()), ..BucketUpdate::default() };
    let (id, edit) = (single.bucket("fast").unwrap().id, BucketEdit::Update(update));
    let next = single.with_changed_bucket("fast", id, edit, Default::default(), &mut Counting(0));
    let updated = after(&single, next.unwrap().unwrap());
    assert_eq!(levels(&changed(&updated, "3", &[""; 3]), "fast"), (3, 2, 2));
}

#[test]
fn only_a_change_that_drops_replicas_needs_the_owners_that_stay() {
    let checked = |replication| {
        let ring = staged(&changed(&ring(5), "4", &[""; 5]), replication);
        let plan = ring.describe_plan(&ring.plan(&list(&[""; 5])).unwrap());
        crate::cluster::check_staying_owners(&plan, &BTreeMap::new())
    };
    assert!(checked("3").is_err());
    assert!(checked("5").is_ok());
}

#[test]
fn a_deleted_bucket_names_its_keyspace_unless_a_client_bucket_shares_it() {
    let deleted = bucket("orders", 4, 3, 3).deleted_at(WallTime(1));
    let with = |buckets: &[&Bucket]| {
        let with_id = |(id, bucket): (_, &&Bucket)| Bucket { id: BucketId(id), ..(*bucket).clone() };
        let buckets = Vec::from_iter((1..).zip(buckets).map(with_id));
        let ring = ring(4);
        after(&ring, ring.layout.state().epoch.revised(|metadata| metadata.buckets.extend(buckets)))
    };
    let advised = |ring: &Ring| ring.plan(&list(&[""; 3])).unwrap_err().to_string();
    let lowered = |ring: &Ring, name| ring.with_staged_replication(name, &Replication::Total(3));
    let checked = |ring: &Ring, name| {
        let ring = after(ring, lowered(ring, name).unwrap().unwrap());
        check_guarantees(&ring.describe_plan(&ring.plan(&list(&[""; 3])).unwrap()))
    };

    let alone = with(&[&deleted]);
    assert!(advised(&alone).contains(&deleted.name), "{}", advised(&alone));
    assert_eq!(checked(&alone, &deleted.name), Ok(()));

    let shared = with(&[&deleted, &bucket("stock", 4, 3, 3)]);
    assert!(advised(&shared).contains("the bucket stock needs 4"), "{}", advised(&shared));
    assert!(lowered(&shared, &deleted.name).unwrap_err().to_string().contains("the bucket stock"));
    assert!(checked(&shared, "stock").unwrap_err().to_string().contains(&deleted.name), "it needs --force");
}
