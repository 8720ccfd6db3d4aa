//! Any bytes as Redis commands: they parse alike in any pieces, and run on one key and on several without a panic.

#![no_main]

use bytes::{Bytes, BytesMut};
use cartwheel_redis::{Call, Environment, Key, KeyCommand, Keys, run_for_script};
use cartwheel::time::WallTime;
use cartwheel_resp::Parser;

fn parsed(input: &[u8], piece: usize) -> Vec<Vec<Bytes>> {
    let (mut parser, mut buffer, mut commands) = (Parser::default(), BytesMut::new(), Vec::new());
    for piece in input.chunks(piece) {
        buffer.extend_from_slice(piece);
        while let Some(command) = parser.next(&mut buffer).transpose() {
            let Ok(command) = command else { return commands };
            commands.push(command);
        }
    }
    commands
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let commands = parsed(input, usize::MAX);
    assert_eq!(commands, parsed(input, 3));
    let calls = commands.iter().filter_map(|words| KeyCommand::named(&words[0])?.call(words[1..].to_vec()));
    let calls: Vec<_> = calls.collect();
    assert_eq!(Call::decode_all(&Call::encode_all(calls.iter())).as_ref(), Some(&calls));
    let environment = Environment { now: WallTime(1_800_000_000_000), ttl_ms: 0, value_len_max: 4096, seed: 1 };
    calls.chunks(3).fold(None, |value, calls| {
        let mut key = Key::new(value, environment);
        calls.iter().for_each(|call| drop(call.run(&mut key)));
        key.into_value()
    });
    let mut keys = Keys::new(environment, 8);
    for words in commands {
        run_for_script(&mut keys, words, false);
    }
    keys.into_items("redis");
});
