"""The constructor that both clients share."""

import ssl
from collections.abc import Iterable

from ._core.exchange import Exchange
from ._core.follower import Follower
from ._core.settings import Settings, endpoint_list
from .tls import Tls


class BaseClient:
    def __init__(
        self,
        endpoints: str | Iterable[str],
        *,
        tls: Tls | ssl.SSLContext | None = None,
        user: str | None = None,
        password: str | None = None,
        timeout: float = 5.0,
        attempt_timeout: float = 2.0,
        connect_timeout: float = 2.0,
        retries: int = 4,
        follow_layout: bool = False,
        zone: str | None = None,
        cluster: str | None = None,
        name: str = "python",
    ) -> None:
        """Creates a client; it connects at its first request.

        Args:
            endpoints: Client addresses of nodes, each `HOST:PORT`, in a list or joined by commas.
            tls: Encrypts connections, and holds the client certificate if there is one.
            user: The user to log in as, in place of the one in the client certificate.
            password: The password of `user`.
            timeout: Seconds for one call with all its attempts.
            attempt_timeout: Seconds to wait for one node before trying another.
            connect_timeout: Seconds for opening a connection, including TLS and the login.
            retries: Attempts after the first; endpoints that accept no connection don't count.
            follow_layout: Discovers all members, and sends requests to the owners of their keys.
            zone: With `follow_layout`, prefers the nodes of this zone.
            cluster: The cluster's id in hex; nodes of another cluster then refuse this client.
            name: The client's name in the logs of the nodes.
        """
        settings = Settings(
            endpoints=endpoint_list(endpoints),
            tls=tls.context if isinstance(tls, Tls) else tls,
            user=user,
            password=password,
            timeout=timeout,
            attempt_timeout=attempt_timeout,
            connect_timeout=connect_timeout,
            retries=retries,
            follow_layout=follow_layout,
            zone=zone,
            cluster=None if cluster is None else bytes.fromhex(cluster),
            name=name,
        )
        self._exchange = Exchange(settings)
        self._follower = Follower(self._exchange)
        self._create_transport()

    def _create_transport(self) -> None:
        raise NotImplementedError
