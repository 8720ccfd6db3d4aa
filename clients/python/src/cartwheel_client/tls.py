"""TLS settings of a client."""

import os
import ssl
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Tls:
    """The certificate authority to trust, and optionally a client certificate."""

    context: ssl.SSLContext

    @classmethod
    def from_directory(cls, directory: str | os.PathLike[str]) -> "Tls":
        """Loads `ca.crt`, and `client.crt` with `client.key` if either of the two exists."""
        folder = Path(directory)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # Every certificate in `ca.crt` is a trust anchor, also that of an intermediate CA.
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        context.load_verify_locations(_existing(folder / "ca.crt"))
        certificate, key = folder / "client.crt", folder / "client.key"
        if certificate.exists() or key.exists():
            context.load_cert_chain(_existing(certificate), _existing(key))
        return cls(context)


def _existing(file: Path) -> Path:
    # The errors of `ssl` don't name the file that is missing.
    return file.resolve(strict=True)
