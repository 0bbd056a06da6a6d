"""Serves profiles through a Redis cache, and gives up on the cache after a short time."""

import asyncio
import json

from redis import RedisError
from redis.asyncio import Redis

CACHE_TIMEOUT_S = 0.1
cache = Redis(host="cache")


async def profile(user: int) -> bytes:
    """Returns the cached profile, or else builds it. A timeout cancels the command in progress."""
    built = json.dumps({"user": user}).encode()
    try:
        cached = await asyncio.wait_for(cache.get(f"profile:{user}"), CACHE_TIMEOUT_S)
        if isinstance(cached, bytes) and cached.startswith(b"{"):
            return cached
        await asyncio.wait_for(cache.set(f"profile:{user}", built), CACHE_TIMEOUT_S)
    except (RedisError, asyncio.TimeoutError) as error:
        print(f"the cache failed for user {user}: {error!r}", flush=True)
    return built


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """GET /7 returns the profile of user 7."""
    try:
        request = await reader.readuntil(b"\r\n\r\n")
        body = await profile(int(request.split()[1].removeprefix(b"/")))
        writer.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
        await writer.drain()
    except (OSError, asyncio.IncompleteReadError):
        pass  # The client has gone.
    finally:
        writer.close()


async def main() -> None:
    server = await asyncio.start_server(serve, "0.0.0.0", 8000)
    await server.serve_forever()


asyncio.run(main())
