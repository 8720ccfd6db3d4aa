//! Digest of the cluster's secret, for comparison between nodes and stores.

use std::hash::Hasher;

use siphasher::sip128::{Hasher128, SipHasher24};

use super::ContextSecret;
use crate::node::ClusterId;
use crate::version::SecretDigest;

/// Domain separator. The signed bytes of a context begin with a bucket id and a key length. Parsed as a context, this
/// text has an impossible key length, so no digest can equal the signature of a context.
const PURPOSE: &[u8] = b"digest of the secret";

impl ContextSecret {
    /// The digest of this secret in a cluster.
    pub fn digest(&self, cluster: ClusterId) -> SecretDigest {
        let mut hasher = SipHasher24::new_with_key(&self.0);
        hasher.write(PURPOSE);
        hasher.write(&cluster.0.to_be_bytes());
        SecretDigest(hasher.finish128().as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_depends_on_the_secret_and_on_the_cluster() {
        let digest = |secret, cluster| ContextSecret::new([secret; 16]).digest(ClusterId(cluster));
        assert_eq!(digest(1, 7), digest(1, 7));
        assert_ne!(digest(1, 7), digest(2, 7));
        assert_ne!(digest(1, 7), digest(1, 8));
    }
}
