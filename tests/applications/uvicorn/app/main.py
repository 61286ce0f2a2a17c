import asyncio
import os

from starlette.applications import Starlette
from starlette.responses import HTMLResponse, Response, StreamingResponse
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles


async def order(request):
    await asyncio.sleep(5)
    return Response("ordered")


async def upload(request):
    return Response(str(len(await request.body())))


async def events(request):
    async def ticks():
        while True:
            yield "data: tick\n\n"
            await asyncio.sleep(0.5)

    return StreamingResponse(ticks(), media_type="text/event-stream")


site = Starlette(routes=[
    Route("/", HTMLResponse('<!doctype html><h1>release @RELEASE@</h1><script src="/static/main.js?v=@RELEASE@"></script>')),
    Route("/health", Response("ok")),
    Route("/order", order, methods=["POST"]),
    Route("/upload", upload, methods=["POST"]),
    Route("/events", events),
    Mount("/static", StaticFiles(directory="static")),
])


async def app(scope, receive, send):
    if scope["type"] == "http" and os.environ["FAULT"] == "hangs":
        await asyncio.sleep(3600)
    if scope["type"] == "http" and os.environ["FAULT"] == "errors":
        raise RuntimeError("no such table")
    await site(scope, receive, send)
