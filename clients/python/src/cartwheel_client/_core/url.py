"""Connection URLs. Errors quote no part of a URL, since any part may be a misplaced password."""

import re
from typing import Any
from urllib.parse import unquote

from ..tls import Tls

DEFAULT = "cartwheel://127.0.0.1:7400"

_FORM = "cartwheel[s]://[USER[:PASSWORD]@]HOST[:PORT][,HOST[:PORT]...][?OPTION=VALUE&...]"
_URL = re.compile(r"cartwheel(s?)://(?:([^:/?]+)(?::([^/?]*))?@)?([^@/?]+)/?(?:\?(.*))?")
_HOST = re.compile(r"([\w.-]+|\[[\w:.%]+\])(?::([0-9]{1,5}))?")
_FILES = ("ca", "cert", "key")
_OPTIONS = (*_FILES, "cluster", "zone", "timeout", "follow_layout")


def arguments(url: str) -> dict[str, Any]:
    """The arguments of the client's constructor."""
    # A URL that comes from a file may have the file's byte order mark and last line break.
    if not (parts := _URL.fullmatch(url.strip("\ufeff\r\n"))):
        raise ValueError(f"the URL must be {_FORM}, with user and password percent-encoded")
    has_tls, user, password, hosts, query = parts.groups()
    found = _options(query)
    files = {name: found.pop(name) for name in _FILES if name in found}
    if files and not has_tls:
        raise ValueError("the URL's options ca, cert and key need TLS: use cartwheels://")
    return found | {
        "endpoints": [_endpoint(host) for host in hosts.split(",")],
        "tls": Tls.from_files(**files) if has_tls else None,
        "user": user and unquote(user),
        "password": password and unquote(password),
    }


def _endpoint(text: str) -> str:
    parts = _HOST.fullmatch(text)
    if not parts or not 0 < (port := int(parts[2] or 7400)) < 65536:
        raise ValueError("each host of the URL must be HOST or HOST:PORT, with a port up to 65535")
    return f"{parts[1]}:{port}"


def _options(query: str | None) -> dict[str, Any]:
    options: dict[str, Any] = {}
    for option in query.split("&") if query else ():
        name, _, value = option.partition("=")
        if name not in _OPTIONS or not value:
            raise ValueError(f"the URL has an unknown or empty option: use {', '.join(_OPTIONS)}")
        options[name] = unquote(value)
    if (follows := options.get("follow_layout", "false")) not in ("true", "false"):
        raise ValueError("the URL's option follow_layout must be true or false")
    return options | {"follow_layout": follows == "true"}
