"""Connects directly, or else through a tunnel (CONNECT) of the HTTP proxy in `HTTPS_PROXY`. It reads that variable and
`NO_PROXY` as curl does. The password appears in no message.
"""

import base64
import http.client
import ipaddress
import os
import re
import socket
import time
import urllib.parse
from collections.abc import Callable

# A firewall may drop packets in silence, so the first direct attempt gets only this many seconds.
_HEAD_START = 1.5
# For this many seconds, a host that has needed the proxy is tried through it first.
_TUNNEL_REMEMBERED = 300
# At the proxy, the loopback and link-local addresses would be those of the proxy's own machine.
_NEVER_BY_PROXY = "localhost,127.0.0.0/8,0.0.0.0/8,169.254.0.0/16,::/127,fe80::/10"
# People leave `@`, `/` and `#` in a password unescaped. A URL parser would take a piece of it for the host.
_PROXY_FORM = r"(?is)(?:http://|(?!\w+://))(?:(.*)@)?([\w.-]+|\[[\da-f:.]+\])(?::(\d{1,5}))?/?"
_tunnelled_at: dict[tuple[str, int], float] = {}
# Offices lock an account after a few failed logins, so a refused password waits for these seconds in turn.
_LOGIN_PAUSES = (60, 600, 1800)
# By setting and target: the refusals in a row, the end of the pause, and the error.
_refused_logins: dict[tuple[str, str], tuple[int, float, str]] = {}


def _is_listed(host: str, entry: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return entry.strip(".") != "" and f".{host}".endswith(f".{entry.strip('.')}")
    try:
        return (getattr(address, "ipv4_mapped", None) or address) in ipaddress.ip_network(entry, strict=False)
    except ValueError:
        return False


def _find_proxy(host: str) -> str:
    """Returns the proxy's setting, or nothing for a host that is only ever dialled directly."""
    proxy = (os.environ.get("https_proxy") or os.environ.get("HTTPS_PROXY", "")).strip()
    listed = (os.environ.get("no_proxy") or os.environ.get("NO_PROXY", "")).strip().lower()
    entries = re.split(r"[\s,]+", f"{_NEVER_BY_PROXY},{listed}")
    is_direct = not proxy or listed == "*" or any(_is_listed(host.lower().rstrip("."), each) for each in entries)
    return "" if is_direct else proxy


def _open_tunnel(setting: str, host: str, port: int, wait: float) -> socket.socket:
    form = re.fullmatch(_PROXY_FORM, setting)
    if form is None or int(form[3] or 0) > 65535:
        raise OSError("HTTPS_PROXY is not used, because it does not have the form http://[USER:PASSWORD@]HOST:PORT")
    credentials, proxy_host, proxy_port = form[1], form[2], int(form[3] or 1080)
    proxy = f"the proxy http://{proxy_host}:{proxy_port}"
    place = f"[{host}]:{port}" if ":" in host else f"{host.encode('idna').decode()}:{port}"
    refusals, paused_until, refusal = _refused_logins.get((setting, place), (0, 0.0, ""))
    if refusals and time.monotonic() < paused_until:
        raise OSError(refusal)
    head = f"CONNECT {place} HTTP/1.1\r\nHost: {place}\r\n"
    if credentials:
        pair = urllib.parse.unquote_to_bytes(credentials if ":" in credentials else f"{credentials}:")
        head += f"Proxy-Authorization: Basic {base64.b64encode(pair).decode()}\r\n"
    tunnel, status, cause = None, None, "is it an HTTP proxy?"
    try:
        tunnel = socket.create_connection((proxy_host.strip("[]"), proxy_port), wait)
        tunnel.sendall(f"{head}\r\n".encode())
        with http.client.HTTPResponse(tunnel, method="CONNECT") as response:
            response.begin()
            status = response.status
    except http.client.HTTPException:
        # The parser's errors quote the proxy, which may echo the password.
        pass
    except OSError as error:
        cause = error.strerror or "timed out"
    if tunnel is not None:
        if status == 200:
            _refused_logins.pop((setting, place), None)
            return tunnel
        tunnel.close()
    if status is None:
        raise OSError(f"{proxy} gives no answer ({cause})")
    advice = ": check the user and the password in HTTPS_PROXY" if status in (401, 407) else ""
    if status == 403:
        advice = f": it must allow this host and the port {port}"
    refusal = f"{proxy} answers with the status {status}{advice}"
    if credentials and status in (401, 407):
        _refused_logins[setting, place] = (refusals + 1, time.monotonic() + _LOGIN_PAUSES[min(refusals, len(_LOGIN_PAUSES) - 1)], refusal)
    raise OSError(refusal)


def _connect_or_tunnel(place: tuple[str, int], wait: float, _source: object = None) -> socket.socket:
    proxy, started = _find_proxy(place[0]), time.monotonic()
    if not proxy:
        return socket.create_connection(place, wait)
    direct: OSError | None = None
    since = _tunnelled_at.pop(place, -_TUNNEL_REMEMBERED)
    if started - since >= _TUNNEL_REMEMBERED:
        try:
            connected = socket.create_connection(place, min(_HEAD_START, wait / 3))
            connected.settimeout(wait)
            return connected
        except OSError as error:
            direct = error
    try:
        connected = _open_tunnel(proxy, *place, wait / 2)
        # Some proxies accept a tunnel before they try it, and must not replace a working direct way for ever.
        if not isinstance(direct, ConnectionRefusedError):
            _tunnelled_at[place] = since if direct is None else time.monotonic()
    except OSError as by_proxy:
        if direct is not None and not isinstance(direct, TimeoutError):
            raise ConnectionError(f"{direct}, and {by_proxy}") from None
        # The direct path may be only slow.
        try:
            connected = socket.create_connection(place, max(started + wait - time.monotonic(), wait / 6))
        except OSError as error:
            raise ConnectionError(f"{error}, and {by_proxy}") from None
    connected.settimeout(wait)
    return connected


def _dial_with_proxy(dial: Callable[..., http.client.HTTPConnection], timeout: float) -> http.client.HTTPConnection:
    connection = dial(timeout=timeout)
    # `http.client` opens its socket through this attribute, and adds TLS afterwards.
    vars(connection)["_create_connection"] = _connect_or_tunnel
    return connection
