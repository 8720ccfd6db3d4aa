from validation.single_writer import SingleWriter


def test_lost_replaced_and_deleted_values_are_noticed():
    def allowed_reads():
        return [found for found in (set(), {1}, {2}, {1, 2}) if not writer.violation(found)]

    writer = SingleWriter()
    writer.send(1)
    writer.acknowledge(1, set())
    assert allowed_reads() == [{1}]
    writer.send(2)
    assert allowed_reads() == [{1}, {2}, {1, 2}]
    writer.send(None)
    writer.acknowledge(None, {1})
    assert allowed_reads() == [set(), {2}]
