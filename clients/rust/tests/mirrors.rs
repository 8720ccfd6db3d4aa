//! The in-memory copy of a bucket.

use bytes::Bytes;
use cartwheel_client::{EventKind, Mirror, RequestError};
use cartwheel_wire::message::client::{Event, Watch, Watched};
use cartwheel_wire::message::frame::Frame;
use futures::future::join;
use tokio::net::TcpStream;

use crate::script::{Node, Session, body, found};

/// A session with an unanswered poll, which proves that the mirror has applied all earlier replies.
struct Feed {
    session: Session<TcpStream>,
    poll: Frame,
}

impl Feed {
    async fn answer(&mut self, events: Vec<Event>, is_caught_up: bool) {
        let batch = Watched { events, cursor: Bytes::from_static(b"cursor"), is_caught_up, has_unread_keys: None };
        self.session.answer(&self.poll, &batch).await;
        self.poll = self.session.next().await;
    }

    async fn refuse(&mut self, refusal: RequestError) {
        self.session.refuse(&self.poll, &refusal).await;
        self.poll = self.session.next().await;
    }
}

/// A mirror that has loaded the keys `a` and `b` in two batches.
async fn loaded() -> (Mirror, Feed) {
    let node = Node::listen().await;
    let (client, mut session) = node.connect(node.builder()).await;
    let watch = client.bucket("prices").watch().cursor("ignored").from_now();
    let script = async move {
        let poll = session.next().await;
        assert_eq!(body::<Watch>(&poll), Watch { bucket: "prices".to_owned(), ..Watch::default() });
        let mut feed = Feed { session, poll };
        feed.answer(vec![put("a")], false).await;
        feed.answer(vec![put("b")], true).await;
        feed
    };
    let (mirror, feed) = join(watch.mirror(), script).await;
    (mirror.unwrap(), feed)
}

fn put(key: &'static str) -> Event {
    Event { key: Bytes::from(key), kind: EventKind::Put, state: found("value") }
}

fn removal(key: &'static str, kind: EventKind) -> Event {
    let mut event = Event { kind, ..put(key) };
    event.state.values.clear();
    event
}

fn keys(mirror: &Mirror) -> Vec<String> {
    mirror.snapshot().unwrap().into_keys().map(|key| String::from_utf8(key.to_vec()).unwrap()).collect()
}

#[tokio::test]
async fn a_mirror_keeps_siblings_and_drops_deleted_and_expired_keys() {
    let (mirror, mut feed) = loaded().await;
    assert_eq!(keys(&mirror), ["a", "b"]);
    assert!(body::<Watch>(&feed.poll).wait_ms > 0);
    let mut siblings = put("c");
    siblings.state.values.extend(found("other").values);
    feed.answer(vec![removal("a", EventKind::Delete), removal("b", EventKind::Expire), siblings], true).await;
    assert_eq!(keys(&mirror), ["c"]);
    assert_eq!(mirror.get("c").unwrap().unwrap().values.len(), 2);
}

#[tokio::test]
async fn readers_keep_the_old_copy_until_the_new_copy_is_whole() {
    let (mirror, mut feed) = loaded().await;
    for key in ["c", "d"] {
        feed.refuse(RequestError::StaleCursor { cause: "is too old".to_owned() }).await;
        assert!(body::<Watch>(&feed.poll).cursor.is_empty());
        feed.answer(vec![put(key)], false).await;
        assert_eq!(keys(&mirror), ["a", "b"]);
    }
    feed.answer(vec![put("e")], true).await;
    assert_eq!(keys(&mirror), ["d", "e"]);
}

#[tokio::test]
async fn reads_fail_after_an_error_until_the_mirror_has_caught_up() {
    let (mirror, mut feed) = loaded().await;
    feed.refuse(RequestError::NoFeed { name: "prices".to_owned() }).await;
    feed.answer(vec![put("c")], false).await;
    let error = mirror.get("a").unwrap_err();
    std::assert_matches!(error.refusal(), Some(RequestError::NoFeed { .. }), "{error}");
    feed.answer(Vec::new(), true).await;
    assert_eq!(keys(&mirror), ["a", "b", "c"]);
}

#[tokio::test]
async fn reads_fail_after_three_stale_reloads_in_a_row() {
    let (mirror, mut feed) = loaded().await;
    for _ in 0..2 {
        for _ in 0..4 {
            assert_eq!(keys(&mirror), ["a", "b"]);
            feed.refuse(RequestError::StaleCursor { cause: "is too old".to_owned() }).await;
            feed.answer(vec![put("a")], false).await;
        }
        let error = mirror.get("a").unwrap_err();
        std::assert_matches!(error.refusal(), Some(RequestError::StaleCursor { .. }), "{error}");
        feed.answer(vec![put("b")], true).await;
    }
}
