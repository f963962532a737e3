"""etcd does not stop while a client has a connection on which it has sent nothing, so we must never leave one."""

import asyncio

import pytest

from plasmatui.cluster.etcd.client import EtcdClient

pytestmark = pytest.mark.real_time


async def test_request_that_is_cancelled_at_any_moment_leaves_no_silent_connection():
    silent = set()

    async def serve(reader, writer):
        silent.add(writer)
        await reader.read(4096)
        silent.remove(writer)
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}")
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        async with EtcdClient((url,)) as etcd:
            for turns in range(40):
                request = asyncio.create_task(etcd.call("maintenance/status", endpoint=url))
                for _ in range(turns):
                    await asyncio.sleep(0)
                request.cancel()
                await asyncio.gather(request, return_exceptions=True)
                await etcd.call("maintenance/status", endpoint=url)
            for _ in range(100):
                await asyncio.sleep(0.05 if silent else 0)
            left = len(silent)
            for writer in silent:
                writer.close()
    assert left == 0
