"""Keeps the routing table current. There is no background thread: requests take turns."""

import functools
import logging
import math
import time
from collections.abc import Sequence

from ..errors import Error
from . import buckets, messages
from .attempts import Attempts
from .exchange import Exchange, Request
from .layout import Layout, bucket_table, key_hasher
from .steps import Retire, Steps

_log = logging.getLogger("cartwheel_client")

# The interval between polls of the layout, as in the Dynamo paper.
_LOOK_EVERY = 10.0
# The least interval: the polled node may not know the newest epoch yet.
_LOOK_PAUSE = 0.5


class Follower:
    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange
        self._layout: Layout | None = None
        self._looked = -math.inf
        if exchange.settings.follow_layout:
            key_hasher()

    def owners(self, bucket: str, key: bytes) -> Sequence[str]:
        return () if self._layout is None else self._layout.owners(bucket, key)

    def refresh(self, deadline: float) -> Steps[None]:
        """Fetches the layout if it is due, in at most a quarter of a request's time."""
        if not self._exchange.settings.follow_layout:
            return
        now = time.monotonic()
        is_outdated = self._layout is None or self._exchange.epoch > self._layout.epoch
        if now - self._looked < (_LOOK_PAUSE if is_outdated else _LOOK_EVERY):
            return
        self._looked = now
        try:
            yield from self._fetch(now + (deadline - now) / 4)
        except Error as error:
            # Any node serves any key, so an old table only costs a hop.
            _log.debug("could not fetch the layout: %s", error)

    def _fetch(self, deadline: float) -> Steps[None]:
        settings = self._exchange.settings
        table = yield from buckets.list_all(self._exchange, bucket_table, deadline)
        decode = functools.partial(Layout, table, settings.zone)
        request = Request(messages.RING, lambda: messages.pack({}), decode)
        layout = yield from self._exchange.ask(request, Attempts(deadline, retries=1))
        self._layout, self._exchange.near = layout, layout.near
        for endpoint in self._exchange.names.set_members(layout.endpoints):
            yield Retire(endpoint)
