"""The benchmark behind `scripts/compare-transfers`."""
