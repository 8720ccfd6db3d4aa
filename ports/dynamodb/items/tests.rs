use xxhash_rust::xxh3::xxh3_128;

use super::*;

fn number(text: &str) -> Number {
    text.parse().unwrap()
}

fn scattered(seed: u32) -> i128 {
    xxh3_128(&seed.to_le_bytes()) as i128 % 10i128.pow(1 + seed % 38)
}

#[test]
fn numbers_take_loose_syntax_and_return_normalised() {
    for (text, normal) in [
        ("+3", "3"),
        (".123", "0.123"),
        ("0001.230", "1.23"),
        ("0e1000", "0"),
        ("-0", "0"),
        ("-12E+2", "-1200"),
        ("5.e-3", "0.005"),
    ] {
        assert_eq!(number(text).to_string(), normal);
    }
    for text in [
        "",
        " 1",
        "1 ",
        ".",
        "-",
        "1e",
        "e1",
        "1.2.3",
        "--1",
        "NaN",
        "1e126",
        "1e-131",
        "10e9223372036854775807",
        &"1".repeat(39),
        &"1".repeat(50),
    ] {
        assert!(text.parse::<Number>().is_err(), "{text}");
    }
}

#[test]
fn numbers_and_their_key_bytes_have_the_order_of_integers_at_any_scale() {
    let mut integers: Vec<i128> = (0..2000).map(scattered).chain(-120..120).collect();
    integers.sort();
    integers.dedup();
    for exponent in [-130, -20, -1, 0, 88] {
        let numbers: Vec<Number> = integers.iter().map(|integer| number(&format!("{integer}e{exponent}"))).collect();
        assert!(numbers.is_sorted_by(|low, high| low < high && low.key_bytes() < high.key_bytes()));
        for one in numbers {
            assert!(one.key_bytes().len() <= 22);
            assert_eq!([number(&format!("{one}")), number(&format!("{one:#}"))], [one; 2]);
        }
    }
}

#[test]
fn key_bytes_of_numbers_never_change() {
    assert_eq!(number("0").key_bytes(), [2]);
    assert_eq!(number("12.3").key_bytes(), [3, 131, 13, 31, 0]);
    assert_eq!(number("-12.3").key_bytes(), [1, !131, !13, !31, !0]);
}

#[test]
fn sums_are_exact_or_refused() {
    let scaled = |integer: i128| format!("{integer}e-7").parse::<Number>();
    for seed in 0..5000 {
        let [left, right] = [seed, seed * 7 + 3].map(scattered);
        assert_eq!(scaled(left).unwrap().plus(scaled(right).unwrap()), scaled(left + right));
    }
    assert_eq!(number("1e38").plus(number("-1")), Ok(number(&"9".repeat(38))));
    for (left, right, problem) in [
        ("1e38", "1", "38"),
        ("1e100", "1", "38"),
        ("9e125", "1e125", "overflow"),
        ("1.1e-130", "-1e-130", "underflow"),
    ] {
        assert!(number(left).plus(number(right)).unwrap_err().message.contains(problem));
    }
}

#[test]
fn a_number_counts_its_digits_on_each_side_of_the_point() {
    assert_eq!(["0", "12", "123", "1.2", "-1.2", "1e100"].map(|text| number(text).size()), [1, 2, 3, 3, 4, 2]);
}

#[test]
fn a_floor_exists_within_64_bits() {
    let floors = ["1.9", "1e-100", "17e8", "-0.1", "2e19", "1e100"].map(|text| number(text).floor_u64());
    assert_eq!(floors, [Some(1), Some(0), Some(1_700_000_000), None, None, None]);
}

#[test]
fn segments_divide_all_hashes_and_none_is_empty() {
    for segments in [1, 7, 1_000_000] {
        let mut end = 0;
        for range in (0..segments).map(|segment| segment_range(segment, segments)) {
            assert!(range.start == end && !range.is_empty());
            end = range.end;
        }
        assert_eq!(end, 1 << 20);
    }
}

