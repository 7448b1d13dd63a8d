"""Tests that run at the same time never share a port."""

from concurrent.futures import ThreadPoolExecutor

from server.setup.installing import init_home
from tests.support import ports


def test_homes_created_together_get_different_ports_before_any_server_listens():
    with ThreadPoolExecutor(8) as pool:
        given = [port for home in pool.map(init_home._free_ports, ["same"] * 20) for port in home.values()]
    assert len(set(given)) == len(given) >= 100
    assert not set(ports.PORTS) & set(init_home.PORTS)
