use cartwheel::limits::{CONTEXT_LEN_MAX, REPLICA_BATCH_LEN_MAX, SESSION_ANSWER_BYTES_MAX};
use cartwheel::message::client::{DeleteBatch, Get, Put, PutBatch, Sibling};
use futures::executor::block_on;

use super::*;
use crate::frames::FrameReader;
use crate::runtime::ClientMemory;

fn too_many_siblings(value_len: usize) -> RequestError {
    let sibling = Sibling { value: Bytes::from(vec![7; value_len]), attributes: None, expires_ms: None };
    RequestError::TooManySiblings {
        siblings: 1,
        siblings_max: 1,
        bytes: 0,
        bytes_max: 0,
        values: vec![sibling],
        context: Bytes::new(),
    }
}

/// A peer may have forwarded thousands of requests.
#[test]
fn a_peer_that_does_not_read_gets_no_more_large_replies() {
    let large = Bytes::from(vec![0; CONTEXT_LEN_MAX * 2 + 1]);
    for (kind, refused) in [(Get::KIND, true), (Put::KIND, false)] {
        let outbox = Arc::new(Outbox::between_nodes());
        let body = Bytes::from(vec![0; SESSION_ANSWER_BYTES_MAX + 1]);
        outbox.push(&reply_frame(Get::KIND, 1, Ok(body))).unwrap();
        let before = outbox.unwritten();
        let client = || ReplyTo::peer(NodeId(1), Arc::clone(&outbox), kind, operation(0));
        let mut burst = ForwardedReplies::default();
        client().reply_in(&mut burst, Ok(ClientReply::Encoded(large.clone())));
        burst.send();
        client().reply(Ok(ClientReply::Encoded(large.clone())));
        let grown = outbox.unwritten() - before;
        assert_eq!(grown < large.len(), refused, "{kind}");
    }
}

fn operation(slot: u32) -> OperationId {
    OperationId { shard: 0, start: 0, slot, reuses: 0 }
}

/// Together they could exceed what the remote end of the link joins, and end it.
#[test]
fn errors_with_values_are_sent_to_a_peer_one_by_one() {
    let outbox = Arc::new(Outbox::between_nodes());
    let mut burst = ForwardedReplies::default();
    for slot in 0..9 {
        let client = ReplyTo::peer(NodeId(1), Arc::clone(&outbox), Put::KIND, operation(slot));
        client.reply_in(&mut burst, Err(too_many_siblings(REPLICA_BATCH_LEN_MAX)));
    }
    burst.send();
    let mut bytes = Vec::new();
    while outbox.unwritten() > bytes.len() {
        bytes.extend_from_slice(&block_on(outbox.take()).unwrap());
    }
    let mut reader = FrameReader::joining(&bytes[..], u32::MAX, usize::MAX);
    let mut frames = Vec::new();
    let mut some = Vec::new();
    while block_on(reader.frames(&mut some)).is_ok() {
        frames.append(&mut some);
    }
    assert_eq!(frames.len(), 9);
}

/// `Overloaded` says that nothing was started.
#[test]
fn an_accepted_write_never_gets_overloaded() {
    let large = Bytes::from(vec![0; CONTEXT_LEN_MAX * 2 + 1]);
    for (kind, refused) in [
        (Get::KIND, true),
        (GetBatch::KIND, true),
        (Put::KIND, false),
        (PutBatch::KIND, false),
        (DeleteBatch::KIND, false),
    ] {
        let outbox = Arc::new(Outbox::to_client(&Arc::default()));
        let body = Bytes::from(vec![0; SESSION_ANSWER_BYTES_MAX + 1]);
        outbox.push(&reply_frame(Get::KIND, 1, Ok(body))).unwrap();
        outbox.request_received(0);
        let client = ReplyTo::client(NodeId(1), Arc::clone(&outbox), kind, 2, 0);
        let before = outbox.unwritten();
        client.reply(Ok(ClientReply::Encoded(large.clone())));
        let grown = outbox.unwritten() - before;
        assert_eq!(grown < large.len(), refused, "{kind}");
    }
}

/// Otherwise four thousand such clients could hold more than any machine's memory.
#[test]
fn clients_above_their_share_get_no_large_replies() {
    let large = Bytes::from(vec![0; CONTEXT_LEN_MAX * 2 + 1]);
    for (budget, refused) in [(4 << 20, false), (2 << 20, true)] {
        let memory = ClientMemory::new(budget);
        let slow = Outbox::to_client(&memory.open(Vec::new()));
        let body = Bytes::from(vec![0; 1 << 20]);
        slow.push(&reply_frame(Get::KIND, 1, Ok(body))).unwrap();
        let others = Outbox::to_client(&memory.open(Vec::new()));
        for (outbox, refused) in [(slow, refused), (others, false)] {
            let outbox = Arc::new(outbox);
            outbox.request_received(0);
            let before = outbox.unwritten();
            let client = ReplyTo::client(NodeId(1), Arc::clone(&outbox), Get::KIND, 2, 0);
            client.reply(Ok(ClientReply::Encoded(large.clone())));
            assert_eq!(outbox.unwritten() - before < large.len(), refused);
        }
    }
}

#[test]
fn a_batch_of_writes_returns_no_values_to_a_client_that_does_not_read() {
    let outbox = Arc::new(Outbox::to_client(&Arc::default()));
    let full = Bytes::from(vec![0; SESSION_ANSWER_BYTES_MAX + 1]);
    for (read, values) in [(true, true), (false, false)] {
        let whole = ReplyTo::client(NodeId(1), Arc::clone(&outbox), PutBatch::KIND, 2, 0);
        outbox.request_received(0);
        if !read {
            let body = Ok(full.clone());
            outbox.push(&reply_frame(Get::KIND, 1, body)).unwrap();
        }
        let batch = BatchReply::new(1, whole);
        let before = outbox.unwritten();
        ReplyTo::batch_slot(NodeId(1), batch, 0).reply(Err(too_many_siblings(CONTEXT_LEN_MAX)));
        let grown = outbox.unwritten() - before;
        assert_eq!(grown > CONTEXT_LEN_MAX, values);
    }
}
