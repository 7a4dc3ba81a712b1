"""Finds a Celery app, and tells its wrong settings from an outage."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any

import amqp.exceptions
import redis.exceptions
from celery import Celery
from celery.app.utils import find_app
from celery.backends.redis import RedisBackend

from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.backends.hosting import causes

if TYPE_CHECKING:
    from isthmus_bridge.backends.loading import Address

__all__ = ["app_at", "problem", "refusal"]

_NOT_ADMITTED = (
    redis.exceptions.AuthenticationError,
    redis.exceptions.NoPermissionError,
    amqp.exceptions.AccessRefused,
    amqp.exceptions.NotAllowed,
)


def app_at(address: Address) -> Any:
    """Import the app that an address names. Raises `BackendError`."""
    if not address.place:
        raise BackendError(f"{address.text}: name the app, as in celery://module:app")
    try:
        app = find_app(address.place)
    except Exception as error:
        # If the attribute is missing, Celery tries the whole text as the name of a module.
        is_second_try = isinstance(error, ModuleNotFoundError) and ":" in (error.name or "")
        cause = (is_second_try and error.__context__) or error
        raise BackendError(
            f"{address.text}: the app cannot be imported in {os.getcwd()}: {type(cause).__name__}: {cause}"
        ) from error
    if not isinstance(app, Celery):
        raise BackendError(
            f"{address.text}: {address.place} is of type {type(app).__name__}, and not a Celery app: name "
            "the app, as in celery://module:app"
        )
    return app


def problem(app: Any) -> str:
    """Why this app cannot be used however long one waits; empty if it can. Nothing is connected for this."""
    try:
        backend = app.backend
        with app.connection_for_write() as connection:
            broker, can_broadcast = connection.transport_cls, connection.supports_exchange_type("fanout")
            is_private = connection.transport.driver_type == "memory"
    except Exception as error:
        return f"its broker or result backend cannot be loaded: {type(error).__name__}: {error}"
    if not isinstance(backend, RedisBackend):
        kind = type(backend).__name__
        return f"its result backend is {kind}, but Isthmus needs Redis: set result_backend to redis://..."
    need = "Isthmus needs remote control to find the workers"
    if not can_broadcast:
        return f"{need}, but the broker {broker!r} has none: use a broker such as Redis or RabbitMQ"
    if not app.conf.worker_enable_remote_control:
        return f"{need}: set worker_enable_remote_control to True"
    if is_private:
        return "the broker memory:// reaches no other process: use a broker such as Redis or RabbitMQ"
    return ""


def refusal(error: BaseException, setting: str) -> str:
    """What is wrong with the URL in `setting` according to this error; empty if it may be an outage."""
    for one in causes(error):
        if isinstance(one, _NOT_ADMITTED):
            return f"the server refuses the login ({one}): check the user and the password in {setting}"
        if isinstance(one, redis.exceptions.ResponseError) and "DB index" in str(one):
            return f"Redis has no such database ({one}): check the number in {setting}"
    return ""
