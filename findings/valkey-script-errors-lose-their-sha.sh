#!/bin/sh
# Valkey 9.1.0: the error of a Lua script no longer names the script.
#
# One would expect: a minor release keeps the form `… script: SHA, on @user_script:LINE.`, by which a log line leads to
# one of an application's scripts.
#
# What happens: 9.0.3 gives that form. 9.1.0 gives `… script: on @user_script:LINE.`, also for EVALSHA.
#
# Why it matters: Valkey 9.1 is the oracle for the error texts of our Redis port, so our scripts' errors have its form.
# The differential test would fail against 9.0, and will fail again if Valkey brings the SHA back.
#
# Needs Linux and micromamba. Exits with 1 if the behaviour has changed.
set -eu
folder=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server"; rm -rf "$folder"' EXIT
cd "$folder"

for version in 9.0.3 9.1.0; do
    micromamba create --yes --quiet --prefix "$folder/$version" \
        --override-channels --channel conda-forge "valkey-server=$version" >install.log 2>&1 || { cat install.log; exit 1; }
    "$version/bin/valkey-server" --version
    "$version/bin/valkey-server" --port 0 --unixsocket "$version.socket" --save '' >/dev/null &
    server=$!
    for _ in $(seq 100); do [ -S "$version.socket" ] || sleep 0.1; done
    sha=$("$version/bin/valkey-cli" -s "$version.socket" script load "error('out of stock')")
    "$version/bin/valkey-cli" -s "$version.socket" evalsha "$sha" 0 | head -1 | tee "$version.error"
    kill "$server"
    server=
done
grep -q "script: $sha, on @user_script:1" 9.0.3.error && grep -q "script: on @user_script:1" 9.1.0.error
