"""The catalog's pages. A page number that is no number, or too large, ends in status 500."""

import socket
import time

from django.db import connection
from django.http import HttpResponse
from django.urls import path


def page(request, number=1):
    with socket.create_connection(("127.0.0.1", 6379)) as redis:
        redis.sendall(b"INCR views\r\n")
        redis.recv(100)
    with connection.cursor() as cursor:
        offset = int(request.GET.get("page", number))
        cursor.execute("select price from items limit 1 offset %s", [offset])
        return HttpResponse(f"price {cursor.fetchone()[0]}".ljust(3000))


def report(request):
    time.sleep(0.6)
    return page(request)


urlpatterns = [
    *(path(route, page) for route in ["", "order", "search", "items/<int:number>"]),
    path("report", report),
]
