//! Connection URLs.

use percent_encoding::percent_decode_str;

use crate::builder::ClientBuilder;
use crate::error::UrlError;
use crate::tls::Tls;

const DEFAULT_PORT: u16 = 7400;

impl ClientBuilder {
    /// Applies a URL: `cartwheel://[user:password@]host[:port][,host[:port]…][?option=value&…]`, or `cartwheels://…` for
    /// TLS. The default port is 7400. User, password and values are percent-decoded.
    ///
    /// | option | value |
    /// |---|---|
    /// | `ca` | the PEM file of the CA, which TLS needs |
    /// | `cert`, `key` | the PEM files of a client certificate |
    /// | `cluster` | the cluster's id, 32 hex digits: see [`cluster`](Self::cluster) |
    /// | `zone` | see [`zone`](Self::zone) |
    /// | `timeout` | a duration, such as `500ms` or `2s` |
    /// | `follow_layout` | `true` or `false`: see [`follow_layout`](Self::follow_layout) |
    pub fn url(mut self, url: &str) -> Result<Self, UrlError> {
        let Some((scheme @ ("cartwheel" | "cartwheels"), rest)) = url.split_once("://") else {
            return Err(invalid("it must begin with cartwheel:// or, for TLS, cartwheels://"));
        };
        let (authority, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (login, hosts) =
            authority.rsplit_once('@').map_or((None, authority), |(login, hosts)| (Some(login), hosts));
        self = self.endpoints(hosts.trim_end_matches('/').split(',').map(endpoint).collect::<Result<Vec<_>, _>>()?);
        if let Some(login) = login {
            let (user, password) =
                login.split_once(':').ok_or_else(|| invalid("a user needs a password: user:password@"))?;
            self = self.login(decoded(user)?, decoded(password)?);
        }
        let [mut ca, mut certificate, mut key] = [None, None, None];
        for option in query.split('&').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            let value = decoded(value)?;
            let read = || {
                crate::tls::read_pem(&value).map(Some).map_err(|cause| invalid(format!("can't read {value}: {cause}")))
            };
            match (name, &*value) {
                ("ca", _) => ca = read()?,
                ("cert", _) => certificate = read()?,
                ("key", _) => key = read()?,
                ("cluster", _) => self = self.cluster(value.parse().map_err(invalid)?),
                ("zone", _) => self = self.zone(value),
                ("timeout", _) => {
                    let expected = "timeout is a duration, such as 500ms or 2s";
                    let timeout =
                        cartwheel_wire::units::duration(&value).map_err(|bad| invalid(bad.or_expected(expected)))?;
                    if timeout.is_zero() {
                        return Err(invalid(expected));
                    }
                    self = self.timeout(timeout);
                }
                ("follow_layout", "true") => self = self.follow_layout(),
                ("follow_layout", "false") => {}
                _ => {
                    return Err(invalid(
                        "the options are ca, cert, key, cluster, zone, timeout and follow_layout=true|false",
                    ));
                }
            }
        }
        let client = certificate.as_deref().zip(key.as_deref());
        match (scheme, ca) {
            _ if certificate.is_some() != key.is_some() => Err(invalid("give both cert and key, or neither")),
            ("cartwheels", Some(ca)) => Ok(self.tls(Tls::from_pem(&ca, client).map_err(invalid)?)),
            ("cartwheels", None) => Err(invalid("TLS needs the certificate of the CA: add ?ca=FILE")),
            (_, None) if client.is_none() => Ok(self),
            _ => Err(invalid("ca, cert and key need cartwheels://")),
        }
    }
}

fn endpoint(host: &str) -> Result<String, UrlError> {
    let (name, port) = match host.rsplit_once(':') {
        Some((name, port)) if !host.ends_with(']') => (name, port.parse().ok().filter(|port| *port > 0)),
        _ => (host, Some(DEFAULT_PORT)),
    };
    // Only an IPv6 address has colons, and it must be in brackets.
    let is_name = !name.is_empty() && !name.contains(['/', '#', ' ']) && name.contains(':') == name.starts_with('[');
    let endpoint = port.filter(|_| is_name).map(|port| format!("{name}:{port}"));
    endpoint.ok_or_else(|| invalid("a node is host, host:port or [IPv6]:port; percent-encode a password"))
}

fn decoded(text: &str) -> Result<String, UrlError> {
    Ok(percent_decode_str(text).decode_utf8().map_err(|_| invalid("a percent-encoded part is not UTF-8"))?.into_owned())
}

fn invalid(cause: impl ToString) -> UrlError {
    UrlError(cause.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_gets_the_default_port() {
        let endpoints = ["a", "a:1", "[::1]", "[::1]:2"].map(|host| endpoint(host).unwrap());
        assert_eq!(endpoints, ["a:7400", "a:1", "[::1]:7400", "[::1]:2"]);
    }

    #[test]
    fn an_invalid_url_is_refused_without_showing_its_password() {
        for url in [
            "redis://ada:hunter22@a",
            "cartwheel://ada:hunter22@",
            "cartwheel://ada:hunter22?@a",
            "cartwheel://ada:hunter22@a:0",
            "cartwheel://ada:hunter22@::1",
            "cartwheel://ada:hunter22@a/bucket",
            "cartwheel://a?hunter22",
            "cartwheel://a?timeout=5",
            "cartwheel://a?cluster=hunter22",
            "cartwheel://a?cluster=07",
            "cartwheels://ada:hunter22@a",
        ] {
            let error = ClientBuilder::new().url(url).err().expect(url).to_string();
            assert!(!error.contains("hunter22"), "{error}");
        }
    }
}
