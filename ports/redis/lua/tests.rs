//! The guards of the sandbox, under small limits. `tests/redis/` compares the libraries with Valkey.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cartwheel_redis::{Call, Environment};

use super::*;

const SMALL: ScriptLimits = ScriptLimits { instructions: 5_000, memory: 64 * 1024, ..ScriptLimits::ASIDE };

fn run_with(interpreter: &LuaInterpreter, text: &str, limits: ScriptLimits) -> Result<Reply, ScriptLimit> {
    let call = Call::new("eval", vec![text.to_owned().into(), "0".into()]).unwrap();
    let mut keys = Keys::new(Environment { value_len_max: 1000, ..Environment::default() }, 1);
    interpreter.run(&Script::of(&call, false).unwrap(), &mut keys, &mut ScriptBudget::new(limits))
}

fn run(text: &str, limits: ScriptLimits) -> Result<Reply, ScriptLimit> {
    run_with(&LuaInterpreter::new(Moment::default), text, limits)
}

fn error_of(text: &str) -> String {
    match run(text, ScriptLimits::ON_A_SHARD) {
        Ok(Reply::Error(Failure(text))) => text.into_owned(),
        other => panic!("{text} gives {other:?}"),
    }
}

/// The ways in which a script could try to catch the error of `body`.
fn guarded(body: &str) -> [String; 5] {
    [
        body.to_owned(),
        format!("pcall(function() {body} end) return 1"),
        format!("xpcall(function() {body} end, function() return 1 end) return 1"),
        format!("xpcall(error, function() {body} end) return 1"),
        format!("pcall(string.gsub, 'a', 'a', function() {body} end) return 1"),
    ]
}

#[test]
fn no_script_catches_the_limit_on_instructions_also_inside_a_library_function() {
    let list = "local list = {('a'):rep(200):byte(1, -1)}";
    for body in [
        "for i = 1, 10000 do end".to_owned(),
        "string.find(('a'):rep(20000), 'b', 1, true)".to_owned(),
        "string.match(('a'):rep(20000), '^a*$')".to_owned(),
        "string.gsub(('a'):rep(20000), 'b', '')".to_owned(),
        "for _ in string.gmatch(('a'):rep(20000), 'b') do end".to_owned(),
        format!("{list} for i = 1, 50 do table.insert(list, 1, i) end"),
        format!("{list} for i = 1, 50 do table.remove(list, 1) end"),
        format!("{list} for i = 1, 5 do table.sort(list) end"),
        format!("{list} for i = 1, 50 do cjson.encode(list) end"),
        r#"cjson.decode('{' .. ('"a":1,'):rep(1400) .. '"a":1}')"#.to_owned(),
    ] {
        assert_eq!(run(&body, ScriptLimits::ASIDE), Ok(Reply::Nil), "{body}");
        for text in guarded(&body) {
            assert_eq!(run(&text, SMALL), Err(ScriptLimit::Instructions), "{text}");
        }
    }
}

#[test]
fn no_script_catches_the_limit_on_memory_also_outside_the_heap() {
    let text = "local text = ('a'):rep(20000)";
    for body in [
        "local text = ('a'):rep(100000)".to_owned(),
        format!("{text} text = text .. text .. text .. text"),
        format!("{text} text = text:gsub('^.*', '%0%0%0%0')"),
        format!("{text} cjson.encode({{text, text, text, text}})"),
        format!("{text} redis.pcall('echo', text, text, text, text)"),
        format!("{text} pcall(math.max, text, text, text, text)"),
        format!("{text} string.format('', text, text, text, text)"),
    ] {
        assert_eq!(run(&body, ScriptLimits::ASIDE), Ok(Reply::Nil), "{body}");
        for text in guarded(&body) {
            assert_eq!(run(&text, ScriptLimits { instructions: 100_000, ..SMALL }), Err(ScriptLimit::Memory), "{text}");
        }
    }
    assert_eq!(run(&format!("{text} return {{text, text, text, text}}"), SMALL), Err(ScriptLimit::Memory));
}

#[test]
fn time_counts_while_a_script_is_compiled_and_while_it_runs() {
    let now_us = AtomicU64::new(0);
    let clock = move || Moment::default().after(Duration::from_micros(now_us.fetch_add(20, Ordering::Relaxed)));
    let interpreter = LuaInterpreter::new(clock);
    let run = |text: &str| run_with(&interpreter, text, ScriptLimits::ON_A_SHARD);
    assert_eq!(run("return 1"), Ok(Reply::Integer(1)));
    assert_eq!(run("for i = 1, 1000 do end"), Err(ScriptLimit::Time));
    assert_eq!(run(&" ".repeat(20_000)), Err(ScriptLimit::Time));
    assert_eq!(run("return 1"), Ok(Reply::Integer(1)));
}

