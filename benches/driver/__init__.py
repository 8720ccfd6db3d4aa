"""What the benchmarks and the tests of real processes share: clusters, peers, loads and reports."""
