//! The Redis port, beyond the random mix.

use crate::cases::redis;
use crate::seeds::assert_clean;

#[test]
fn only_commands_that_involve_an_expiry_need_agreeing_clocks() {
    assert_clean(redis::without_agreeing_clocks);
}

#[test]
fn a_database_passes_to_another_bucket_only_once_no_node_serves_the_old_one() {
    assert_clean(redis::database_of_another_bucket);
}
