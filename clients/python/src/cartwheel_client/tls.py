"""TLS settings of a client."""

import os
import ssl
from dataclasses import dataclass
from pathlib import Path
from typing import TypeAlias

_File: TypeAlias = str | os.PathLike[str]


@dataclass(frozen=True)
class Tls:
    """The certificate authority to trust, and optionally a client certificate."""

    context: ssl.SSLContext

    @classmethod
    def from_directory(cls, directory: _File) -> "Tls":
        """Loads `ca.crt`, and `client.crt` with `client.key` if either of the two exists."""
        folder = Path(directory)
        certificate, key = folder / "client.crt", folder / "client.key"
        own = (certificate, key) if certificate.exists() or key.exists() else ()
        return cls.from_files(folder / "ca.crt", *own)

    @classmethod
    def from_files(
        cls, ca: _File | None = None, cert: _File | None = None, key: _File | None = None
    ) -> "Tls":
        """Loads PEM files. Without `ca`, the client trusts the CAs of the system."""
        if (cert is None) != (key is None):
            raise ValueError("`cert` and `key` must be given together")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if ca is None:
            context.load_default_certs()
        else:
            # Every certificate in the file is a trust anchor, also that of an intermediate CA.
            context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
            context.load_verify_locations(_existing(ca))
        if cert is not None and key is not None:
            context.load_cert_chain(_existing(cert), _existing(key))
        return cls(context)


def _existing(file: _File) -> Path:
    # The errors of `ssl` don't name the file that is missing.
    return Path(file).resolve(strict=True)
