//! The fields of a certificate that rustls does not expose.

pub(super) struct Subject {
    /// `None` unless the subject has exactly one common name.
    pub(super) common_name: Option<String>,
    /// The end of the validity, in seconds since 1970.
    pub(super) expires: i64,
}

impl Subject {
    /// Parses a certificate in DER, without verifying it.
    pub(super) fn of(certificate: &[u8]) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
        let names: Vec<_> = parsed.subject().iter_common_name().collect();
        let common_name = match names[..] {
            [name] => name.as_str().ok().map(str::to_owned),
            _ => None,
        };
        Some(Self { common_name, expires: parsed.validity().not_after.timestamp() })
    }
}
