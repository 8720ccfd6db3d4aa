"""The constructor that both clients share."""

from __future__ import annotations

import os
import ssl
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from ._core.durations import seconds
from ._core.exchange import Exchange
from ._core.follower import Follower
from ._core.settings import Settings, cluster_id, endpoint_list
from ._core.transactions import Transactions
from ._core.url import DEFAULT, arguments
from .options import Credentials, Duration
from .tls import Tls
from .values import RequestCounts

if TYPE_CHECKING:
    from typing_extensions import Self


class BaseClient:
    def __init__(
        self,
        endpoints: str | Iterable[str],
        *,
        tls: Tls | ssl.SSLContext | None = None,
        user: str | None = None,
        password: str | None = None,
        credentials: Credentials | None = None,
        timeout: Duration = 5.0,
        attempt_timeout: Duration = 2.0,
        connect_timeout: Duration = 2.0,
        retries: int = 4,
        hedging: bool = True,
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
            credentials: Returns the user and the password, for each new connection.
            timeout: The time for one call with all its attempts.
            attempt_timeout: The time to wait for one node before trying another.
            connect_timeout: The time for opening a connection, including TLS and the login.
            retries: Attempts after the first; endpoints that accept no connection don't count.
            hedging: Sends late requests to a second node too, and avoids frozen or sick nodes.
            follow_layout: Discovers all members, and sends requests to the owners of their keys.
            zone: With `follow_layout`, prefers the nodes of this zone.
            cluster: The cluster's id, 32 hex digits; by default that of the first node to reply.
                An endpoint of another cluster counts as down.
            name: The client's name in the logs of the nodes.
        """
        settings = Settings(
            endpoints=endpoint_list(endpoints),
            tls=tls.context if isinstance(tls, Tls) else tls,
            user=user,
            password=password,
            credentials=credentials,
            timeout=seconds("timeout", timeout),
            attempt_timeout=seconds("attempt_timeout", attempt_timeout),
            connect_timeout=seconds("connect_timeout", connect_timeout),
            retries=retries,
            hedging=hedging,
            follow_layout=follow_layout,
            zone=zone,
            cluster=None if cluster is None else cluster_id(cluster),
            name=name,
        )
        self._exchange = Exchange(settings)
        self._follower = Follower(self._exchange)
        self._transactions = Transactions(self._exchange, self._follower)
        self._create_transport()

    @classmethod
    def from_url(cls, url: str, **settings: Any) -> Self:
        """Creates a client from `cartwheel://[USER[:PASSWORD]@]HOST[:PORT],...[?OPTION=VALUE&...]`.

        `cartwheels://` is TLS. The options are `ca`, `cert`, `key`, `cluster`, `zone`, `timeout`
        and `follow_layout`. `settings` are arguments of the constructor, and override the URL.
        """
        return cls(**(arguments(url) | settings))

    @classmethod
    def from_env(cls, **settings: Any) -> Self:
        """Like `from_url` with `CARTWHEEL_URL`, or with `cartwheel://127.0.0.1:7400` if unset."""
        return cls.from_url(os.environ.get("CARTWHEEL_URL", DEFAULT), **settings)

    def request_counts(self) -> RequestCounts:
        """The numbers of requests, hedges and pings since the client was created."""
        hedger = self._exchange.hedger
        return RequestCounts(hedger.requests, hedger.hedges, hedger.pings)

    def _create_transport(self) -> None:
        raise NotImplementedError
