"""A POST adds an order. Each request is answered with the release and the number of orders."""

import importlib
import os

orders = importlib.import_module("with_" + os.environ["FRAMEWORK"])


def application(request, start_response):
    if request["REQUEST_METHOD"] == "POST":
        orders.add()

    page = f"release {orders.release()}, {orders.count()} orders"
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [page.encode()]
