//! Temporary histories and bulk loads.

use cartwheel::key::BucketId;
use cartwheel::message::client::{HistoryLease, LeaseStep, RequestError};
use cartwheel::message::client::{LoadChange, LoadItem, LoadState, LoadStep, LoadValue, LoadWrite, LoadWritten};
use cartwheel::replica::messages::{BucketSurvey, BucketSurveyed, LoadRecords};
use cartwheel::ring::layout::{Phase, View};

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let (load, name) = (BucketId(7), "orders".to_owned());
    let lease = |step| HistoryLease { lease: 4711, step };
    let change = |step| LoadChange { name: name.clone(), step, request: 7 };
    let value = LoadValue { value: "open".into(), attributes: None, expires_ms: Some(0) };
    let item = |key: &'static str, values| LoadItem { key: key.into(), values, is_continued: false };
    let items = vec![item("order:7", vec![value]), item("order:8", Vec::new())];
    let restored = Some(Box::new(super::bucket::linearizable()));
    let surveyed = BucketSurveyed { due: vec!["order:7".into()], has_values: true, ..BucketSurveyed::default() };
    let (view, records) = (View { epoch: 3, phase: Phase::Stable }, vec![("order:7".into(), "record".into())]);
    vec![
        request("a beginning", lease(LeaseStep::Begin(vec![name.clone()]))),
        request("a renewal", lease(LeaseStep::Renew)),
        request("an end", lease(LeaseStep::End)),
        reply::<HistoryLease>("one bucket", vec![load]),
        request("an import", change(LoadStep::Begin { source: 99, may_resume: true, restored: None })),
        request("a restore", change(LoadStep::Begin { source: 99, may_resume: false, restored })),
        request("a renewal", change(LoadStep::Renew { load, progress: 2000 })),
        request("a commit", change(LoadStep::Commit(load))),
        request("the end of a seal", change(LoadStep::Unseal(load))),
        request("an abort", change(LoadStep::Abort(load))),
        reply::<LoadChange>("a resumed load", LoadState { load, began_ms: 1_700_000_000_000, progress: 2000 }),
        request("a value and a delete", LoadWrite { name: name.clone(), load, first: 2000, items }),
        reply::<LoadWrite>(
            "a refusal",
            LoadWritten { refused: vec![(1, RequestError::KeyLength { len: 7, limit: 4 })] },
        ),
        request("the first page", BucketSurvey { bucket: load, revision: 9, from: "".into() }),
        reply::<BucketSurvey>("an intent and values", surveyed),
        request("one record", LoadRecords { load, view, records }),
        reply::<LoadRecords>("stored", ()),
    ]
}
