"""Each URL that the server extension adds requires Jupyter's token."""

from __future__ import annotations

from unittest.mock import MagicMock

import httpx2
from tornado.web import RequestHandler

from labhelpers.jupyter.server_extension import _load_jupyter_server_extension
from tests.support.jupyterlab import PATIENCE_MILLISECONDS, JupyterLab

XSRF = {"Cookie": "_xsrf=chosen", "X-XSRFToken": "chosen"}
"""Anybody can pass the XSRF check like this. Without it, a POST would be refused even by an unprotected handler."""


def registered_requests() -> list[tuple[str, str]]:
    """The method and the path of everything that the extension registers, so that a new handler is tested too."""
    server = MagicMock(base_url="/")
    _load_jupyter_server_extension(server)
    return [
        (method, path)
        for call in server.web_app.add_handlers.call_args_list
        for path, handler in call.args[1]
        for method in RequestHandler.SUPPORTED_METHODS
        if method != "OPTIONS" and getattr(handler, method.lower()) is not getattr(RequestHandler, method.lower())
    ]


def is_refused(response: httpx2.Response) -> bool:
    return response.status_code == 403 or response.headers.get("Location", "").startswith("/login")


def test_each_url_refuses_a_missing_or_wrong_token(jupyterlab: JupyterLab) -> None:
    requests = registered_requests()
    assert {("GET", "/workshop"), ("POST", "/workshop/preparation")} <= set(requests)
    with httpx2.Client(
        base_url=jupyterlab.address, headers=XSRF, timeout=PATIENCE_MILLISECONDS / 1000, trust_env=False
    ) as client:
        for method, path in [*requests, ("GET", "/nbconvert/workshop/en/00_welcome.ipynb")]:
            for parameters in ({}, {"token": "wrong"}):
                assert is_refused(client.request(method, path, params=parameters)), (method, path, parameters)
        assert not is_refused(client.post("/workshop/bookmark", params={"token": jupyterlab.token}))
