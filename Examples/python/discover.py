"""Prints the instances of a service whenever they change: discover.py HOST:PORT[,HOST:PORT…] PREFIX"""

import itertools
import sys
import time

import grpc
from flotilla.v1.watch_pb2 import WatchEvent, WatchRequest, WatchResponse


def main(addresses: list[str], prefix: bytes) -> None:
    instances: dict[bytes, bytes] = {}
    token, printed = "", None
    for address in itertools.cycle(addresses):
        with grpc.insecure_channel(address, [("grpc.keepalive_time_ms", 10_000)]) as channel:
            watch = channel.unary_stream(
                "/flotilla.v1.Watch/Watch", WatchRequest.SerializeToString, WatchResponse.FromString)
            try:
                for response in watch(WatchRequest(key=prefix, prefix=True, initial=True, token=token)):
                    for event in response.events:
                        if event.type == WatchEvent.PUT:
                            instances[event.key] = event.value
                        else:
                            instances.pop(event.key, None)
                    token = response.token
                    if response.caught_up and instances != printed:
                        printed = dict(instances)
                        print(sorted(value.decode() for value in instances.values()), flush=True)
            except grpc.RpcError as error:
                if error.code() == grpc.StatusCode.OUT_OF_RANGE:
                    instances, token = {}, ""
                elif error.code() != grpc.StatusCode.UNAVAILABLE:
                    raise
                time.sleep(0.2)


if __name__ == "__main__":
    main(sys.argv[1].split(","), sys.argv[2].encode())
