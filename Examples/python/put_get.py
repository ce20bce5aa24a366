"""Usage: put_get.py HOST:PORT, for any node. docs/guides/grpc.md shows how to generate kv_pb2."""
import sys

import grpc
from flotilla.v1.kv_pb2 import Get, Put, Request, Response

channel: grpc.Channel = grpc.insecure_channel(sys.argv[1])
call = channel.unary_unary("/flotilla.v1.Kv/Call", Request.SerializeToString, Response.FromString)
call(Request(put=Put(key=b"city", value=b"Lisbon"), forward=True), timeout=10)
print(call(Request(get=Get(key=b"city"), forward=True), timeout=10).get.value.decode())
