"""Drives a client of the official Python SDK, in either release. ../driver_test.go describes the protocol."""

import asyncio
import json
import os
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import mcp
from mcp.client.stdio import stdio_client
from mcp.client.streamable_http import streamable_http_client
from mcp.shared._httpx_utils import create_mcp_http_client  # the two versions use different HTTP libraries


def report(line: dict[str, Any]) -> None:
    print(json.dumps(line), flush=True)


def transport_to(target: dict[str, Any]) -> Any:
    key = os.environ["WAYSTATION_KEY"]
    if target["url"]:
        http = create_mcp_http_client(headers={"Authorization": f"Bearer {key}"})
        return streamable_http_client(target["url"], http_client=http)
    command, *args = target["command"]
    return stdio_client(mcp.StdioServerParameters(command=command, args=args, env={"WAYSTATION_KEY": key}))


@asynccontextmanager
async def connect(target: dict[str, Any]) -> AsyncIterator[tuple[Any, str]]:
    """Yields a client and its protocol version."""
    if hasattr(mcp, "Client"):
        async with mcp.Client(transport_to(target)) as client:
            yield client, client.protocol_version
        return
    async with transport_to(target) as streams, mcp.ClientSession(streams[0], streams[1]) as session:
        initialized = await session.initialize()
        yield session, initialized.model_dump(by_alias=True)["protocolVersion"]


async def main() -> None:
    async with connect(json.loads(sys.argv[1])) as (client, version):
        listed = await client.list_tools()
        report({"version": version, "tools": [tool.name for tool in listed.tools]})
        while line := await asyncio.to_thread(sys.stdin.readline):
            call = json.loads(line)
            result = await client.call_tool(call["name"], call["arguments"])
            report(result.model_dump(mode="json", by_alias=True, exclude_none=True))


try:
    asyncio.run(main())
except Exception as error:
    report({"failed": repr(error)})
