//! Lanes: a lane is a task that keeps one connection open, to one of the endpoints assigned to the lane.

/// Assigns all endpoints to lanes. With fewer lanes than endpoints, a lane gets several endpoints.
pub(crate) fn shares(lanes: usize, endpoints: usize) -> impl Iterator<Item = Vec<usize>> {
    (0..lanes).map(move |lane| (lane % endpoints..endpoints).step_by(lanes).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(lanes: usize) -> Vec<Vec<usize>> {
        shares(lanes, 3).collect()
    }

    #[test]
    fn few_lanes_have_several_endpoints_each() {
        assert_eq!(all(1), [vec![0, 1, 2]]);
        assert_eq!(all(2), [vec![0, 2], vec![1]]);
    }

    #[test]
    fn many_lanes_are_spread_over_the_endpoints() {
        assert_eq!(all(7).concat(), [0, 1, 2, 0, 1, 2, 0]);
    }
}
