use super::*;

/// Half of the greatest jitter.
struct Middle;

impl Entropy for Middle {
    fn next_u64(&mut self) -> u64 {
        u64::from(u16::MAX / 2)
    }
}

fn at(millis: u64) -> Moment {
    Moment::from_micros(millis * 1000)
}

fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn refuse(health: &mut Health, endpoint: usize, time: Moment) {
    health.failed(endpoint, time, Duration::ZERO, time, &mut Middle);
}

/// A read that takes so many milliseconds.
fn read(health: &mut Health, endpoint: usize, sent: u64, took: u64) {
    let access = Some(Access::Read);
    health.replied(endpoint, access, at(sent), at(sent + took), &mut Middle);
}

/// The endpoints, the best first.
fn order(health: &Health, now: Moment) -> Vec<usize> {
    let mut all: Vec<usize> = (0..health.0.len()).collect();
    all.sort_by_key(|endpoint| health.rank(*endpoint, false, now));
    all
}

#[test]
fn endpoint_backoff_doubles_up_to_a_bound_with_jitter() {
    let mut health = Health::new(1);
    let mut time = at(0);
    let pauses = [(); 11].map(|()| {
        refuse(&mut health, 0, time);
        let (_, next) = health.next_try(&[0]);
        let pause = next.since(time);
        time = next;
        pause.as_millis()
    });
    // A quarter of each is jitter.
    let expected = [24, 49, 99, 199, 399, 799, 1_599, 3_199, 6_399, 9_999, 9_999];
    assert_eq!(pauses, expected);
}

#[test]
fn requests_in_flight_during_a_failure_count_as_one() {
    let mut health = Health::new(1);
    for _ in 0..10 {
        health.failed(0, at(0), millis(100), at(100), &mut Middle);
    }
    let (_, next) = health.next_try(&[0]);
    assert!(next < at(230), "{next:?}");
}

#[test]
fn a_failed_endpoint_gets_one_probe_after_its_backoff_and_recovers_on_success() {
    let mut health = Health::new(2);
    refuse(&mut health, 0, at(100));
    assert_eq!(order(&health, at(101)), [1, 0]);
    assert_eq!(health.rank(0, false, at(200)), Rank::Due);
    assert_ne!(health.rank(0, true, at(200)), Rank::Due, "a retry is no try");
    health.sent(0, at(200));
    assert_eq!(order(&health, at(201)), [1, 0], "one try at a time");
    // A reply to what was sent before proves nothing.
    read(&mut health, 0, 99, 102);
    assert_eq!(order(&health, at(201)), [1, 0]);
    read(&mut health, 0, 200, 1);
    assert_eq!(health.rank(0, false, at(201)), Rank::Up);
}

#[test]
fn with_all_endpoints_down_the_one_whose_backoff_ends_first_is_tried_first() {
    let mut health = Health::new(3);
    for (endpoint, cost) in [(0, 300), (1, 100), (2, 200)] {
        health.failed(endpoint, at(0), millis(cost), at(1), &mut Middle);
    }
    assert_eq!(order(&health, at(2)), [1, 2, 0]);
    assert_eq!(health.next_try(&[0, 2]).0, 2);
}

#[test]
fn a_flapping_endpoint_backs_off_longer_until_it_has_been_stable() {
    let mut health = Health::new(1);
    let mut pause_after = |time: u64| {
        refuse(&mut health, 0, at(time));
        let (_, next) = health.next_try(&[0]);
        let ended = next.as_micros() / 1000 + 1;
        read(&mut health, 0, ended, 1);
        ended - time
    };
    assert_eq!([1_000, 2_000, 3_000].map(&mut pause_after), [25, 50, 100]);
    assert_eq!([40_000, 41_000].map(&mut pause_after), [25, 50]);
}

/// Three endpoints with reads of these latencies, at the end of the last.
fn read_by_turns(latencies: [u64; 3]) -> (Health, u64) {
    let mut health = Health::new(3);
    for sent in (0..300).step_by(10) {
        for (endpoint, took) in latencies.into_iter().enumerate() {
            read(&mut health, endpoint, sent, took);
        }
    }
    (health, 400)
}

#[test]
fn a_slow_endpoint_is_demoted_until_it_is_fast_again() {
    let (mut health, now) = read_by_turns([2, 50, 3]);
    assert_eq!(order(&health, at(now)), [0, 2, 1]);
    refuse(&mut health, 0, at(now));
    refuse(&mut health, 2, at(now));
    assert_eq!(order(&health, at(now)), [1, 0, 2], "but before those that are down");
    let mut tries = 0;
    let mut now = now;
    while health.rank(1, false, at(now)) != Rank::Up {
        now += 100;
        if health.rank(1, false, at(now)) == Rank::Due {
            health.sent(1, at(now));
            read(&mut health, 1, now, 2);
            tries += 1;
        }
    }
    assert!((2..=8).contains(&tries), "{tries} tries");
}

#[test]
fn endpoints_that_are_equally_slow_stay_up() {
    let (health, now) = read_by_turns([50, 60, 90]);
    let up = |endpoint| health.rank(endpoint, false, at(now)) == Rank::Up;
    assert!((0..3).all(up));
}

/// A sync to disk takes longer than a read.
#[test]
fn read_latencies_are_not_compared_with_write_latencies() {
    let mut health = Health::new(2);
    for sent in (0..300).step_by(10) {
        read(&mut health, 0, sent, 1);
        let write = Some(Access::Write);
        health.replied(1, write, at(sent), at(sent + 20), &mut Middle);
    }
    assert_eq!(health.rank(1, false, at(400)), Rank::Up);
}
