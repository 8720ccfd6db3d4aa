"""The tasks of CLUSTER_CHANGES.md and RECOVERY.md that change the members, under TLS."""

from documents import OPERATIONS, blocks
from machines import eventually


def start_node(site):
    start, _ = blocks(OPERATIONS, "add-a-node-bootstrap")
    site.run(start)
    eventually(lambda: site.run("cartwheel cluster | grep node-4"))


def add_node(site):
    start_node(site)
    _, join = blocks(OPERATIONS, "add-a-node-bootstrap")
    site.run(join)


def assert_owners(site, nodes):
    def check():
        ring = site.json("ring")
        assert {owner for owners in ring["owners"] for owner in owners} == nodes

    eventually(check)
    assert eventually(lambda: site.run("cartwheel get default greeting -r all")) == "hello"


def test_a_node_joins_and_leaves(site):
    site.create_cluster()
    add_node(site)
    assert_owners(site, {1, 2, 3, 4})
    # These founders have no seed, and need none: each knows the others.
    assert "founder_lacks_seed" not in eventually(lambda: site.run("cartwheel health -o json"))
    site.follow(OPERATIONS, "decommission-a-node")
    assert_owners(site, {1, 2, 3})


def test_a_node_replaces_another(site):
    site.create_cluster()
    start_node(site)
    site.follow(OPERATIONS, "replace-a-node")
    assert_owners(site, {1, 3, 4})


def test_a_dead_node_is_removed_and_salvaged(site):
    site.create_cluster()
    add_node(site)
    site.follow(OPERATIONS, "change-the-capacity-or-zone-of-a-node")
    site.run("cartwheel bucket create carts")
    site.run("ssh db-2 systemctl kill -s KILL cartwheel")
    # The removal is refused until gossip has detected the failure.
    eventually(lambda: site.follow(OPERATIONS, "force-remove-a-dead-node"))
    assert_owners(site, {1, 3, 4})

    (salvage,) = blocks(OPERATIONS, "salvage-data-from-a-force-removed-node")
    eventually(lambda: site.run(salvage.replace("/etc/", f"{site.machine(2)}/etc/")))


def test_the_keys_that_only_an_old_directory_has_are_listed_after_the_rebuild(site):
    site.create_cluster()
    site.run("cartwheel bucket create carts --n 1 -r 1 -w 1")
    site.run("for key in $(seq 30); do cartwheel put carts cart:$key milk; done")
    site.follow(OPERATIONS, "replace-a-disk-rebuild")
    site.await_health()

    (salvage,) = blocks(OPERATIONS, "an-outdated-copy")
    listed = eventually(lambda: site.run(salvage.replace("/etc/", f"{site.machine(3)}/etc/")))
    assert "0 present, 1 missing, 0 written" in listed
