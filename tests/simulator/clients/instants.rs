//! Backups and exports of a bank without a history, whose total must be zero in each copy that claims an instant.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel::time::WallTime;
use cartwheel_backup::{BackupError, BackupOptions, InstantReader, Repository, Target, TemporaryHistories};
use cartwheel_client::{BucketPolicy, Bytes, Client, ConflictRule, Error};
use futures::TryStreamExt;

use super::backups::{Machine, run};
use super::cluster::Cluster;
use crate::dice::Dice;
use crate::history::BucketKey;
use crate::time::{millis, secs};

/// A linearizable bucket without a history, whose accounts always sum to zero.
pub const VAULT: &str = "vault";

/// Enough accounts that some rest throughout a copy.
const ACCOUNTS: u64 = 40;

/// Creates the [`VAULT`], and returns its policy.
pub async fn create_vault(cluster: &Cluster, client: &Client) -> Result<BucketPolicy, Error> {
    let (name, conflict) = (VAULT.to_owned(), ConflictRule::Linearizable);
    let policy = client.create_bucket(BucketPolicy { name, conflict, ..BucketPolicy::default_bucket(3) }).await?;
    let keys = (0..ACCOUNTS).map(|number| BucketKey::new(VAULT, &format!("account-{number}")));
    cluster.history.borrow_mut().partitioned_keys.extend(keys);
    Ok(policy)
}

/// Moves an amount between two accounts, or closes one. A failed condition is no error.
pub async fn transfer(client: &Client, dice: &mut Dice) -> Result<(), Error> {
    let (vault, first) = (client.bucket(VAULT), dice.below(ACCOUNTS));
    let [from, to] = [first, (first + dice.between(1, ACCOUNTS - 1)) % ACCOUNTS].map(|own| format!("account-{own}"));
    let amount = dice.between(1, 9).cast_signed();
    let mut items = [vault.item(&from).add(-amount), vault.item(&to).add(amount)];
    if dice.one_in(5)
        && let object = vault.get(&from).await?
        && let (Some(value), Some(version)) = (object.values.first(), object.version)
    {
        items = [vault.item(&from).delete().if_version(version), vault.item(&to).add(balance(&value.bytes))];
    }
    match client.transact(items).await {
        Err(error) if error.kind() != cartwheel_client::ErrorKind::Conflict => Err(error),
        _ => Ok(()),
    }
}

fn balance(value: &[u8]) -> i64 {
    String::from_utf8_lossy(value).parse().unwrap_or(i64::MAX / 2)
}

fn check(cluster: &Cluster, what: &'static str, accounts: &[(Bytes, i64)]) {
    let is_distinct = BTreeSet::from_iter(accounts.iter().map(|(key, _)| key)).len() == accounts.len();
    if !is_distinct || accounts.iter().map(|(_, balance)| balance).sum::<i64>() != 0 {
        cluster.fail(format!("{what} has the accounts {:?}", BTreeMap::from_iter(accounts.iter().cloned())));
    }
    cluster.happened(what);
}

/// A new, empty target for the backups of the vault.
pub fn vault_repository(cluster: &Cluster) -> Repository {
    let machine = Machine::new(cluster);
    Repository::new("vaults", machine.clone(), machine)
}

/// Returns whether the backup is of one instant.
pub async fn back_up_vault(cluster: &Cluster, client: &Client, repository: &Repository) -> bool {
    let target = Target { client, builder: &|| cluster.builder(), timeout: secs(2) };
    let selection = BTreeSet::from([VAULT.to_owned()]);
    let options =
        BackupOptions { selection, rate: None, is_full: false, is_best_effort: false, prepare_timeout: secs(8) };
    let created = run(cluster, "command: backup create", cartwheel_backup::create(&target, repository, &options)).await;
    let Some((manifest, _)) = created.filter(|(manifest, _)| !manifest.may_split_transactions) else {
        return false;
    };
    match cartwheel_backup::values_of(repository, &manifest, VAULT, WallTime::BEFORE_ALL_EXPIRIES).await {
        Ok(keys) => {
            let accounts = Vec::from_iter(keys.into_iter().map(|(key, values)| (key, balance(&values[0].bytes))));
            check(cluster, "a backup of one instant without a history", &accounts);
        }
        Err(error) => cluster.fail(format!("a backup of the vault can't be read: {error}")),
    }
    true
}

/// Returns whether the export is of one instant. It rests between its pages for up to `pause_max`.
pub async fn export_vault(cluster: &Cluster, client: &Client, policy: &BucketPolicy, pause_max: Duration) -> bool {
    let export = async {
        let temporary = TemporaryHistories::begin(client, std::slice::from_ref(policy)).await;
        temporary.keep_during(read_vault(cluster, client, policy, (&temporary, pause_max))).await
    };
    let Some(Some(accounts)) = run(cluster, "command: export", export).await else {
        return false;
    };
    check(cluster, "an export of one instant without a history", &accounts);
    true
}

/// The accounts as `cartwheel export` reads them; `None` where it would exit with 3.
async fn read_vault(
    cluster: &Cluster,
    client: &Client,
    policy: &BucketPolicy,
    (temporary, pause_max): (&TemporaryHistories<'_>, Duration),
) -> Result<Option<Vec<(Bytes, i64)>>, BackupError> {
    if !temporary.cover(policy) {
        return Ok(None);
    }
    let (mut reader, vault) = (InstantReader::begin(client, policy).await?, client.bucket(VAULT));
    let (mut pages, mut accounts, mut dice) = (vault.list().values().limit(12).pages(), Vec::new(), cluster.dice());
    loop {
        cluster.sleep(millis(dice.below(pause_max.as_millis() as u64))).await;
        let (page, mut listed) = (pages.try_next().await?, Vec::new());
        if let Some(page) = &page {
            if !page.incomplete.is_empty() {
                return Ok(None);
            }
            for (key, object) in page.keys.iter().zip(&page.objects) {
                let object = match object {
                    Some(object) => object.clone(),
                    None => vault.get(key).await?,
                };
                listed.push((key.clone(), object.values.first().map(|value| balance(&value.bytes))));
            }
        }
        reader.close().await?;
        while let Some(old_values) = reader.next_old_values().await? {
            accounts.extend(old_values.into_iter().map(|(key, value)| (key, balance(&value.bytes))));
        }
        listed.retain(|(key, _)| reader.take(key));
        accounts.extend(listed.into_iter().filter_map(|(key, balance)| Some((key, balance?))));
        if page.is_none() {
            return Ok(Some(accounts));
        }
    }
}
