"""The tasks of CLUSTER_CHANGES.md that change the replication and the data centres, under TLS."""

from documents import OPERATIONS, blocks
from machines import eventually

DC1, DC2 = {1, 2, 3}, {4, 5, 6}


def start_nodes(site, nodes):
    _, start, _ = blocks(OPERATIONS, "add-a-data-centre")
    start = start.replace("add-node db-$n", "add-node db-$n:7400")
    site.run(start.replace("4 5 6", " ".join(map(str, sorted(nodes)))))

    def check():
        # A command may reach any of the first nodes.
        for asked in DC1:
            members = site.json(f"cluster status --endpoint db-{asked}:7400")["members"]
            assert nodes <= {member["node"] for member in members if member["is_up"]}

    eventually(check)


def prepare_second_data_centre(site, nodes):
    """Returns the commands that are left, which stage and commit the change."""
    prepare, _, join = blocks(OPERATIONS, "add-a-data-centre")
    site.create_cluster()
    site.run(prepare)
    start_nodes(site, nodes)
    return join


def owners(site, bucket):
    return {owner["node"] for owner in site.json(f"ring {bucket} greeting")["owners"]}


def assert_replicas(site, nodes):
    def check():
        assert owners(site, "default") == nodes
        assert site.run("cartwheel get default greeting -r all") == "hello"

    eventually(check)


def kill(site, nodes):
    for node in nodes:
        site.run(f"ssh db-{node} systemctl kill -s KILL cartwheel")


def test_a_data_centre_is_added_returns_from_an_outage_and_is_retired(site):
    site.run(prepare_second_data_centre(site, DC2))
    assert_replicas(site, DC1 | DC2)

    use_local, catch_up, _, _ = blocks(OPERATIONS, "lose-a-data-centre")
    kill(site, DC2)
    assert site.run(use_local).endswith("milk")
    assert site.attempt("cartwheel get default greeting -r quorum --timeout 500").returncode != 0
    site.run("for n in 4 5 6; do ssh db-$n systemctl start cartwheel; done")
    site.run(catch_up)
    assert site.run("cartwheel get default cart:1001 --endpoint db-4:7400") == "milk"

    site.run("cartwheel put default cart:1002 eggs --endpoint db-4:7400")
    site.follow(OPERATIONS, "retire-a-data-centre")
    kill(site, DC2)
    assert_replicas(site, DC1)
    assert site.run("cartwheel get default cart:1002") == "eggs"


def test_the_replication_rises_and_half_of_the_members_go_on_alone(site):
    site.run(prepare_second_data_centre(site, DC2))
    create, change = blocks(OPERATIONS, "change-the-replication")
    site.run(create)
    site.run("cartwheel put orders greeting hello")
    site.run(change)
    assert len(owners(site, "orders")) == 5
    assert site.run("cartwheel get orders greeting -r all") == "hello"
    assert_replicas(site, DC1 | DC2)

    _, _, commit_without, _ = blocks(OPERATIONS, "lose-a-data-centre")
    kill(site, DC2)
    # The commit is refused until gossip has detected the failures.
    eventually(lambda: site.run(commit_without))
    assert_replicas(site, DC1)
    assert site.run("cartwheel get orders greeting") == "hello"
    site.await_health()


def test_a_linearizable_bucket_survives_the_loss_of_one_of_three_sites(site):
    join = prepare_second_data_centre(site, DC2 | {7})
    site.run("cartwheel bucket create locks --linearizable")
    eventually(lambda: site.run("cartwheel put locks leader one"))
    refused = site.attempt(join)
    assert refused.returncode != 0 and "third site" in " ".join(refused.stderr.split()), refused
    site.follow(OPERATIONS, "linearizable-buckets-need-a-third-site")
    assert_replicas(site, DC1 | DC2 | {7})

    kill(site, DC2)
    assert eventually(lambda: site.run("cartwheel get locks leader")) == "one"
    site.run("cartwheel put locks leader two")
    _, _, _, remove = blocks(OPERATIONS, "lose-a-data-centre")
    # The removal is refused until gossip has detected the failures.
    eventually(lambda: site.run(remove))
    assert_replicas(site, DC1 | {7})
    assert eventually(lambda: site.run("cartwheel get locks leader")) == "two"
