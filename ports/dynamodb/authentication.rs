//! From a request to its caller and its body.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::ring::layout::Principal;
use cartwheel_actors::runtime::tls::Security;
use cartwheel_actors::{Caller, Gateway};
use cartwheel_dynamodb_api::{Error, ErrorName};
use cartwheel_http::{Peer, Problem, body};
use hyper::body::Incoming;
use hyper::header::ORIGIN;
use hyper::http::request::Parts;
use ring::hmac;

use crate::errors::translated;
use crate::signature::Signature;

/// DynamoDB's limit of a request.
pub const BODY_LEN_MAX: usize = 16 * 1024 * 1024;

/// The client chooses the region in a scope, so the cache of signing keys needs a bound.
const SIGNING_KEYS_MAX: usize = 1024;

thread_local! {
    /// Signing keys by their secret and scope. A key takes four HMACs, and lasts a day.
    static SIGNING_KEYS: RefCell<BTreeMap<String, hmac::Key>> = const { RefCell::new(BTreeMap::new()) };
}

/// Identifies the caller, and reads the body. Without TLS there are no users, and any signature passes.
pub async fn authenticate(
    gateway: &Gateway,
    peer: &Peer,
    head: &Parts,
    body: &mut Incoming,
) -> Result<(Caller, Bytes), Error> {
    if peer.security != Security::Plaintext {
        return by_signature(gateway, peer, head, body).await;
    }
    // By DNS rebinding, any web page could reach a port that needs no secret. Only browsers send this header.
    if head.headers.contains_key(ORIGIN) {
        return Err(Error::new(ErrorName::AccessDenied, "a web page may not use a cluster without TLS"));
    }
    let caller = match known_caller(peer, &Principal::Anonymous) {
        Some(caller) => caller,
        None => {
            remembered(peer, Box::pin(gateway.login(peer.address, &peer.security, None)).await.map_err(translated)?)
        }
    };
    let body = body::read(caller.account(), body, BODY_LEN_MAX).await.map_err(unreadable)?;
    Ok((caller, body))
}

async fn by_signature(
    gateway: &Gateway,
    peer: &Peer,
    head: &Parts,
    body: &mut Incoming,
) -> Result<(Caller, Bytes), Error> {
    let refused = |error: Error| {
        gateway.audit_signature(peer.address, error.name.as_str());
        error
    };
    let signature = Signature::of(head).map_err(refused)?;
    // These checks and the access key come before the body, so a stranger without a key id gets no buffer.
    signature.check(head, gateway.time()).map_err(refused)?;
    let Some((user, secrets)) = gateway.access_key(signature.access_key).await.map_err(translated)? else {
        let message =
            "The security token included in the request is invalid. Use a key from `cartwheel user add-access-key`.";
        return Err(refused(Error::new(ErrorName::UnrecognizedClient, message)));
    };
    let known = known_caller(peer, &user);
    // The signature covers the body, so the body is read before the sender is proven, and some account must pay.
    let account = known.as_ref().map_or_else(|| gateway.account_of(peer.address), |caller| caller.account().clone());
    let body = body::read(&account, body, BODY_LEN_MAX).await.map_err(unreadable)?;
    // A key's secret derives from the cluster secret: a stored secret can't be hashed, and would be in every backup.
    // While the cluster secret changes, an access key has a secret for each accepted cluster secret.
    let keys = Vec::from_iter(secrets.iter().map(|secret| signing_key(&signature, secret)));
    if !signature.is_by(&keys, head, &body) {
        let message = "The request signature we calculated does not match the signature you provided. Check the secret access key, and that no proxy changes the signed headers.";
        return Err(refused(Error::new(ErrorName::InvalidSignature, message)));
    }
    Ok((known.unwrap_or_else(|| remembered(peer, gateway.signed_in(user, peer.address))), body))
}

/// The caller of the connection's last request, if that was this user's. It has the connection's memory account.
fn known_caller(peer: &Peer, user: &Principal) -> Option<Caller> {
    match &*peer.login.borrow() {
        Some((_, caller)) if caller.principal() == user => Some(caller.clone()),
        _ => None,
    }
}

fn remembered(peer: &Peer, caller: Caller) -> Caller {
    peer.login.replace(Some((None, caller.clone())));
    caller
}

fn signing_key(signature: &Signature<'_>, secret: &str) -> hmac::Key {
    SIGNING_KEYS.with_borrow_mut(|keys| {
        if keys.len() >= SIGNING_KEYS_MAX {
            keys.clear();
        }
        keys.entry([secret, signature.scope].concat()).or_insert_with(|| signature.signing_key(secret)).clone()
    })
}

fn unreadable(problem: Problem) -> Error {
    let name = match problem.status() {
        413 => ErrorName::RequestEntityTooLarge,
        503 => ErrorName::Throttling,
        _ => ErrorName::ServiceUnavailable,
    };
    Error::new(name, problem.detail())
}
