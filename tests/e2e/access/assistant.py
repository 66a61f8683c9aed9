"""Calls the tools of `hale mcp` with the official SDK, and prints the results as JSON.

Usage: assistant.py BINARY ADDRESS TOKEN CALLS, where CALLS is a JSON list of [tool, arguments].
"""

import asyncio
import json
import sys

from mcp import ClientSession, StdioServerParameters, stdio_client


async def main(binary, address, token, calls):
    environment = {"HALE_ADDR": address, "HALE_TOKEN": token}
    server = StdioServerParameters(command=binary, args=["mcp"], env=environment)
    async with stdio_client(server) as streams, ClientSession(*streams) as session:
        await session.initialize()
        listed = await session.list_tools()
        tools = {tool.name: tool.annotations.read_only_hint for tool in listed.tools}
        replies = []
        for tool, arguments in json.loads(calls):
            result = await session.call_tool(tool, arguments)
            replies.append({"is_error": result.is_error, **json.loads(result.content[0].text)})
    print(json.dumps({"tools": tools, "replies": replies}))


asyncio.run(main(*sys.argv[1:]))