#[test]
fn once_scripts_have_had_their_share_of_a_shard_only_small_ones_run_there() {
    let now_us = Arc::new(AtomicU64::new(0));
    let ticking = Arc::clone(&now_us);
    let clock = move || Moment::default().after(Duration::from_micros(ticking.fetch_add(2, Ordering::Relaxed)));
    let interpreter = LuaInterpreter::new(clock);
    let run = |text: &str| run_with(&interpreter, text, ScriptLimits::ON_A_SHARD);
    let runs = (0..100).take_while(|_| run("for i = 1, 2000 do end").is_ok()).count();
    assert!((2..10).contains(&runs), "{runs}");
    assert_eq!(run("return 1"), Ok(Reply::Integer(1)));
    now_us.fetch_add(10_000, Ordering::Relaxed);
    assert_eq!(run("for i = 1, 2000 do end"), Ok(Reply::Nil));
}

#[test]
fn the_replies_and_the_caught_errors_of_one_operation_share_a_limit() {
    let call = Call::new("eval", vec!["return ('a'):rep(40000)".into(), "0".into()]).unwrap();
    let (interpreter, mut budget) = (LuaInterpreter::new(Moment::default), ScriptBudget::new(SMALL));
    let mut next = || interpreter.run(&Script::of(&call, false).unwrap(), &mut Keys::default(), &mut budget).err();
    assert_eq!([next(), next()], [None, Some(ScriptLimit::Memory)]);
    let errors = "for i = 1, 1000 do pcall(string.rep) end";
    assert_eq!(run(errors, ScriptLimits { instructions: 100_000, ..SMALL }), Err(ScriptLimit::Memory));
}

#[test]
fn a_script_reaches_no_file_module_or_bytecode() {
    let names = "io os debug package require module dofile loadfile load loadstring getfenv setfenv newproxy coroutine \
        collectgarbage print";
    for name in names.split(' ') {
        assert!(error_of(&format!("return {name}")).contains("nonexistent global variable"), "{name}");
    }
    assert_eq!(run("return {string.dump == nil, ('').dump == nil}", SMALL), Ok(Reply::Array(vec![true.into(); 2])));
    assert!(error_of("\x1b").contains("not bytecode"));
    assert!(error_of("return {unpack({}, 2^30, 2^30)}").contains("too many results to unpack"));
}

#[test]
fn a_script_leaves_nothing_for_the_next() {
    for table in ["_G", "redis", "string", "table", "math", "cjson"] {
        for write in ["T.left = 1", "rawset(T, 'left', 1)", "table.insert(T, 1)"] {
            assert!(error_of(&write.replace('T', table)).contains("readonly table"), "{write} on {table}");
        }
        assert!(error_of(&format!("setmetatable({table}, nil)")).contains("protected metatable"));
    }
    assert!(error_of("getmetatable('').__index = 1").contains("attempt to index"));
    let before = run("return math.random(1e9)", ScriptLimits::ON_A_SHARD);
    assert_eq!(run("math.randomseed(5) KEYS[1] = 'left'", ScriptLimits::ON_A_SHARD), Ok(Reply::Nil));
    assert_eq!(run("return KEYS[1] or math.random(1e9)", ScriptLimits::ON_A_SHARD), before);
}

#[test]
fn nesting_ends_in_an_error() {
    assert!(error_of("return ('a'):rep(300):match(('a?'):rep(300))").contains("too complex"));
    assert!(error_of("return cjson.decode(('['):rep(101))").contains("too many nested"));
    assert!(error_of("local t = {} for i = 1, 101 do t = {t} end return cjson.encode(t)").contains("nesting"));
    let gsub = "local n = 0 local function f(s) n = n + 1 return n < 20 and s:gsub('.', f) end return f('a')";
    assert!(error_of(gsub).contains("too many nested"));
}

#[test]
fn a_script_stops_at_the_first_key_for_which_it_has_no_room() {
    let text = "redis.call('get', 'a') pcall(redis.pcall, 'get', 'b') for i = 1, 10000 do end";
    assert_eq!(run(text, SMALL), Ok(Reply::Error("ERR too many keys".into())));
}

#[test]
fn a_kept_machine_serves_many_scripts() {
    for number in 0..2000 {
        let text = format!("return #('a'):rep(2000 + {number}) - 2000");
        assert_eq!(run(&text, ScriptLimits::ON_A_SHARD), Ok(Reply::Integer(number)));
    }
}
