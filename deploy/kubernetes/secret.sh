#!/bin/sh
# Prints the Secret `cartwheel`, from the directories node-N in the working directory.
set -eu

set -- --from-file=node-1/cartwheel.toml --from-file=node-1/cluster.secret --from-file=node-1/ca.crt
for node in node-*/; do
    node=${node%/}
    set -- "$@" --from-file="$node.crt=$node/node.crt" --from-file="$node.key=$node/node.key"
done
exec kubectl create secret generic cartwheel "$@" --dry-run=client --output=yaml
