"""The subjects of `benches/compare`. Each module has a `SUBJECT`, and its first line describes it in the list."""
