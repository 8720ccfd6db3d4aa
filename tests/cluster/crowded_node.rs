//! A node with more clients than it takes: one client's connections never keep another out.

use bytes::Bytes;
use cartwheel::limits::CLIENT_FRAME_LEN_MAX;
use cartwheel::message::client::{Put, RequestError};
use cartwheel::message::frame::{Flags, HEADER_LEN, LENGTH_LEN};
use cartwheel::message::hello::{Hello, Welcome};
use cartwheel::message::{Kind, Message, decode, encode};
use futures::future::select_all;

use crate::cluster::{Cluster, with_extensions, with_nodes};
use crate::harm::{Harm, harmful};
use crate::raw::{Raw, encoded, hello};

const CONNECTIONS_MAX: usize = 8;
const SETTINGS: &str = "[clients]\nconnections_max = 8\n";
const FULL: RequestError = RequestError::TooManyConnections { limit: CONNECTIONS_MAX as u64 };

const GREEDY: [u8; 4] = [127, 0, 0, 1];
const OTHER: [u8; 4] = [127, 0, 0, 2];

async fn silent(cluster: &Cluster, source: [u8; 4]) -> Raw {
    Raw::connect_from(source, &cluster.nodes[0].client_address).await
}

/// Greets, and tells whether it was welcomed.
async fn greeted(cluster: &Cluster, source: [u8; 4]) -> Result<Raw, RequestError> {
    let mut raw = silent(cluster, source).await;
    raw.ask(Hello::KIND, 1, encode(&hello(None))).await;
    let answer = raw.answer().await.expect("a welcome or a refusal");
    assert_eq!((answer.kind, answer.call), (Hello::KIND, 1));
    if answer.flags.is_error() {
        return Err(decode(answer.kind, &answer.body).unwrap());
    }
    let _: Welcome = decode(answer.kind, &answer.body).unwrap();
    Ok(raw)
}

#[test]
fn a_new_client_replaces_the_connection_that_was_idle_the_longest() {
    with_extensions(1, &[], SETTINGS, |cluster| async move {
        let mut idle = Vec::new();
        for _ in 0..CONNECTIONS_MAX {
            idle.push(greeted(&cluster, GREEDY).await.unwrap());
        }
        idle[0].assert_alive().await;
        let mut new = Vec::new();
        for source in [OTHER, GREEDY] {
            let mut raw = greeted(&cluster, source).await.unwrap();
            raw.assert_alive().await;
            new.push(raw);
            let answer = idle.remove(1).answer().await.expect("a last word");
            assert_eq!((answer.kind, answer.call), (Kind::NONE, 0));
            assert_eq!(decode(answer.kind, &answer.body), Ok(FULL));
        }
        idle[0].assert_alive().await;
    });
}

#[test]
fn silent_connections_do_not_lock_out_other_clients() {
    with_extensions(1, &[], SETTINGS, |cluster| async move {
        let mut polite = greeted(&cluster, GREEDY).await.unwrap();
        let mut silents = Vec::new();
        for _ in 0..3 * CONNECTIONS_MAX {
            silents.push(silent(&cluster, GREEDY).await);
        }
        for source in [OTHER, GREEDY] {
            greeted(&cluster, source).await.unwrap().assert_alive().await;
        }
        polite.assert_alive().await;
    });
}

#[test]
fn busy_connections_are_replaced_only_for_an_address_that_has_fewer() {
    let (extension, watched) = harmful();
    with_extensions(1, &[extension], SETTINGS, |cluster| async move {
        let mut busy = Vec::new();
        for _ in 0..CONNECTIONS_MAX {
            let mut raw = greeted(&cluster, GREEDY).await.unwrap();
            raw.ask(Harm::KIND, 2, encode(&Harm::Wait(Bytes::new()))).await;
            busy.push(raw);
        }
        while watched.handled.load(std::sync::atomic::Ordering::Relaxed) < CONNECTIONS_MAX as u64 {
            tokio::task::yield_now().await;
        }
        assert_eq!(greeted(&cluster, GREEDY).await.err(), Some(FULL));
        greeted(&cluster, OTHER).await.unwrap().assert_alive().await;
        assert_eq!(busy.remove(0).error().await, FULL);
        watched.answers.add_permits(CONNECTIONS_MAX);
        for raw in &mut busy {
            assert_eq!(raw.answer().await.expect("its answer").call, 2);
        }
    });
}

/// The client reads only when it has sent everything, as blocking clients do.
#[test]
fn a_frame_one_byte_over_the_limit_is_refused_though_it_was_sent_whole() {
    with_nodes(1, |cluster| async move {
        let body = CLIENT_FRAME_LEN_MAX as usize + 1 - (HEADER_LEN - LENGTH_LEN);
        let frame = encoded(Flags::REQUEST, Put::KIND, 2, Bytes::from(vec![0; body]));
        let mut raw = Raw::greeted(&cluster).await;
        raw.send(&frame).await;
        let error = raw.error().await;
        std::assert_matches!(error, RequestError::BadFrame { .. });
        raw.assert_closed().await;
        // Nobody has greeted yet, and the limit is lower.
        let mut stranger = Raw::connect(&cluster.nodes[0].client_address).await;
        stranger.send(&frame).await;
        let error = stranger.error().await;
        std::assert_matches!(error, RequestError::BadFrame { .. });
    });
}

#[test]
fn unfinished_frames_of_one_address_are_refused_beyond_its_share() {
    with_extensions(1, &[], "", |cluster| async move {
        const WHOLE: usize = 10_000_000;
        const HALF: usize = 9_000_000;
        let body = Bytes::from(vec![0; WHOLE - HEADER_LEN]);
        let frame = encoded(Flags::REQUEST, Put::KIND, 7, body);
        let mut greedy = Vec::new();
        for _ in 0..23 {
            let mut raw = Raw::greeted(&cluster).await;
            raw.send(&frame[..HALF]).await;
            greedy.push(raw);
        }
        // 22 fit into three quarters of 256 MiB: one is told so before it has sent the rest, and can go on.
        let answers = greedy.iter_mut().map(|raw| Box::pin(raw.answer()));
        let (answer, at, others) = select_all(answers).await;
        drop(others);
        let mut refused = greedy.remove(at);
        let answer = answer.expect("an answer to the half frame");
        assert_eq!((answer.kind, answer.call), (Put::KIND, 7));
        let error: RequestError = decode(answer.kind, &answer.body).unwrap();
        std::assert_matches!(error, RequestError::Overloaded { .. }, "{error}");
        refused.send(&frame[HALF..]).await;
        refused.assert_alive().await;
        for mut raw in greedy {
            raw.send(&frame[HALF..]).await;
            let error = raw.error().await;
            std::assert_matches!(error, RequestError::Malformed { .. }, "{error}");
        }
    });
}
