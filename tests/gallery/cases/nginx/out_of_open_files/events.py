"""The shop: answers at once, but who asks for events waits for the next one."""
import asyncio


async def serve(reader, writer):
    try:
        asked = await reader.readuntil(b"\r\n\r\n")
        if b" /events " in asked:
            await reader.read()
        else:
            writer.write(b"HTTP/1.0 200 OK\r\nContent-Length: 9\r\n\r\nthe shop\n")
            await writer.drain()
    except (OSError, asyncio.IncompleteReadError):
        pass
    writer.close()


async def main():
    async with await asyncio.start_server(serve, "127.0.0.1", 9000, backlog=1024) as server:
        await server.serve_forever()

asyncio.run(main())
