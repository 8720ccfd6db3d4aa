#!/usr/bin/env bash
# One would expect that a Rust program whose standard output is closed (`program >&-`) fails when it
# prints, as a C program does, and that Python's `subprocess.DEVNULL` hands over an output that is
# open for writing alone, as `>/dev/null` does.
#
# What happens: before `main`, Rust's runtime opens /dev/null for reading and writing in the place
# of a closed stream, and all that is printed is lost without an error. Python hands over the very
# same, and so does Node with `stdio: 'ignore'`: no flag tells "closed by mistake" from "discarded on
# purpose".
#
# Why it matters here: `cartwheel export default - >&-` ends with 0 and has saved nothing. A
# check by the flags of the stream would also refuse `subprocess.run(["cartwheel", "get", …],
# stdout=DEVNULL)`, by which scripts ask whether a key exists.
#
# Needs rustc and python3; node is asked where it is installed. Ends with 1 if any of it changes.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# Prints a line, and says on standard error how that went and how the stream is open.
cat >print.rs <<'RUST'
use std::io::Write;

fn main() {
    let printed = writeln!(std::io::stdout(), "text").is_ok();
    let target = std::fs::read_link("/proc/self/fd/1").unwrap();
    let info = std::fs::read_to_string("/proc/self/fdinfo/1").unwrap();
    let flags = info.lines().find(|line| line.starts_with("flags")).unwrap();
    let mode = u32::from_str_radix(flags.rsplit('\t').next().unwrap(), 8).unwrap() & 3;
    eprintln!("printed: {printed}, {} open with mode {mode}", target.display());
}
RUST
rustc -O print.rs 2>/dev/null
rustc --version
python3 --version

closed=$(./print 2>&1 >&-)
discarded=$(./print 2>&1 >/dev/null)
by_python=$(python3 -c 'import subprocess; subprocess.run(["./print"], stdout=subprocess.DEVNULL)' 2>&1)
echo "closed by a shell, >&-:          $closed"
echo "discarded by a shell, >/dev/null: $discarded"
echo "discarded by Python, DEVNULL:    $by_python"
if command -v node >/dev/null; then
    script='require("child_process").spawnSync("./print", { stdio: ["ignore", "ignore", "inherit"] })'
    by_node=$(node -e "$script" 2>&1)
    echo "discarded by Node $(node --version), ignore: $by_node"
    [[ $by_node == "$closed" ]]
fi
[[ $closed == "printed: true, /dev/null open with mode 2" ]]
[[ $discarded == "printed: true, /dev/null open with mode 1" ]]
[[ $by_python == "$closed" ]]
echo "a closed output and one that Python discards look the same"
