//! Detection of standard streams that were closed at the start, as by `<&-` or `>&-` of a shell.
//!
//! Rust's runtime replaces a closed stream with /dev/null, so that no opened file gets the stream's descriptor. `main`
//! can't tell this replacement from the /dev/null of Python's `subprocess.DEVNULL` and Node's `ignore`, which mean an
//! empty input and discarded output. The check therefore runs before the runtime starts.

use std::io;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::fcntl::{FcntlArg, fcntl};

static INPUT_CLOSED: AtomicBool = AtomicBool::new(false);
static OUTPUT_CLOSED: AtomicBool = AtomicBool::new(false);

#[ctor::ctor]
fn look() {
    INPUT_CLOSED.store(is_closed(io::stdin()), Ordering::Relaxed);
    OUTPUT_CLOSED.store(is_closed(io::stdout()), Ordering::Relaxed);
}

fn is_closed(stream: impl AsFd) -> bool {
    fcntl(stream, FcntlArg::F_GETFD).is_err()
}

/// Whether the program was started without a standard input.
pub fn input_was_closed() -> bool {
    INPUT_CLOSED.load(Ordering::Relaxed)
}

/// Whether the program was started without a standard output.
pub fn output_was_closed() -> bool {
    OUTPUT_CLOSED.load(Ordering::Relaxed)
}