#[test]
fn an_item_is_stored_in_one_compact_form() {
    let item = decode_item(br#"{"b": {"NS": ["10", "9.0", "1e100"]}, "a\n": {"L": [{"B": "AA=="}, {"NULL": true}]}}"#)
        .unwrap();
    assert_eq!(encode_item(&item), br#"{"a\n":{"L":[{"B":"AA=="},{"NULL":true}]},"b":{"NS":["9","10","1E100"]}}"#);
    for broken in ["null", "[]", "{} {}", r#"{"a":null}"#, r#"{"a":{"NS":["1","1.0"]}}"#, r#"{"a":{"B":"A"}}"#] {
        assert!(decode_item(broken.as_bytes()).is_err(), "{broken}");
    }
}

#[test]
fn an_item_has_at_most_32_levels() {
    let nested = |lists| format!(r#"{{"a":{}{{"N":"1"}}{}}}"#, r#"{"L":["#.repeat(lists), "]}".repeat(lists));
    assert!(decode_item(nested(31).as_bytes()).is_ok());
    for lists in [32, 70, 100_000] {
        assert!(decode_item(nested(lists).as_bytes()).unwrap_err().message.starts_with("Nesting"));
    }
}

#[test]
fn a_document_is_refused_before_its_maps_take_too_much_memory() {
    let maps = format!("[{}0]", r#"{"M":{"a":0}},"#.repeat(150_000));
    assert!(Document::parse(maps.as_bytes()).err().unwrap().message.contains("too many values"));
}

fn update(text: &str, name: &str, value: Value) -> ItemWrite {
    let mut scope = Scope::default();
    scope.define_name("#n", name).unwrap();
    scope.define_value(":v", value).unwrap();
    let action = Action::Update(Update::parse(text, &mut scope).unwrap());
    ItemWrite { constants: scope.finish().unwrap(), ..ItemWrite::new(action, Item::new()) }
}

#[test]
fn an_encoded_write_has_each_constant_once() {
    let edits: Vec<String> = (0..300).map(|index| format!("#n[{index}]=:v")).collect();
    let write = update(&format!("SET {}", edits.join(",")), &"n".repeat(50_000), Value::String("v".repeat(50_000)));
    assert!(write.encode().len() < 120_000);
    assert_eq!(ItemWrite::decode(&write.encode()), Some(write));
}

#[test]
fn a_damaged_write_is_refused_or_makes_a_valid_item() {
    let old = decode_item(br#"{"l":{"L":[{"N":"1"},{"N":"2"}]}}"#).unwrap();
    let bytes = update("SET #n = if_not_exists(l[0], :v) + :v REMOVE l[1]", "n", Value::Number(number("1"))).encode();
    let mut applied = 0;
    for position in 0..bytes.len() {
        assert_eq!(ItemWrite::decode(&bytes[..position]), None);
        for byte in [0, 1, 9, 0x90, 0x91, 0xa0, 0xc0] {
            let mut damaged = bytes.clone();
            damaged[position] = byte;
            if let Some(ItemWrite { action: Action::Update(update), constants, .. }) = ItemWrite::decode(&damaged)
                && let Ok(new) = update.apply(Some(&old), &old, &constants)
            {
                assert_eq!(decode_item(&encode_item(&new)), Ok(new));
                applied += 1;
            }
        }
    }
    assert!(applied > 10);
}

#[test]
fn plain_outcomes_take_few_bytes() {
    for (outcome, length) in [(WriteOutcome::done(), 0), (WriteOutcome::condition_failed(), 5)] {
        assert_eq!(outcome.encode().len(), length);
        assert_eq!(WriteOutcome::decode(&outcome.encode()), Some(outcome));
    }
}

#[test]
fn a_string_that_looks_like_the_tag_of_a_map_costs_no_more_than_another() {
    let cost = |text: &str| {
        let list = Value::List(vec![Value::String(text.to_owned()); 10]);
        Document::parse(&encode_item(&Item::from([("list".to_owned(), list)]))).unwrap().parsed_bytes()
    };
    assert_eq!(cost("M"), cost("x"));
}

#[test]
fn a_write_with_one_name_twice_does_not_decode() {
    let mut write = ItemWrite::new(Action::Delete, Item::new());
    for decodes in [true, false] {
        write.constants.names.push("name".to_owned());
        assert_eq!(ItemWrite::decode(&write.encode()).is_some(), decodes);
    }
}

#[test]
fn the_canonical_digest_ignores_the_order_of_members_and_of_sets_but_not_of_lists() {
    let digest = |text: &str| crate::Document::parse(text.as_bytes()).unwrap().root().canonical_digest();
    let request = digest(r#"{"a": {"SS": ["x", "y"]}, "b": {"L": [1, 2]}}"#);
    assert_eq!(digest(r#"{"b": {"L": [1, 2]}, "a": {"SS": ["y", "x"]}}"#), request);
    assert_ne!(digest(r#"{"a": {"SS": ["x", "y"]}, "b": {"L": [2, 1]}}"#), request);
    assert_ne!(digest(r#"{"b": {"SS": ["x", "y"]}, "a": {"L": [1, 2]}}"#), request);
}
