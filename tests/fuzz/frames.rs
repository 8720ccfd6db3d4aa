//! Frames from a client, and their bodies.

#![no_main]

use bytes::BytesMut;
use cartwheel::admission::read_hello;
use cartwheel::cluster::auth::{audited, bucket_of};
use cartwheel::coordination::KeyRequest;
use cartwheel::limits::CLIENT_FRAME_LEN_MAX;
use cartwheel::message::frame::{Frame, Parsed};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut buffer = BytesMut::from(bytes);
    while let Ok(Parsed::Frame(frame)) = Frame::parse(&mut buffer, CLIENT_FRAME_LEN_MAX) {
        let _ = (read_hello(&frame), bucket_of(frame.kind, &frame.body));
        assert!(audited(frame.kind, &frame.body).is_none_or(|line| !line.arguments.contains('\n')));
        if let Ok(request) = KeyRequest::decode(frame.kind, &frame.body) {
            let again = KeyRequest::decode(frame.kind, &request.encoded().body);
            assert_eq!(again, Ok(request));
        }
    }
});
